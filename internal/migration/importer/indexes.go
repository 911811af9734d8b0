package importer

import (
	"context"
	"database/sql"
	"regexp"
	"strings"

	"golang.org/x/sync/errgroup"
)

// Indexes of large tables are made when the rows are there: a server sorts them once, instead of
// looking for the place of each row. Only those that promise nothing wait so long; unique ones and
// foreign keys are checked from the beginning.

const (
	// manyRows is from how many rows on that is worth a statement more.
	manyRows = 50_000
	// withoutIndexes marks, in the record, a table whose indexes are still to be made.
	withoutIndexes = "rows:"
	// errDuplicateKey is the answer to an index that is there.
	errDuplicateKey = 1061
)

var (
	// ownNumber is the column that numbers rows by itself, which needs an index at once, and
	// keyBegin the beginning of the primary key.
	ownNumber = regexp.MustCompile("(?m)^  (`(?:[^`]|``)+`) .* AUTO_INCREMENT\\b")
	keyBegin  = regexp.MustCompile("(?m)^  PRIMARY KEY \\((`(?:[^`]|``)+`)")
)

// splitIndexes takes the indexes that can wait out of a table's definition.
func splitIndexes(text string) (rest string, indexes []string) {
	key := keyBegin.FindStringSubmatch(text)
	if n := ownNumber.FindStringSubmatch(text); key == nil || n != nil && n[1] != key[1] || strings.Contains(text, "\n  CONSTRAINT ") {
		return text, nil
	}
	var kept []string
	for _, line := range strings.Split(text, "\n") {
		if strings.HasPrefix(line, "  KEY `") {
			indexes = append(indexes, strings.TrimSuffix(strings.TrimSpace(line), ","))
			continue
		}
		if strings.HasPrefix(line, ")") && len(kept) > 0 {
			kept[len(kept)-1] = strings.TrimSuffix(kept[len(kept)-1], ",")
		}
		kept = append(kept, line)
	}
	return strings.Join(kept, "\n"), indexes
}

// indexes makes those that have waited.
func (c *copier) indexes(ctx context.Context, tables []Object) error {
	g, working := errgroup.WithContext(ctx)
	g.SetLimit(c.o.Workers)
	for _, t := range tables {
		_, list := splitIndexes(t.Text)
		if c.make.record.made[t.place()] != withoutIndexes+t.sum() || len(list) == 0 {
			continue
		}
		g.Go(func() error {
			s := c.to.session("index of " + t.sum())
			defer s.Close()
			return s.Persist(working, "make the indexes of "+t.String(), func(conn *sql.Conn) error {
				_, err := conn.ExecContext(working, "ALTER TABLE "+t.quoted()+" ADD "+strings.Join(list, ", ADD "))
				if isRefused(err, errDuplicateKey) {
					return nil // the answer to an earlier attempt was lost
				}
				return err
			})
		})
	}
	if err := g.Wait(); err != nil {
		return err
	}
	for _, t := range tables {
		if c.make.record.made[t.place()] != withoutIndexes+t.sum() {
			continue
		}
		err := c.main.Persist(ctx, "keep a record of the import", func(conn *sql.Conn) error {
			return c.make.record.note(ctx, conn, t.place(), t.sum())
		})
		if err != nil {
			return err
		}
	}
	return nil
}
