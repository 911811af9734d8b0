package importer

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/phxsql/phxsql/internal/mysql/catalog"
	"github.com/phxsql/phxsql/internal/mysql/table"
	"github.com/phxsql/phxsql/internal/platform/hint"
)

// A snapshot covers only InnoDB tables. Each other table is therefore read twice: once before the
// snapshot starts, and again when it is copied. If both reads return the same rows, the table also
// had these rows at the snapshot's position.

// maxUnstableRounds limits how often a copy starts over because a non-InnoDB table changed while it
// was being copied. At the limit, the copy fails.
const maxUnstableRounds = 5

// nontransactional is a non-InnoDB table, which snapshots do not cover, together with the sum of
// its row digests.
type nontransactional struct {
	*sourceTable
	digest table.Digest
}

func (c *copier) readNontransactional(ctx context.Context) ([]nontransactional, error) {
	tables, err := c.source.sizes(ctx, c.source.db)
	if tables = slices.DeleteFunc(tables, catalog.TableStatus.IsInnoDB); err != nil || len(tables) == 0 {
		return nil, err
	}
	// A SELECT on a non-InnoDB table locks the table, and could block the source's writers. A
	// snapshot has a watchdog, which disconnects a reader that blocks other sessions. That watchdog
	// is the only reason for starting a snapshot here.
	s, err := c.source.awaitSnapshot(ctx, 1, c.o.OnMessage)
	if err != nil {
		return nil, err
	}
	defer s.close()
	from, all := s.readers[0], make([]nontransactional, len(tables))
	for i, t := range tables {
		u := &all[i]
		if u.sourceTable, err = describe(ctx, from, t.Table); err != nil {
			return nil, &snapshotLostError{err}
		}
		u.size = chunkRows(t.RowLength, maxCompared)
		err := u.split(ctx, from, func(part task) error {
			return from.use(ctx, t.Table, func(ctx context.Context) error {
				digest, err := u.definition.TotalDigest(ctx, from.Conn, part.chunk.Filter())
				u.digest += digest
				return err
			})
		})
		if err != nil {
			return nil, &snapshotLostError{err}
		}
	}
	return all, nil
}

// verifyNontransactional checks that the cluster's copies of the non-InnoDB tables have the rows that
// were read before the snapshot started.
func (c *copier) verifyNontransactional(ctx context.Context, before []nontransactional) error {
	var changed []string
	for _, t := range c.tables {
		if t.IsInnoDB() {
			continue
		}
		i := slices.IndexFunc(before, func(u nontransactional) bool { return u.Table == t.Table })
		var copied table.Digest
		if i >= 0 {
			err := c.main.Retry(ctx, "verify "+t.Table.String(), func(conn *sql.Conn) (err error) {
				copied, err = before[i].definition.TotalDigest(ctx, conn, table.Filter{})
				return err
			})
			if err != nil {
				return err
			}
		}
		if i < 0 || copied != before[i].digest {
			changed = append(changed, fmt.Sprintf("%v (%s)", t.Table, t.Engine))
		}
	}
	if len(changed) == 0 {
		return nil
	}
	err := errors.New("nontransactional tables changed during the copy: " + strings.Join(changed, ", "))
	if c.unstable++; c.unstable < maxUnstableRounds {
		return &snapshotLostError{err}
	}
	return hint.Add(err, "convert them with ALTER TABLE ... ENGINE = InnoDB, stop writes to them, or --exclude them; then run the same command again")
}
