package determinism

import (
	"context"
	"fmt"
	"strconv"
	"strings"

	"github.com/phxsql/phxsql/internal/mysql/queryevent"
	"github.com/phxsql/phxsql/internal/mysql/rowevent"
	"github.com/phxsql/phxsql/internal/mysql/sqladmin"
	"github.com/phxsql/phxsql/internal/mysql/table"
	"github.com/phxsql/phxsql/internal/replication/relay/tail"
)

// Followers may need a table's row order and AUTO_INCREMENT counter to repeat an ALTER TABLE. The
// node logs both by writing to a scratch table, which exists only on the master. The binary log
// reader (tail.Tail) then rewrites the resulting events so that they refer to the real table. The
// node cannot write to the real table itself: ALTER TABLE has locked it, and writes would fire its
// triggers.

func isScratch(schema, name string) bool {
	return schema == sqladmin.ScratchSchema && strings.HasPrefix(name, sqladmin.ScratchPrefix)
}

// logInputs writes a table's AUTO_INCREMENT counter, its row order, or both to the log, so that
// followers can repeat an ALTER TABLE with the same result. The parameter hold is the node's lock
// on the table. Logging the row order releases that lock.
func (m *Master) logInputs(ctx context.Context, t target, hold *sqladmin.TableHold, layout sqladmin.Layout, order, counter bool) error {
	if err := m.o.Server.DropScratchTables(ctx, m.scratchPrefix); err != nil {
		return fmt.Errorf("drop old scratch tables: %w", err)
	}
	m.mu.Lock()
	m.created++
	name := m.scratchPrefix + strconv.FormatUint(m.created, 10)
	m.mu.Unlock()
	scratch, err := hold.NewScratch(ctx, name, layout)
	if err != nil {
		return err
	}
	defer scratch.Drop()
	t.writers = scratch.Connections()
	m.mu.Lock()
	m.scratches[name] = t
	m.mu.Unlock()
	if counter {
		err = scratch.LogCounter(ctx)
	}
	if order && err == nil {
		err = scratch.LogRows(ctx)
	}
	if err == nil { // forget the scratch table only on success; after a failure, a commit to it may still reach the tail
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

// redirectRows rewrites the row events that sqladmin.Scratch.LogRows has produced on a scratch
// table. On followers, the rewritten events delete the rows of the real table, and insert them
// again in the master's order.
func (m *Master) redirectRows(scratch rowevent.MapHead, events []byte) (tail.Amendment, error) {
	t, err := m.targetOf(string(scratch.Name))
	if err != nil {
		return tail.Amendment{}, err
	}
	// Mark the table's row order and AUTO_INCREMENT counter as logged now, before this transaction
	// commits. Waiting until Scratch.LogRows returns could be too late, because the waiting ALTER
	// TABLE can commit as soon as this transaction has committed.
	t.watch.setPrepared(t.table, true)
	r, growth := rowevent.NewReinsertion(scratch, t.table.Schema, t.table.Name)
	events, err = r.Rewrite(events)
	return tail.Amendment{Events: events, Growth: growth, Rest: r.Rewrite}, err
}

// redirectCounter rewrites the statement ALTER TABLE ... AUTO_INCREMENT = n that
// sqladmin.Scratch.LogCounter has run on a scratch table, so that followers run it on the real
// table.
func (m *Master) redirectCounter(event []byte, text, scratch string) ([]byte, error) {
	t, err := m.targetOf(scratch)
	if err != nil {
		return nil, err
	}
	_, option, _ := strings.Cut(text, scratch+"`")
	return queryevent.WithUTF8Text(event, "ALTER TABLE "+t.table.Quoted()+option), nil
}
