package determinism

import (
	"context"
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/phxsql/phxsql/internal/mysql/binlog"
	"github.com/phxsql/phxsql/internal/mysql/queryevent"
	"github.com/phxsql/phxsql/internal/mysql/rowevent"
	"github.com/phxsql/phxsql/internal/mysql/systemschema"
	"github.com/phxsql/phxsql/internal/mysql/table"
	"github.com/phxsql/phxsql/internal/mysql/wire"
	"github.com/phxsql/phxsql/internal/replication/relay/tail"
	"github.com/phxsql/phxsql/internal/sql/syntax"
)

// systemCheck refuses a transaction in which a client changes the mysql schema. It reads the
// transaction's binary log events, so it also finds changes that were made through views, triggers,
// stored routines and scheduled events.
type systemCheck struct {
	m          *Master
	connection uint32 // the transaction's connection; clients cannot set the ID that the server logs
}

// Amend implements tail.Amender.
func (a *Amender) Amend(ctx context.Context, logged []byte, whole bool) (tail.Amendment, error) {
	return a.checkAndAmend(ctx, logged, whole, a.amend)
}

// amendFunc has the parameters of Amender.amend.
type amendFunc func(ctx context.Context, logged, events []byte, whole bool) (tail.Amendment, error)

// checkAndAmend calls amend for a transaction that passes the systemCheck.
func (a *Amender) checkAndAmend(ctx context.Context, logged []byte, whole bool, amend amendFunc) (tail.Amendment, error) {
	a.closeScanner()
	events := binlog.Uncompressed(logged)
	if first, _, err := binlog.Cut(events); whole && err == nil && first.Type() != binlog.TransactionPayload {
		check := systemCheck{m: a.m}
		for event := range binlog.LeadingEvents(events) {
			if err := check.event(ctx, event); err != nil {
				return tail.Amendment{}, err
			}
		}
		return amend(ctx, logged, events, whole)
	}
	check := &systemCheck{m: a.m}
	a.scanner = rowevent.NewScanner(func(event binlog.Event) error { return check.event(ctx, event) })
	if err := a.scan(logged, whole); err != nil {
		return tail.Amendment{}, err
	}
	amendment, err := amend(ctx, logged, events, whole)
	observe := amendment.Observe
	amendment.Observe = func(part []byte, last bool) error {
		if err := a.scan(part, last); err != nil || observe == nil {
			return err
		}
		return observe(part, last)
	}
	return amendment, err
}

// scan checks the next part of a large transaction.
func (a *Amender) scan(part []byte, last bool) error {
	err := a.scanner.Write(part)
	if err != nil || last {
		a.closeScanner()
	}
	return err
}

func (a *Amender) closeScanner() {
	if a.scanner != nil {
		a.scanner.Close()
		a.scanner = nil
	}
}

// event checks one binary log event of a transaction for changes to the mysql schema. It skips
// events that carry another server's server_id. Those cannot come from a client, because only the
// node can make the server apply another server's events.
func (c *systemCheck) event(ctx context.Context, event binlog.Event) error {
	kind := event.Type()
	if (kind != binlog.TableMap && kind != binlog.Query) || event.Header().ServerID != c.m.o.Server.ServerID() {
		return nil
	}
	if m, ok := rowevent.ReadMapHead(event); ok && string(m.Schema) == systemschema.Name {
		return c.admit(systemschema.Change{Command: "INSERT, UPDATE or DELETE", Table: string(m.Name)})
	}
	if _, ok := queryevent.First(event); !ok {
		return nil
	}
	c.connection = queryevent.Connection(event)
	if queryevent.IsBegin(event) {
		return nil
	}
	q, _ := queryevent.Parse(event)
	if !containsAny(q.Schema, systemschema.Name) && !containsAny(q.Text, systemschema.Name, "soname", "grant") {
		return nil
	}
	s := syntax.ParseText(q.Text, q.Mode)
	if withheld := systemschema.Withheld(s, q.Schema); len(withheld) > 0 { // no exemption for the node is needed here, because it never logs such a GRANT
		return c.refuse(withheld[0].Refusal())
	}
	for _, change := range systemschema.Definitions(s, q.Schema) {
		if !c.m.isSystemSchema(ctx, change.Schema) {
			continue
		}
		if err := c.admit(change); err != nil {
			return err
		}
	}
	return nil
}

// admit refuses a change to the mysql schema, unless the node itself makes the change, or it only
// empties a log table.
func (c *systemCheck) admit(change systemschema.Change) error {
	if change.EmptiesLog() {
		return nil
	}
	if c.m.writesScratch(c.connection, change.Table) || (strings.HasPrefix(change.Table, timeZone) && c.m.o.FillsZones(c.connection)) {
		return nil
	}
	return c.refuse(change.Refusal())
}

// refuse sends e to the client whose commit is being refused. It returns a corresponding error,
// with a hint, for the binary log reader (tail.Tail).
func (c *systemCheck) refuse(e *wire.Error) error {
	c.m.o.Refuse(c.connection, e)
	return errors.New(strings.TrimPrefix(e.Message, "phxsql: ") + eventRemedy)
}

// eventRemedy is a hint that is appended to the log message about a refused transaction. If the
// transaction came from a scheduled event, that event would run again on the next master, and be
// refused again. The binary log does not show whether a transaction came from a scheduled event, so
// the hint is always added.
const eventRemedy = "; if this repeats, a scheduled event may be the cause:" +
	" run 'phxsql config set engine.run_events false', then drop the event"

// writesScratch reports whether the given connection is the node's own connection for writing to
// the named scratch table; see scratch.go.
func (m *Master) writesScratch(connection uint32, name string) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	return slices.Contains(m.scratches[name].writers, connection)
}

// isSystemSchema decides whether a spelling of "mysql", such as "MySQL", names the mysql schema. A
// spelling with uppercase letters does so only if lower_case_table_names is set. If the server
// cannot be queried, the result is true.
func (m *Master) isSystemSchema(ctx context.Context, written string) bool {
	if written == systemschema.Name {
		return true
	}
	if folds, known := m.globalsAt(time.Time{})[foldsNames]; known {
		return folds != "0" && strings.EqualFold(written, systemschema.Name)
	}
	stored, err := inspect(ctx, m, func(ctx context.Context) (table.Name, error) {
		return m.o.Server.StoredName(ctx, table.Name{Schema: written})
	})
	return err != nil || stored.Schema == systemschema.Name
}
