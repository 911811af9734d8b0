package determinism

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"

	"github.com/phxsql/phxsql/internal/mysql/table"
	"github.com/phxsql/phxsql/internal/mysql/wire"
	"github.com/phxsql/phxsql/internal/proxy"
	"github.com/phxsql/phxsql/internal/proxy/programs"
	"github.com/phxsql/phxsql/internal/sql/sqltext"
)

// Any replica can become the master, and must then hold all XA transactions that are prepared but
// not yet committed or rolled back. Every replica must therefore be able to prepare them at the
// same time. That can be impossible for a transaction that updates or deletes rows of a table
// without a key. There are two cases:
//
//   - The table has a SPATIAL index that the replica would search for the rows. The node must first
//     make that index invisible, and cannot make it visible again while the transaction is
//     prepared.
//   - An earlier prepared transaction has written the table. The replica's table scan would wait
//     for that transaction's row locks.

const keyHint = " (hint: roll the transaction back, and add a primary key or use XA COMMIT ... ONE PHASE)"

// admitXA refuses an XA PREPARE if a replica could not reproduce it. The problem arises only for a
// transaction that changes a table without a key. The returned function can be nil.
func (m *Master) admitXA(ctx context.Context, c *proxy.GuardedCommand, steps []programs.Step) (done func(), err error) {
	if steps == nil && preparesXA(c.Script) {
		steps = noPrograms.Expand(c.Script, programs.Session{Prepared: func(name string) string { return c.Session.Named[name] }})
	}
	changed, prepares, alone := readXA(steps)
	server := m.o.Server
	if !prepares {
		return nil, nil
	}
	written, err := server.Written(ctx, c.Connection)
	if err == nil && len(changed) > 0 {
		var schema string
		schema, _, err = server.Activity(ctx, c.Connection)
		for i := range changed {
			changed[i].Schema = cmp.Or(changed[i].Schema, schema)
		}
	}
	release := func() {}
	for _, name := range slices.Concat(written, changed) {
		var keyless bool
		if err == nil {
			keyless, err = server.LacksKey(ctx, name)
		}
		if !keyless {
			continue
		}
		// Serialize the XA PREPARE (see serializeXA) only if the command consists entirely of XA
		// statements. A command with other statements could deadlock. It could hold the semaphore
		// of serializeXA and wait for a row lock, while the owner of that row lock waits for the
		// semaphore.
		if alone && done == nil {
			if release, err = m.serializeXA(ctx); err != nil {
				return nil, err
			}
			done = release
		}
		err = m.checkKeyless(ctx, c.Connection, name, slices.Contains(written, name), slices.Contains(changed, name))
	}
	if err == nil {
		return done, nil
	}
	release()
	if _, ok := errors.AsType[*wire.Error](err); !ok {
		err = refusal("examine the tables of the XA transaction: " + err.Error())
	}
	return nil, err
}

// serializeXA lets only one transaction at a time run admitXA's check and the following XA PREPARE.
// Otherwise two conflicting transactions could both pass the check before either is prepared.
func (m *Master) serializeXA(ctx context.Context) (release func(), err error) {
	select {
	case m.preparing <- struct{}{}:
	case <-ctx.Done():
		return nil, ctx.Err()
	}
	leave := sync.OnceFunc(func() { <-m.preparing })
	stop := context.AfterFunc(ctx, leave)
	return func() {
		stop()
		leave()
	}, nil
}

// checkKeyless refuses an XA PREPARE if followers could not prepare the transaction's changes to a
// table without a key. The parameter written is true if the transaction has already written to the
// table. The parameter scans is true if the current command will update or delete the table's rows.
func (m *Master) checkKeyless(ctx context.Context, connection uint32, name table.Name, written, scans bool) error {
	server, ownLocks := m.o.Server, 0
	if written {
		ownLocks = 1
	}
	shared, err := server.MayHavePrepared(ctx, name, ownLocks)
	if err != nil {
		return err
	}
	spatial, err := server.SearchesSpatial(ctx, name)
	if err == nil && !scans && (shared || spatial) {
		scans, err = server.LocksRows(ctx, connection, name)
	}
	switch {
	case err != nil || !scans:
		return err
	case spatial:
		return refusal(fmt.Sprintf("followers cannot prepare an UPDATE or DELETE in %v, which has a SPATIAL index and no key%s", name, keyHint))
	case shared:
		return refusal(fmt.Sprintf("followers cannot prepare an UPDATE or DELETE in %v, which has no key, while another XA transaction is prepared%s",
			name, keyHint))
	}
	return nil
}

func preparesXA(script *sqltext.Script) bool {
	return slices.ContainsFunc(script.Statements, func(s sqltext.Statement) bool { return s.Verb.Is("xa") && s.Head(2).Is(1, "prepare") })
}

// readXA examines what a command may run. The result changed lists the tables that are changed by
// an UPDATE or DELETE in a transaction that the command then prepares. The result prepares is true
// if there is an XA PREPARE. The result alone is true if there are only XA statements.
func readXA(steps []programs.Step) (changed []table.Name, prepares, alone bool) {
	var pending []table.Name
	alone = true
	for s := range programs.Statements(steps) {
		alone = alone && s.Is(0, "xa")
		switch {
		case s.Match(0, "xa", "start"), s.Match(0, "xa", "begin"):
			pending = nil
		case s.Match(0, "xa", "prepare"):
			changed, prepares = append(changed, pending...), true
			pending = nil
		case s.Is(0, "update", "delete", "with"):
			for _, change := range s.Changes {
				pending = append(pending, s.Qualified(change.Table))
			}
		}
	}
	return changed, prepares, alone
}
