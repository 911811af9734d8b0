package determinism

import (
	"cmp"
	"context"
	"database/sql"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/phxsql/phxsql/internal/mysql/rowsafety"
	"github.com/phxsql/phxsql/internal/mysql/table"
	"github.com/phxsql/phxsql/internal/proxy/programs"
)

const (
	// maxSearchedRows limits the tables that are searched for twins before a statement, because the search
	// reads all rows. A larger table is only compared afterward.
	maxSearchedRows = 5000
	// searchTimeout limits that search, which can wait for DDL that waits for the client.
	searchTimeout = 2 * time.Second
)

// checkKeylessJSON examines a statement that may change only some of the twins in a table; see
// rowsafety.HasTwins. It is refused if the table has twins. The table is in doubt if it cannot be searched
// now, or if another statement of the command could add twins.
func (x *examination) checkKeylessJSON(s *programs.Statement) error {
	for _, change := range s.Changes {
		if change.Event == "insert" || !s.Is(0, "update", "delete", "with") {
			continue
		}
		name := s.Qualified(change.Table)
		if programs.IsUnknown(name.Schema + name.Name) {
			continue
		}
		switch keyless, err := x.m.mayBeKeyless(x.ctx, name.Name); {
		case err != nil:
			return err
		case !keyless:
			continue
		case name.Schema == "" && !x.informed:
			return errNeedsSession
		}
		name.Schema = cmp.Or(name.Schema, x.schema)
		bases, err := x.m.basesOf(x.ctx, name)
		if err != nil {
			return err
		}
		for _, base := range bases {
			if base.keyless == nil || (base.name == name && !x.separatesTwins(s, base)) || slices.Contains(x.doubts.tables, base.name) {
				continue
			}
			found, certain := x.hasTwins(base)
			if found {
				return x.hazard(s, base.name, fmt.Sprintf("rows of %v differ only in a JSON type, so followers cannot distinguish them; "+
					"add a primary key to the table first", base.name))
			}
			if !certain || x.changes[strings.ToLower(name.Name)] > 1 || (base.name != name && x.changes[strings.ToLower(base.name.Name)] > 0) {
				x.doubts.add(base.name)
			}
		}
	}
	return nil
}

func (x *examination) separatesTwins(s *programs.Statement, t baseTable) bool {
	return rowsafety.MaySeparateTwins(s.Tokens, t.keyless) || programs.IsUnknown(s.Text) || slices.ContainsFunc(s.Calls, x.m.index().HasFunction)
}

// hasTwins searches a table without locks, and sees the session's uncommitted rows. The result is not
// certain if the search fails or is not possible.
func (x *examination) hasTwins(t baseTable) (found, certain bool) {
	if x.c == nil {
		return false, false
	}
	server := x.m.o.Server
	ctx, cancel := context.WithTimeout(x.ctx, searchTimeout)
	defer cancel()
	if locks, err := server.TableLocks(ctx, t.name, x.c.Connection); err == nil && (locks.Locked || locks.Awaited) {
		return false, false
	}
	tx, err := server.DB().BeginTx(ctx, &sql.TxOptions{Isolation: sql.LevelReadUncommitted, ReadOnly: true})
	if err != nil {
		return false, false
	}
	defer func() { _ = tx.Rollback() }() // it has changed nothing
	found, err = rowsafety.HasTwins(t.name, t.keyless, maxSearchedRows, func(query string) ([][]string, error) {
		return table.Strings(ctx, tx, query)
	})
	return found, err == nil
}
