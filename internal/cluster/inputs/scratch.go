package inputs

import (
	"context"
	"fmt"
	"strconv"
	"strings"

	"github.com/phxsql/phxsql/internal/mysql/queryevent"
	"github.com/phxsql/phxsql/internal/mysql/rowevent"
	"github.com/phxsql/phxsql/internal/mysql/sqladmin"
	"github.com/phxsql/phxsql/internal/mysql/table"
	"github.com/phxsql/phxsql/internal/replication/relay"
)

// A table cannot be written while an ALTER TABLE has locked it, and writes would fire its triggers. So the
// master writes to a scratch table that only it has, and the tail redirects the events to the real table.

func isScratch(schema, name string) bool {
	return schema == sqladmin.ScratchSchema && strings.HasPrefix(name, sqladmin.ScratchPrefix)
}

// logInputs logs the counter or the order of a table that is held. Logging the order ends the hold.
func (m *Master) logInputs(ctx context.Context, t target, hold *sqladmin.TableHold, layout sqladmin.Layout, order, counter bool) error {
	if err := m.o.Server.DropScratchTables(ctx, m.scratchPrefix); err != nil {
		return fmt.Errorf("drop old scratch tables: %w", err)
	}
	m.mu.Lock()
	m.created++
	name := m.scratchPrefix + strconv.FormatUint(m.created, 10)
	m.scratches[name] = t
	m.mu.Unlock()
	scratch, err := hold.NewScratch(ctx, name, layout)
	if err != nil {
		return err
	}
	defer scratch.Drop()
	if counter {
		err = scratch.LogCounter(ctx)
	}
	if order && err == nil {
		err = scratch.LogRows(ctx)
	}
	if err == nil { // after a failure, a commit can still be in flight to the tail
		m.mu.Lock()
		defer m.mu.Unlock()
		delete(m.scratches, name)
	}
	return err
}

func (m *Master) targetOf(scratch string) (target, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	t, ok := m.scratches[scratch]
	if !ok {
		return t, fmt.Errorf("table %v is reserved for the node", table.Name{Schema: sqladmin.ScratchSchema, Name: scratch})
	}
	return t, nil
}

// redirectRows amends the transaction of sqladmin.Scratch.LogRows.
func (m *Master) redirectRows(scratch rowevent.MapHead, events []byte) (relay.Amendment, error) {
	t, err := m.targetOf(string(scratch.Name))
	if err != nil {
		return relay.Amendment{}, err
	}
	// The ALTER can commit as soon as this transaction has committed, even before this
	// transaction's session gets the result.
	t.watch.setPrepared(t.table, true)
	r, growth := rowevent.NewReinsertion(scratch, t.table.Schema, t.table.Name)
	events, err = r.Rewrite(events)
	return relay.Amendment{Events: events, Growth: growth, Rest: r.Rewrite}, err
}

// redirectCounter amends the statement of sqladmin.Scratch.LogCounter.
func (m *Master) redirectCounter(event []byte, text, scratch string) ([]byte, error) {
	t, err := m.targetOf(scratch)
	if err != nil {
		return nil, err
	}
	_, option, _ := strings.Cut(text, scratch+"`")
	return queryevent.WithUTF8Text(event, "ALTER TABLE "+t.table.Quoted()+option), nil
}
