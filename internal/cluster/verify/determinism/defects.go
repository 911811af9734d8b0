package determinism

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/phxsql/phxsql/internal/mysql/binlog"
	"github.com/phxsql/phxsql/internal/mysql/queryevent"
	"github.com/phxsql/phxsql/internal/mysql/rowevent"
	"github.com/phxsql/phxsql/internal/mysql/table"
	"github.com/phxsql/phxsql/internal/mysql/wire"
	"github.com/phxsql/phxsql/internal/platform/telemetry"
	"github.com/phxsql/phxsql/internal/replication/relay/tail"
)

// This file detects two defects of MySQL that make the master's tables differ from its binary log.
//
// Since version 9.6, MySQL does not report a deadlock during a foreign key action, such as ON
// DELETE CASCADE. InnoDB rolls the transaction back, but a statement with autocommit continues, and
// all its rows are written to the binary log. The node recognizes the transaction because it has
// fewer InnoDB undo log records than its row events imply. If it has no undo log records, all its
// changes were rolled back, and the replicated log gets an empty transaction in its place.
// Otherwise the node refuses the transaction.
//
// In the other defect, FULLTEXT indexes can miss a row whose primary key was changed; see
// rowevent.Writes.Unindexed. The node can only log a warning about it.

// UnindexedWarning is the log message for a table whose FULLTEXT indexes may lack a row.
const UnindexedWarning = "FULLTEXT searches may miss a row whose primary key was changed; run ALTER TABLE ... FORCE"

var errDeadlock = wire.Error{
	Code: wire.CodeDeadlock, State: "40001",
	Message: "Deadlock found when trying to get lock; try restarting transaction (phxsql: in a foreign key action; the connection is closed)",
}

// defectCheck checks one transaction for the two defects of MySQL that this file detects.
type defectCheck struct {
	a        *Amender
	begin    []byte       // the transaction's first event
	tables   []table.Name // the transaction's tables; set only if MySQL may have discarded a deadlock error
	writes   *rowevent.Writes
	failed   error // why the events could not be decoded
	guessed  bool  // a table's definition was not known, and was assumed to have a FULLTEXT index
	received bool  // earlier parts of the transaction have already been proposed to the log
}

// examine checks a row-based transaction for the two MySQL defects that are described at the top of
// this file. If InnoDB has rolled the whole transaction back, the returned amendment replaces it
// with an empty transaction. The parameter begin is the transaction's BEGIN event.
func (a *Amender) examine(ctx context.Context, amendment tail.Amendment, logged, begin, rest []byte, whole bool) (tail.Amendment, error) {
	e := defectCheck{a: a, begin: begin, received: !whole}
	h := binlog.Event(begin).Header()
	recursive := func(m rowevent.MapHead) bool { return a.awaitTraits(ctx, m.Schema, m.Name).recursive }
	if a.isOwn(begin) && rowevent.MayCascade(rest, whole, recursive) && a.mayHaveDeadlocked(ctx, begin) {
		e.tables = mappedTables(rest)
	}
	if e.tables == nil && !a.updatesFullText(ctx, rest, whole) {
		return amendment, nil
	}
	e.writes = rowevent.NewWrites(func(t *rowevent.Table) (fullText, descending bool) {
		traits, known := a.traitsOf(ctx, []byte(t.Schema), []byte(t.Name))
		e.guessed = e.guessed || !known
		return traits.fullText || !known, traits.descending
	})
	e.write(logged)
	if !whole {
		e.begin = slices.Clone(begin)
		amendment.Observe = func(part []byte, last bool) error {
			e.write(part)
			if last {
				_, err := e.finish(ctx)
				return err
			}
			return nil
		}
		return amendment, nil
	}
	empty, err := e.finish(ctx)
	if empty {
		at := time.Unix(int64(h.Timestamp), 0)
		events := queryevent.Append(queryevent.Append(nil, "BEGIN", h.ServerID, at, 0), "COMMIT", h.ServerID, at, 0)
		amendment = tail.Amendment{Events: events, Growth: len(events) - len(logged)}
	}
	return amendment, err
}

func mappedTables(events []byte) (tables []table.Name) {
	for event := range binlog.LeadingEvents(events) {
		if m, ok := rowevent.ReadMapHead(event); ok {
			tables = append(tables, table.Name{Schema: string(m.Schema), Name: string(m.Name)})
		}
	}
	return tables
}

// mayHaveDeadlocked reports whether a transaction with a foreign key cascade may have run into a
// deadlock. It reads the server-wide count of lock conflicts. If the count has not changed since
// the previous call for the same session, there was no deadlock.
func (a *Amender) mayHaveDeadlocked(ctx context.Context, begin []byte) bool {
	count, err := inspect(ctx, a.m, a.m.o.Server.LockConflicts)
	return err != nil || a.noteConflicts(queryevent.Connection(begin), count)
}

// Reconnected implements tail.Amender. It discards the stored counts of lock conflicts. After a
// reconnect, mysqld may send a transaction for the second time. The count would be unchanged since
// the first time, so mayHaveDeadlocked would wrongly rule out a deadlock.
func (a *Amender) Reconnected() { clear(a.conflicts) }

// noteConflicts stores the server-wide count of lock conflicts under a session's connection ID. It
// reports whether the count differs from the one stored for that session before.
func (a *Amender) noteConflicts(connection uint32, count uint64) bool {
	previous := a.conflicts[connection]
	if len(a.conflicts) == maxCached {
		clear(a.conflicts)
	}
	a.conflicts[connection] = count
	return count != previous
}

// updatesFullText reports whether a transaction both updates rows and changes a table that may have
// a FULLTEXT index. If whole is false, the events are only the beginning of the transaction, and the
// rest is assumed to contain updates.
func (a *Amender) updatesFullText(ctx context.Context, events []byte, whole bool) bool {
	fullText, updates := false, false
	for event := range binlog.LeadingEvents(events) {
		if m, ok := rowevent.ReadMapHead(event); ok {
			t, known := a.traitsOf(ctx, m.Schema, m.Name)
			fullText = fullText || t.fullText || !known
		}
		kind := event.Type()
		updates = updates || kind == binlog.UpdateRows || kind == binlog.PartialUpdateRows
	}
	return fullText && (updates || !whole)
}

func (e *defectCheck) write(part []byte) {
	if e.failed == nil {
		e.failed = e.writes.Write(part)
	}
}

// warnUnindexed logs a warning if the FULLTEXT indexes of a table in rowevent.Writes.Moved may lack a
// row. If that depends on an unknown definition, it decides in the background.
func (e *defectCheck) warnUnindexed(ctx context.Context, t *rowevent.Table) {
	a, name := e.a, table.Name{Schema: t.Schema, Name: t.Name}
	unindexed := slices.ContainsFunc(e.writes.Unindexed, func(u *rowevent.Table) bool { return u.Signature == t.Signature })
	warnIf := func(affected bool) {
		if affected {
			a.m.o.Logger.Warn(UnindexedWarning, telemetry.KeyName, name.String())
		}
	}
	decide := func() {
		traits, err := a.readTraits(ctx, name)
		warnIf((err != nil && unindexed) || (err == nil && traits.fullText && (unindexed || traits.descending)))
	}
	if !e.guessed || !a.inBackground(decide) {
		warnIf(unindexed)
	}
}

// finish checks whether the transaction ran into a deadlock that MySQL did not report. It is called
// after the last event. It returns true if InnoDB has rolled back all of the transaction's changes.
// It returns an error if InnoDB has rolled back only some of the changes.
func (e *defectCheck) finish(ctx context.Context) (empty bool, err error) {
	o, connection := &e.a.m.o, queryevent.Connection(e.begin)
	e.writes.Close()
	for _, t := range e.writes.Moved {
		e.warnUnindexed(ctx, t)
	}
	if e.tables == nil {
		return false, nil
	}
	kept, err := inspect(ctx, e.a.m, func(ctx context.Context) (int, error) { return o.Server.UndoRecords(ctx, connection) })
	if err != nil || kept >= e.writes.UndoRecords {
		if err = errors.Join(err, e.failed); err != nil {
			o.Logger.Warn("a foreign key action was not verified; the tables will be compared",
				telemetry.KeyName, fmt.Sprint(e.tables), telemetry.KeyError, err)
			o.Suspect(e.tables)
		}
		return false, nil
	}
	o.Refuse(connection, &errDeadlock)
	if kept > 0 || e.received {
		return false, fmt.Errorf("a statement on %v continued after a deadlock in a foreign key action (hint: %s)", e.tables[0], deadlockHint)
	}
	o.Logger.Info("deadlock in a foreign key action reported", telemetry.KeyName, e.tables[0].String())
	// Close the connection, because a stored program or a multi-statement command would otherwise
	// keep running.
	_, _ = inspect(ctx, e.a.m, func(ctx context.Context) (bool, error) { return true, o.Server.Disconnect(ctx, connection) })
	return true, nil
}

const deadlockHint = "execute it in a transaction, or set innodb_native_foreign_keys to ON"
