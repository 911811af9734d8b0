package importer

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/phxsql/phxsql/internal/mysql/catalog"
	"github.com/phxsql/phxsql/internal/platform/hint"
	"github.com/phxsql/phxsql/internal/platform/problem"
)

// movesPart reports whether a copy moves one application while others may keep using the source
// server, which therefore need not be read-only.
func (o *Source) movesPart() bool { return o.Beside != nil || len(o.Filter.Include) > 0 }

// confirm performs the final checks of a copy from MariaDB or beside live data. The last argument
// holds the definitions that were copied. No replication follows, so any write on the source after
// the copy began would be lost. Except in a trial, confirm verifies that no such write has occurred.
// It compares the data instead of binary log positions, because the binary log may be disabled or
// incomplete.
func (c *copier) confirm(ctx context.Context, copied []Object) error {
	if len(c.creator.failed) > 0 && !c.o.LeaveOut {
		return rejected(c.creator.failed, rejectedObjectsHint)
	}
	if c.source.Version.MariaDB {
		if err := c.compareStructures(ctx); err != nil {
			return err
		}
		c.o.OnMessage("not compared: column defaults, the expressions of generated columns and checks, and the bodies of views and stored programs; " +
			"they were translated from MariaDB, so test them with the applications")
	}
	if !c.source.readOnlyMariaDB() && (c.o.Trial || !c.source.movesPart()) {
		c.o.OnMessage("the source server accepts writes: this copy is a snapshot, and lacks everything that was written after it began")
		return nil
	}
	c.o.OnMessage("comparing the copy with a new snapshot of the source server")
	changed, err := c.changedSince(ctx, copied)
	if err != nil {
		return lostIfTransient(err)
	}
	if len(changed) > 0 {
		return hint.Add(errors.New("the source server was changed during the copy: "+strings.Join(changed, ", ")), c.changedHint())
	}
	if err := c.confirmReadOnly(ctx); err != nil {
		return err
	}
	c.o.OnMessage(c.closingMessage())
	return nil
}

func (c *copier) changedHint() string {
	if c.source.readOnlyMariaDB() {
		return "stop the writers that read_only does not stop, then run the same command again"
	}
	return "stop everything that writes to these objects, then run the same command again; for a trial copy, add --accept " + problem.SourceWritable
}

// confirmReadOnly fails if a MariaDB server has left read-only mode during the copy.
func (c *copier) confirmReadOnly(ctx context.Context) error {
	if !c.source.readOnlyMariaDB() {
		return nil
	}
	now, err := variablesOf(ctx, c.source.db)
	if err != nil {
		return lostIfTransient(err)
	}
	if !isReadOnly(now) {
		return hint.Add(errors.New("the source server is no longer read-only, so the copy may lack writes"),
			"SET GLOBAL read_only = ON there, and add read_only = ON to its option file; then run the same command again")
	}
	return nil
}

func (c *copier) closingMessage() string {
	const later = "Nothing that is written there from now on reaches the cluster: "
	if !c.source.Filter.Empty() || c.source.Beside != nil || len(c.creator.failed) > 0 {
		return "the copied tables have the rows of the source server, which still holds everything that was not copied. " +
			later + "lock the accounts of the application that has moved, or revoke their privileges there"
	}
	return "the copy has all rows, objects and accounts of the source server. " + later +
		"shut it down, because read_only does not stop administrators, and a restart turns it off unless it is in the option file"
}

// changedSince returns the objects, accounts and tables that now differ between the source server and
// the cluster.
func (c *copier) changedSince(ctx context.Context, copied []Object) (changed []string, err error) {
	s, err := c.source.snapshot(ctx, c.o.Workers+1)
	if err != nil {
		return nil, err
	}
	defer s.close()
	now, err := c.source.definitions(ctx)
	if err != nil {
		return nil, err
	}
	sums := map[catalog.ID]string{}
	for _, o := range copied {
		sums[o.ID] = checksum(o)
	}
	for _, o := range now {
		if sums[o.ID] != checksum(o) {
			changed = append(changed, describeID(o.ID))
		}
		delete(sums, o.ID)
	}
	for id := range sums {
		changed = append(changed, describeID(id))
	}
	if len(changed) == 0 {
		changed, err = c.changedRows(ctx, s)
	}
	slices.Sort(changed)
	return changed, err
}

func describeID(id catalog.ID) string {
	if id.Kind == kindAccount {
		return "account " + id.Name + "@" + id.Schema
	}
	return id.String()
}

// changedRows returns the tables whose rows in the cluster differ from those in the source's
// snapshot s. The snapshot's readers work in parallel, each on a different table.
func (c *copier) changedRows(ctx context.Context, s *snapshot) (changed []string, err error) {
	queue, differing := make(chan catalog.TableStatus, len(c.tables)), make(chan string, len(c.tables))
	for _, t := range c.tables {
		queue <- t
	}
	close(queue)
	err = s.each(func(from *Reader) error {
		to := c.to.session(fmt.Sprint("comparison ", slices.Index(s.readers, from)))
		defer to.Close()
		for status := range queue {
			t, err := describe(ctx, from, status.Table)
			if err != nil {
				return &snapshotLostError{err}
			}
			t.size = chunkRows(status.RowLength, maxChunkRows)
			same := true
			err = t.split(ctx, from, func(part task) error {
				return to.Retry(ctx, "compare rows of "+t.String(), func(conn *sql.Conn) error {
					return from.use(ctx, t.Table, func(ctx context.Context) error {
						matches, _, err := part.chunkMatches(ctx, from.Conn, conn)
						same = same && (matches || err != nil)
						return err
					})
				})
			})
			if err != nil {
				return err
			}
			if !same {
				differing <- "rows of " + t.String()
			}
		}
		return nil
	})
	close(differing)
	for name := range differing {
		changed = append(changed, name)
	}
	return changed, err
}
