package rowevent

import "github.com/phxsql/phxsql/internal/mysql/binlog"

// CascadeFinder finds out whether a transaction may have changed rows that are not in its events.
// That is so if a statement updates or deletes rows of a table to which a foreign key refers, on a
// server that does not log cascades. The events do not say whether the key has an action.
type CascadeFinder struct {
	// Parent is the first such table, as schema.table. It is empty if there is none.
	Parent string

	expander   expander
	split      binlog.Splitter
	event      []byte // the beginning of the current event; empty if the event is skipped
	referenced string // a referenced table of the current statement
}

// findHead is the length of the event prefix that a CascadeFinder needs. It covers the longest names
// in a table map.
const findHead = 1024

// NewCascadeFinder returns a CascadeFinder, which the caller must close.
func NewCascadeFinder() *CascadeFinder {
	f := &CascadeFinder{}
	f.expander.unmarked = true
	f.expander.out = func(b []byte) error { return f.split.Split(b, f.head, f.body) }
	return f
}

// Write takes the next chunk of the transaction's events. A chunk may end in the middle of an event.
func (f *CascadeFinder) Write(b []byte) error { return f.expander.write(b) }

// Close releases the resources used for decompression.
func (f *CascadeFinder) Close() { f.expander.payload.close() }

func (f *CascadeFinder) head(h binlog.Header, head []byte) error {
	f.event = f.event[:0]
	if f.Parent == "" && (h.Type == binlog.TableMap || h.Type.IsRows()) {
		f.event = append(f.event, head...)
	}
	return nil
}

func (f *CascadeFinder) body(b []byte) error {
	if len(f.event) == 0 {
		return nil
	}
	f.event = append(f.event, b[:min(len(b), findHead-len(f.event))]...)
	if len(b) == int(f.split.Left()) {
		f.examine(f.event)
	}
	return nil
}

func (f *CascadeFinder) examine(event binlog.Event) {
	if m, ok := ReadMapHead(event); ok && f.referenced == "" && event[rowsFlagsAt]&mapReferenced != 0 {
		f.referenced = string(m.Schema) + "." + string(m.Name)
	}
	r, ok := readRowsHead(event)
	if !ok {
		return
	}
	if event.Type() != binlog.WriteRows && r.flags&(rowsNoForeignKeys|rowsCascades) == 0 {
		f.Parent = f.referenced
	}
	if r.flags&rowsEnd != 0 {
		f.referenced = ""
	}
}
