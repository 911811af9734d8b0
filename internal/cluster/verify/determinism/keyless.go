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
	"github.com/phxsql/phxsql/internal/sql/sqltext"
)

const (
	// maxSearchedRows limits the tables that are searched for twins before a statement, because the
	// search reads all rows. A larger table is only compared afterward.
	maxSearchedRows = 5000
	// searchTimeout limits that search, which can wait for DDL that waits for the client.
	searchTimeout = 2 * time.Second
	// A statement that calls JSON_TYPE is likely to separate twins, so its table is searched up to
	// these limits, and it is refused beyond them.
	maxTypedRows, typedTimeout = 1_000_000, time.Minute
)

// checkKeylessJSON examines a statement that may change only some of the twins in a table; see
// rowsafety.HasTwins. It is refused if the table has twins. The table is in doubt if it cannot be
// searched now, or if another statement of the command could add twins.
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
			typed := x.c != nil && slices.ContainsFunc(s.Tokens, func(t sqltext.Token) bool { return t.Is("json_type") })
			found, certain := x.hasTwins(base, typed)
			if typed && !certain {
				return x.hazard(s, base.name, fmt.Sprintf("%v is too large or locked, so it cannot be searched for rows that differ only in a JSON type; "+
					"add a primary key to the table first", base.name))
			}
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

// hasTwins searches a table without locks, and sees the session's uncommitted rows. The result is
// not certain if the search fails or is not possible.
func (x *examination) hasTwins(t baseTable, typed bool) (found, certain bool) {
	if x.c == nil {
		return false, false
	}
	server := x.m.o.Server
	maxRows, timeout := maxSearchedRows, searchTimeout
	if typed {
		maxRows, timeout = maxTypedRows, typedTimeout
	}
	ctx, cancel := context.WithTimeout(x.ctx, timeout)
	defer cancel()
	if locks, err := server.TableLocks(ctx, t.name, x.c.Connection); err == nil && (locks.Locked || locks.Awaited) {
		return false, false
	}
	tx, err := server.DB().BeginTx(ctx, &sql.TxOptions{Isolation: sql.LevelReadUncommitted, ReadOnly: true})
	if err != nil {
		return false, false
	}
	defer func() { _ = tx.Rollback() }() // it has changed nothing
	found, err = rowsafety.HasTwins(t.name, t.keyless, maxRows, func(query string) ([][]string, error) {
		return table.Strings(ctx, tx, query)
	})
	return found, err == nil
}
