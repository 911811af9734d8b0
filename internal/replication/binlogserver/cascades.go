package binlogserver

import (
	"context"
	"errors"
	"time"

	"github.com/phxsql/phxsql/internal/mysql/binlog"
	"github.com/phxsql/phxsql/internal/mysql/gtid"
	"github.com/phxsql/phxsql/internal/mysql/queryevent"
	"github.com/phxsql/phxsql/internal/mysql/rowevent"
	"github.com/phxsql/phxsql/internal/mysql/wire"
	"github.com/phxsql/phxsql/internal/platform/display"
	"github.com/phxsql/phxsql/internal/platform/retry"
	"github.com/phxsql/phxsql/internal/replication/entry"
	"github.com/phxsql/phxsql/internal/replication/journal"
	"github.com/phxsql/phxsql/internal/sql/ddl"
	"github.com/phxsql/phxsql/internal/sql/sqltext"
)

// With native foreign keys, MySQL does not log the rows that an action such as ON DELETE CASCADE
// changes. If an order is deleted with its items, the log has only the order. A replica executes the
// action again, but a CDC tool would keep the items. Unless the tool's owner has accepted that, its
// stream is therefore refused:
//
//   - at its start, and at DDL that adds an action, if the schema has actions that are not logged;
//   - at a transaction whose own events show that it may lack rows. That covers the part of the log
//     which was written before the actions were dropped, or with another foreign key mode.

// Cascades describes the foreign key actions in the schema of one server.
type Cascades struct {
	// Tables lists the tables whose rows the actions change.
	Tables []string
	// Unlogged is set if there are such tables, and the server does not log those changes.
	Unlogged bool
	// Before and After are the server's executed GTID sets before and after the schema was read.
	Before, After *gtid.Set
}

// CascadeRules tells a Server about foreign key actions.
type CascadeRules interface {
	// Read reads the schema of a server that is as up to date as possible.
	Read(ctx context.Context) (Cascades, error)
	// Recorded returns the cluster's record of its schema, which can lag by seconds: whether there are
	// actions, and otherwise the transactions that were executed before the last action was dropped.
	Recorded() (exist bool, through *gtid.Set)
	// Accepted reports whether the reader's owner has accepted a stream without the changes of actions.
	Accepted(r Reader) bool
}

const (
	cascadesRetry  = 200 * time.Millisecond // the pause between attempts to read the schema
	maxNamedTables = 5                      // keeps a refusal within the 512 bytes that clients show
)

// cascadeGuard holds what one stream knows about foreign key actions.
type cascadeGuard struct {
	rules  CascadeRules
	schema Cascades // the result of the latest read
	// confirmed is set once the schema has been read from a server that had reached the stream's position.
	confirmed bool
	// dropped holds the transactions that may have run under an action which the stream has seen added,
	// and which no longer exists.
	dropped *gtid.Set
}

// guardCascades refuses a reader that would miss rows, and otherwise returns the guard of its stream.
// The result is nil if the stream needs none.
func (s *Server) guardCascades(ctx context.Context, client Reader) (*cascadeGuard, error) {
	if s.o.Cascades == nil || client.Replica {
		return nil, nil
	}
	g := &cascadeGuard{rules: s.o.Cascades, dropped: &gtid.Set{}}
	if g.rules.Accepted(client) {
		return g, nil
	}
	// If no server responds, the check before the first transaction is enough.
	if schema, err := g.rules.Read(ctx); err == nil && schema.Unlogged {
		return nil, lacksRowsOf(client, schema.Tables)
	}
	return g, nil
}

func lacksRowsOf(client Reader, tables []string) error {
	return missingCascades(client, "The binary log lacks the rows that foreign keys change in "+display.List(tables, maxNamedTables))
}

func missingCascades(client Reader, reason string) error {
	return fatal("%s (phxsql: to read the log without these changes, run 'phxsql reader allow %s --accept missing_cascades')", reason, client.User())
}

// checkCascades refuses the current transaction if the reader would miss rows because of it. The slice
// is the first part of its events, of which nothing has been sent.
func (d *dump) checkCascades(first []byte) error {
	g := d.cascades
	if g == nil || g.rules.Accepted(d.reader.Reader) {
		return nil
	}
	// Heartbeats, and the position that is recorded after a refusal, must not pass the transaction.
	end := d.last.get()
	d.last.set(journal.Position{File: end.File, Pos: max(d.out.pos, d.out.from)})
	if err := d.checkSchema(addsCascade(first)); err != nil {
		return err
	}
	if err := d.checkRows(first); err != nil {
		return err
	}
	d.last.set(end)
	return nil
}

// checkSchema reads the schema at the stream's first transaction, and at one that adds an action.
func (d *dump) checkSchema(adds bool) error {
	g := d.cascades
	if g.confirmed && !adds {
		return nil
	}
	if err := d.readCascades(); err != nil {
		return err
	}
	if g.schema.Unlogged {
		return lacksRowsOf(d.reader.Reader, g.schema.Tables)
	}
	if adds && len(g.schema.Tables) == 0 {
		g.dropped = g.schema.After
	}
	g.confirmed = true
	return nil
}

// checkRows examines the row events of a transaction that may have run while an action existed.
func (d *dump) checkRows(first []byte) error {
	g := d.cascades
	if len(g.schema.Tables) == 0 && !g.precedesDrop(d.txn.GTID) {
		return nil
	}
	parent, err := d.findCascade(first)
	if parent == "" || err != nil {
		return err
	}
	switch err := d.readCascades(); {
	case err != nil:
		return err
	case len(g.schema.Tables) > 0:
		return lacksRowsOf(d.reader.Reader, g.schema.Tables)
	case g.precedesDrop(d.txn.GTID):
		return missingCascades(d.reader.Reader, "Transaction "+d.txn.GTID.String()+" changes "+parent+
			", and may lack the rows that a foreign key has changed before it was dropped; take a new snapshot")
	}
	return nil
}

// precedesDrop reports whether a transaction may have run under an action that the schema no longer has.
func (g *cascadeGuard) precedesDrop(id gtid.GTID) bool {
	if !g.schema.After.Contains(id) {
		return false
	}
	exist, through := g.rules.Recorded()
	return exist || through.Contains(id) || g.dropped.Contains(id)
}

// readCascades reads the schema of a server that has executed the current transaction. It waits for
// such a server as awaitApplied does.
func (d *dump) readCascades() error {
	d.waiting.Store(true)
	defer d.waiting.Store(false)
	for began := time.Now(); ; {
		schema, err := d.cascades.rules.Read(d.ctx)
		if err == nil && schema.Before.Contains(d.txn.GTID) {
			d.cascades.schema = schema
			return nil
		}
		if d.r.nonBlocking() && time.Since(began) > d.s.o.CatchUpTimeout {
			return refusal(wire.CodeUnknown, stateGeneral, "phxsql: no server can tell the foreign keys at transaction %v; try again", d.txn.GTID)
		}
		if err := errors.Join(d.out.packets.W.Flush(), d.heartbeatIfDue(), retry.Sleep(d.ctx, cascadesRetry)); err != nil {
			return err
		}
	}
}

// findCascade returns rowevent.CascadeFinder.Parent for the current transaction. It reads a transaction
// of several parts from the log, so that the reader gets none of it in case of a refusal.
func (d *dump) findCascade(first []byte) (parent string, err error) {
	finder := rowevent.NewCascadeFinder()
	defer finder.Close()
	if uint64(len(first)) >= d.txn.Size {
		err = finder.Write(first)
		return finder.Parent, err
	}
	from, err := d.s.o.History.ReadAt(d.ctx, journal.Position{File: d.last.get().File, Pos: d.out.pos})
	if err == nil {
		err = from.Read(d.ctx, preview{d, finder})
	}
	if errors.Is(err, errStop) {
		err = nil
	}
	return finder.Parent, err
}

// preview is the journal.Visitor that passes a dump's current transaction to a finder.
type preview struct {
	d      *dump
	finder *rowevent.CascadeFinder
}

func (preview) File(journal.Files) error { return nil }

func (p preview) Transaction(t *entry.Txn, _ journal.Position) (bool, error) {
	return t.GTID == p.d.txn.GTID, nil
}

func (p preview) Events(b []byte) error { return errors.Join(p.finder.Write(b), p.d.heartbeatIfDue()) }

func (p preview) Committed(t *entry.Txn) error {
	if t.GTID == p.d.txn.GTID {
		return errStop
	}
	return nil
}

// addsCascade reports whether a transaction may be DDL that defines a foreign key action, given the
// first part of its events.
func addsCascade(first []byte) bool {
	_, rest, err := binlog.Cut(first) // the GTID event
	if err != nil {
		return false
	}
	event, complete := queryevent.First(rest)
	if !complete {
		h, err := binlog.ParseHeader(rest)
		return err == nil && h.Type == binlog.Query
	}
	if _, text := queryevent.SplitBody(event.Body()); string(text) == "BEGIN" {
		return false
	}
	q, _ := queryevent.Parse(event)
	if s := q.DDL(); s.Kind != ddl.Table && !s.Unknown {
		return false
	}
	words := sqltext.Tokenize(q.Text, q.Mode)
	for i := range words {
		if words.Is(i, "on") && words.Is(i+1, "delete", "update") && (words.Is(i+2, "cascade") || words.Match(i+2, "set", "null")) {
			return true
		}
	}
	return false
}
