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

// A snapshot covers only InnoDB tables. Any other table is read once before the snapshot starts. If
// its copy, which is made afterward, has the same rows, those are the rows at the snapshot's position.

// maxUnstableRounds is the number of rounds in which such a table may change.
const maxUnstableRounds = 5

// unversioned is a table outside InnoDB, with the sum of its rows' digests.
type unversioned struct {
	*sourceTable
	digest table.Digest
}

func (c *copier) readUnversioned(ctx context.Context) ([]unversioned, error) {
	tables, err := c.source.sizes(ctx, c.source.db)
	if tables = slices.DeleteFunc(tables, catalog.TableStatus.IsInnoDB); err != nil || len(tables) == 0 {
		return nil, err
	}
	s, err := c.source.awaitSnapshot(ctx, 1, c.o.OnMessage) // needed for its watchdog, because a SELECT locks such a table
	if err != nil {
		return nil, err
	}
	defer s.close()
	from, all := s.readers[0], make([]unversioned, len(tables))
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

// verifyUnversioned checks that the cluster has the rows that these tables had before the snapshot.
func (c *copier) verifyUnversioned(ctx context.Context, before []unversioned) error {
	var changed []string
	for _, t := range c.tables {
		if t.IsInnoDB() {
			continue
		}
		i := slices.IndexFunc(before, func(u unversioned) bool { return u.Table == t.Table })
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
