package undo

import (
	"fmt"
	"slices"

	"github.com/phxsql/phxsql/internal/mysql/gtid"
	"github.com/phxsql/phxsql/internal/mysql/rowevent"
	"github.com/phxsql/phxsql/internal/mysql/table"
	"github.com/phxsql/phxsql/internal/mysql/wire"
	"github.com/phxsql/phxsql/internal/replication/rowsearch"
)

// collector writes the row changes of the selected transactions to the spool file, grouped by
// table. It also records the DDL that follows those transactions.
type collector struct {
	logCursor
	selected *gtid.Set
	spool    *spool
	targets  []*target
	byName   map[table.Name]*target
	// described is set once the table definitions have been read from the server. If the collector
	// then finds more DDL on one of the tables, the definitions are outdated, and the undo is
	// refused.
	described    bool
	record       []byte
	last         gtid.GTID // GTID of the transaction that was most recently written to the spool file
	transactions uint64
	// formerChildren lists the tables that have lost a foreign key since a selected transaction
	// changed rows without logging its cascades. The log does not say to which table the key referred.
	formerChildren []table.Name
}

// Annotation implements rowevent.Handler.
func (c *collector) Annotation(string) error { return nil }

// WantsRows implements rowevent.Handler.
func (c *collector) WantsRows() bool { return c.selected.Contains(c.current) }

// Statement implements rowevent.Handler.
func (c *collector) Statement(schema, text string) error {
	if _, _, isXA := rowsearch.ParseXA(text); isXA {
		return nil
	}
	statement := rowsearch.ParseStatement(schema, text)
	if child, drops := statement.DropsForeignKeyOf(); drops && slices.ContainsFunc(c.targets, (*target).mayHaveCascaded) {
		c.formerChildren = appendNew(c.formerChildren, table.Name{Schema: child.Schema, Name: child.Name})
	}
	for _, t := range c.targets {
		e := statement.EffectOn(t.name.Schema, t.name.Name)
		if !e.Mentioned || e.Written {
			continue
		}
		if c.described {
			return refuse("repeat the command", "%v was altered during the undo", t.name)
		}
		t.altered = true
		if e.Replaced && t.replacedBy == "" {
			t.replacedBy = fmt.Sprintf("%s: %.80q", c.current, text)
		}
		for _, l := range t.layouts {
			l.removed, l.modified = append(l.removed, e.Removed...), append(l.modified, e.Modified...)
		}
	}
	return nil
}

// Row implements rowevent.Handler. It writes one record per row change to the spool file. The
// record holds a sequential number for the transaction, an index into target.layouts that
// identifies the table's definition at the time of the change, and the before and after images.
func (c *collector) Row(change *rowevent.RawChange) error {
	name := table.Name{Schema: change.Table.Schema, Name: change.Table.Name}
	switch {
	case name.Schema == "mysql":
		return needsRestore("%s changed the system table %v, and cannot be undone", c.current, name)
	case !change.Whole || !change.Table.Named:
		return needsRestore("the log does not have all columns of %v in %s: binlog_row_image or binlog_row_metadata was not FULL", name, c.current)
	}
	t := c.byName[name]
	if t == nil {
		t = &target{name: name, changes: stack{spool: c.spool}, unlogged: parentChange{table: name}}
		c.byName[name], c.targets = t, append(c.targets, t)
	}
	if change.UnloggedCascades {
		t.unlogged.add(change)
	}
	i := slices.IndexFunc(t.layouts, func(l *layout) bool { return l.logged.Signature == change.Table.Signature })
	if i < 0 {
		i, t.layouts = len(t.layouts), append(t.layouts, &layout{logged: change.Table})
	}
	if c.current != c.last {
		c.last, c.transactions = c.current, c.transactions+1
	}
	c.record = wire.AppendLenenc(wire.AppendLenenc(c.record[:0], c.transactions), uint64(i))
	c.record = appendImage(appendImage(c.record, change.Before), change.After)
	return t.changes.push(c.record)
}
