package rowevent

import "github.com/phxsql/phxsql/internal/mysql/binlog"

// Scanner extracts the table map events and query events of a transaction, which show the objects
// that the transaction changes. It also looks inside compressed transactions. It buffers no other
// events.
type Scanner struct {
	visit    func(binlog.Event) error
	expander expander
	split    binlog.Splitter
	event    []byte // the event being read; empty if the event is skipped
}

// NewScanner returns a Scanner, which the caller must close. The callback receives each complete
// event, and must not retain it.
func NewScanner(visit func(binlog.Event) error) *Scanner {
	s := &Scanner{visit: visit}
	s.expander.out = func(b []byte) error { return s.split.Split(b, s.head, s.body) }
	return s
}

// Write takes the next chunk of the events that follow the GTID event. A chunk may end in the
// middle of an event. Write returns the callback's first error.
func (s *Scanner) Write(b []byte) error { return s.expander.write(b) }

// Close releases the resources used for decompression.
func (s *Scanner) Close() { s.expander.payload.close() }

func (s *Scanner) head(h binlog.Header, head []byte) error {
	s.event = s.event[:0]
	if h.Type == binlog.TableMap || h.Type == binlog.Query {
		s.event = append(s.event, head...)
	}
	return nil
}

func (s *Scanner) body(b []byte) error {
	if len(s.event) == 0 {
		return nil
	}
	s.event = append(s.event, b...)
	if len(b) < int(s.split.Left()) {
		return nil
	}
	return s.visit(s.event)
}
