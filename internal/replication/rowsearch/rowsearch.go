// Package rowsearch finds row changes and statements in the replicated log by commit time, GTID,
// table and key. A transaction that cannot be decoded is reported, and the search continues.
package rowsearch

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/phxsql/phxsql/internal/mysql/gtid"
	"github.com/phxsql/phxsql/internal/mysql/rowevent"
	"github.com/phxsql/phxsql/internal/replication/entry"
	"github.com/phxsql/phxsql/internal/replication/journal"
)

// Query says what is looked for. The zero Query is everything.
type Query struct {
	// From and To are when a transaction was committed, by the clock of its master; both belong
	// to it. Zero is no limit.
	From, To time.Time
	// GTIDs are the transactions to look into; an empty set is all.
	GTIDs *gtid.Set
	// Tables are names with their schema, such as shop.orders.
	Tables []string
	// Key is what a row must have, before or after the change: all of it.
	Key []Match
}

// Match is a value that a column must have, written as Value.Text is.
type Match struct {
	Column string // empty: the primary key, which must be one column
	Text   string
}

// Found is a change, a statement, or a note.
type Found struct {
	GTID gtid.GTID
	At   time.Time
	// Change is what happened to a row, or nil.
	Change *rowevent.Change
	// Schema and Statement are a statement that stands in the log as text.
	Schema, Statement string
	// Note says what could not be searched, and why.
	Note string
}

// errAll ends the search when all transactions that were named are found.
var errAll = errors.New("all transactions are found")

// Search calls f for all that the journal's log has of what is looked for, in order. It returns
// the transactions of the query that the log does not have.
func Search(ctx context.Context, j *journal.Journal, q Query, f func(Found) error) (missing *gtid.Set, err error) {
	r, err := journal.ReadFor(j, q.GTIDs)
	if err != nil {
		return nil, fmt.Errorf("search the log: %w", err)
	}
	s := &search{q: q, f: f, missing: q.GTIDs.Clone()}
	s.decoder = rowevent.NewDecoder(s)
	defer s.decoder.Close()
	if err := r.Read(ctx, s); err != nil && !errors.Is(err, errAll) {
		return nil, err
	}
	return s.missing, nil
}

// search is shown the log.
type search struct {
	q       Query
	f       func(Found) error
	decoder *rowevent.Decoder
	missing *gtid.Set
	found   Found // of the transaction that is read: its name and its time
	failed  error // f's
	noted   map[string]bool
}

// File implements journal.Visitor.
func (s *search) File(journal.Files) error { return nil }

// Transaction implements journal.Visitor.
func (s *search) Transaction(t *entry.Txn, _ journal.Place) (bool, error) {
	if !s.q.GTIDs.Empty() && !s.q.GTIDs.Contains(t.GTID) {
		return false, nil
	}
	s.found, s.noted = Found{GTID: t.GTID}, nil
	s.decoder.Begin()
	return true, nil
}

// Events implements journal.Visitor. What cannot be read is noted, and the search goes on.
func (s *search) Events(b []byte) error {
	err := s.decoder.Write(b)
	if err == nil || s.failed != nil {
		return s.failed
	}
	s.decoder.Skip()
	return s.note("the rest of the transaction cannot be read: " + err.Error())
}

// Committed implements journal.Visitor.
func (s *search) Committed(t *entry.Txn) error {
	if s.missing.Empty() || !s.missing.Contains(t.GTID) {
		return nil
	}
	one := &gtid.Set{}
	one.Add(t.GTID)
	if s.missing.Subtract(one); s.missing.Empty() {
		return errAll
	}
	return nil
}

// Begin implements rowevent.Handler.
func (s *search) Begin(at time.Time) bool {
	s.found.At = at
	return (s.q.From.IsZero() || !at.Before(s.q.From)) && (s.q.To.IsZero() || !at.After(s.q.To))
}

func (s *search) tell(f Found) error {
	s.failed = s.f(f)
	return s.failed
}

// note tells once for each transaction what could not be searched.
func (s *search) note(text string) error {
	if s.noted[text] {
		return nil
	}
	if s.noted == nil {
		s.noted = map[string]bool{}
	}
	s.noted[text] = true
	f := s.found
	f.Note = text
	return s.tell(f)
}

// Statement implements rowevent.Handler. A statement is found by a table if it names it.
func (s *search) Statement(schema, text string) error {
	if len(s.q.Key) > 0 || len(s.q.Tables) > 0 && !slices.ContainsFunc(s.q.Tables, func(name string) bool { return names(schema, text, name) }) {
		return nil
	}
	f := s.found
	f.Schema, f.Statement = schema, strings.ToValidUTF8(text, string(utf8.RuneError))
	return s.tell(f)
}

// names reports whether a statement that ran in a schema may be about a table.
func names(schema, text, name string) bool {
	in, table, _ := strings.Cut(name, ".")
	text = strings.ToLower(text)
	return strings.Contains(text, strings.ToLower(table)) && (schema == in || strings.Contains(text, strings.ToLower(in)))
}

// Row implements rowevent.Handler.
func (s *search) Row(c rowevent.Change) error {
	if name := c.Schema + "." + c.Table; len(s.q.Tables) > 0 && !slices.Contains(s.q.Tables, name) {
		return nil
	}
	match, known := matchKey(&c, s.q.Key)
	if !known {
		return s.note(fmt.Sprintf("rows of %s.%s may be missing here: the log does not have all their columns or names, as they were written by an older release",
			c.Schema, c.Table))
	}
	if !match {
		return nil
	}
	f := s.found
	f.Change = &c
	return s.tell(f)
}

// matchKey reports whether the row had all the values before the change, or has them after it. It is
// not known where the log does not have a column of a row.
func matchKey(c *rowevent.Change, key []Match) (match, known bool) {
	if len(key) == 0 {
		return true, true
	}
	known = true
	for _, row := range []rowevent.Row{c.Before, c.After} {
		if row == nil {
			continue
		}
		all, there := true, true
		for _, m := range key {
			name := m.Column
			if name == "" && len(c.Key) == 1 {
				name = c.Key[0]
			}
			i := slices.IndexFunc(row, func(v rowevent.Value) bool { return strings.EqualFold(v.Column, name) })
			if i < 0 {
				there = there && c.Whole && c.Named
				all = false
				continue
			}
			all = all && !row[i].Null && !row[i].Partial && row[i].Text == m.Text
		}
		if all {
			return true, true
		}
		known = known && there
	}
	return false, known
}
