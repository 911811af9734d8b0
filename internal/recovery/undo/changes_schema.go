package undo

import (
	"context"
	"fmt"
	"sync"

	"github.com/phxsql/phxsql/internal/mysql/rowevent"
	"github.com/phxsql/phxsql/internal/mysql/table"
	"github.com/phxsql/phxsql/internal/sql/schema"
	"github.com/phxsql/phxsql/internal/sql/sqltext"
)

// maxComparisons limits the cache of a search's string comparisons. A full cache is emptied.
const maxComparisons = 1000

// cascadeFinder returns a function for rowsearch.Query.Cascades.
func (r *Changes) cascadeFinder(ctx context.Context) func(*rowevent.RawChange) ([]string, error) {
	return newCascadeFinder(sync.OnceValues(func() ([]schema.ForeignKey, error) {
		conn, end, err := r.o.Server.Session(ctx)
		if err != nil {
			return nil, err
		}
		defer end()
		return table.Loader(ctx, conn).ForeignKeys()
	}))
}

func newCascadeFinder(foreignKeys func() ([]schema.ForeignKey, error)) func(*rowevent.RawChange) ([]string, error) {
	parents := map[table.Name]*parentChange{}
	return func(c *rowevent.RawChange) ([]string, error) {
		name := table.Name{Schema: c.Table.Schema, Name: c.Table.Name}
		if parents[name] == nil {
			parents[name] = &parentChange{table: name}
		}
		if !parents[name].add(c) {
			return nil, nil
		}
		keys, err := foreignKeys()
		return nameStrings(findCascades(keys, []parentChange{*parents[name]}).children), err
	}
}

// collationComparer returns a function for rowsearch.Query.Equal.
func (r *Changes) collationComparer(ctx context.Context) func(uint16, string, string) bool {
	type comparison struct {
		collation uint16
		a, b      string
	}
	cache := map[comparison]bool{}
	return func(collation uint16, a, b string) bool {
		c := comparison{collation, a, b}
		if len(cache) == maxComparisons {
			clear(cache)
		}
		if _, known := cache[c]; !known {
			cache[c] = r.equalInCollation(ctx, collation, a, b)
		}
		return cache[c]
	}
}

// equalInCollation lets the server compare two strings. After an error, they count as different, so
// the search reports the similar value in a note.
func (r *Changes) equalInCollation(ctx context.Context, collation uint16, a, b string) (equal bool) {
	conn, end, err := r.o.Server.Session(ctx)
	if err != nil {
		return false
	}
	defer end()
	names, err := table.Strings(ctx, conn, "SELECT character_set_name, collation_name FROM information_schema.collations WHERE id = ?", collation)
	if err != nil || len(names) == 0 {
		return false
	}
	query := fmt.Sprintf("SELECT CONVERT(? USING %[1]s) = CONVERT(? USING %[1]s) COLLATE %[2]s", sqltext.Name(names[0][0]), sqltext.Name(names[0][1]))
	err = conn.QueryRowContext(ctx, query, a, b).Scan(&equal)
	return err == nil && equal
}
