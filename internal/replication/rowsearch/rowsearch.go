// Package rowsearch finds row changes and statements in the replicated log by commit time, GTID,
// table and key. If a part of the log cannot be searched, the results include a note that says so,
// and the search continues.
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
	"github.com/phxsql/phxsql/internal/sql/ddl"
)

// maxNotes limits how many distinct notes (see Found.Note) a search remembers. The search remembers
// them so that it reports each note only once.
const maxNotes = 10_000

// Query selects changes. The zero Query selects all.
type Query struct {
	// From and To are inclusive bounds of the commit time, by the master's clock. Zero is no bound.
	From, To time.Time
	// GTIDs selects transactions; an empty set selects all.
	GTIDs *gtid.Set
	// Tables are qualified names or patterns; see Pattern.
	Tables []string
	// Key selects the rows that have all of these column values, either before or after the change.
	Key []Match
	// Summary replaces the row changes of each transaction with their counts.
	Summary bool
	// Equal, if set, reports whether a collation makes two similar strings equal. Without it, the
	// values in Key are compared exactly.
	Equal func(collation uint16, a, b string) bool
	// Cascades, if set, receives each row change whose cascades MySQL has not logged, and returns the
	// tables that they can reach. It may omit tables that it has returned before.
	Cascades func(*rowevent.RawChange) (children []string, err error)
}

// Found is one search result: a row change, a count of row changes, a statement, or a note about
// something that could not be searched.
type Found struct {
	// GTID and At are zero in a note, because the query may not select the transaction that has
	// caused it.
	GTID gtid.GTID
	At   time.Time
	// Change is the row change, or nil.
	Change *rowevent.Change
	// Count replaces Change if the query asks for a summary.
	Count *Count
	// Statement is the text of a logged SQL statement, and Schema is that statement's default
	// schema.
	Schema, Statement string
	// Note says what could not be searched, and why.
	Note string
}

// errAllFound ends the search when all selected transactions have been found.
var errAllFound = errors.New("all transactions were found")

// Absent lists the parts of a query that the searched log does not contain.
type Absent struct {
	GTIDs *gtid.Set
	// Tables are the elements of Query.Tables that no row change and no statement has matched.
	Tables []string
}

// Search calls f for each result, in log order.
func Search(ctx context.Context, j *journal.Journal, q Query, f func(Found) error) (Absent, error) {
	r, err := journal.ReadFor(j, q.GTIDs)
	if err != nil {
		return Absent{}, fmt.Errorf("search the log: %w", err)
	}
	s := newSearch(q, f, q.GTIDs.Empty() && isTrimmed(j))
	defer s.decoder.Close()
	if err := r.Read(ctx, s); err != nil && !errors.Is(err, errAllFound) {
		return Absent{}, err
	}
	if s.trimmed {
		return s.absent(), f(Found{Note: "nothing was searched: all transactions have been trimmed from the log; see log.keep"})
	}
	return s.absent(), nil
}

func (s *search) absent() Absent {
	a := Absent{GTIDs: s.missing}
	for i, text := range s.q.Tables {
		if !s.matched[i] {
			a.Tables = append(a.Tables, text)
		}
	}
	return a
}

// isTrimmed reports whether any transactions have been trimmed from the log.
func isTrimmed(j *journal.Journal) bool {
	var trimmed *journal.TrimmedError
	_, err := j.ReadAfter(&gtid.Set{})
	return errors.As(err, &trimmed)
}

// search is the state of one Search.
type search struct {
	q             Query
	f             func(Found) error
	decoder       *rowevent.Decoder
	missing       *gtid.Set
	patterns      []Pattern       // the parsed Query.Tables
	matched       []bool          // for each pattern, whether the log has a table that it selects
	summary       summary         // of the current transaction
	trimmed       bool            // the log is trimmed, and the search has not yet seen the first remaining transaction
	current       Found           // GTID and commit time of the current transaction
	xid           string          // XID of the current transaction
	undecided     map[string]bool // XA transactions whose rows were reported, but whose commit or rollback has not been reported yet
	failed        error           // the error that the caller's callback returned
	reportedNotes map[string]bool
}

func newSearch(q Query, f func(Found) error, trimmed bool) *search {
	s := &search{q: q, f: f, missing: q.GTIDs.Clone(), trimmed: trimmed, undecided: map[string]bool{}, reportedNotes: map[string]bool{}}
	for _, text := range q.Tables {
		s.patterns = append(s.patterns, ParsePattern(text))
	}
	s.matched = make([]bool, len(s.patterns))
	s.decoder = rowevent.NewDecoder(s)
	return s
}

// selectsTable reports whether the query selects the rows of a table.
func (s *search) selectsTable(name string) bool {
	selected := len(s.patterns) == 0
	for i, p := range s.patterns {
		if p.Matches(name) {
			s.matched[i] = true
			selected = true
		}
	}
	return selected
}

// File implements journal.Visitor.
func (s *search) File(journal.Files) error { return nil }

// Transaction implements journal.Visitor.
func (s *search) Transaction(t *entry.Txn, _ journal.Position) (bool, error) {
	if !s.q.GTIDs.Empty() && !s.q.GTIDs.Contains(t.GTID) {
		return false, nil
	}
	s.current, s.xid = Found{GTID: t.GTID}, ""
	s.decoder.Begin()
	return true, nil
}

// Events implements journal.Visitor.
func (s *search) Events(b []byte) error {
	err := s.decoder.Write(b)
	if err == nil || s.failed != nil {
		return s.failed
	}
	s.decoder.Skip()
	return s.note("the rest of the transaction at " + formatTime(s.current.At) + " cannot be read: " + err.Error())
}

// Committed implements journal.Visitor.
func (s *search) Committed(t *entry.Txn) error {
	if err := s.reportCounts(); err != nil {
		return err
	}
	if s.missing.Empty() || !s.missing.Contains(t.GTID) {
		return nil
	}
	one := &gtid.Set{}
	one.Add(t.GTID)
	s.missing.Subtract(one)
	if s.missing.Empty() {
		return errAllFound
	}
	return nil
}

// reportCounts reports the row changes that were counted since the last call.
func (s *search) reportCounts() error {
	counts := s.summary.counts
	s.summary = summary{}
	for i := range counts {
		if err := s.report(Found{Count: &counts[i]}); err != nil {
			return err
		}
	}
	return nil
}

// Begin implements rowevent.Handler.
func (s *search) Begin(at time.Time) bool {
	if s.trimmed && s.q.From.Before(at) {
		s.failed = s.note("changes before " + formatTime(at) + " were not searched: they are not in the log; see log.keep")
	}
	s.current.At, s.trimmed = at, false
	return s.failed == nil && (s.inRange() || len(s.undecided) > 0)
}

func (s *search) inRange() bool {
	return !s.current.At.Before(s.q.From) && (s.q.To.IsZero() || !s.current.At.After(s.q.To))
}

// WantsRows implements rowevent.Handler.
func (s *search) WantsRows() bool { return s.inRange() }

// Annotation implements rowevent.Handler.
func (s *search) Annotation(text string) error {
	s.summary.statement = text
	return nil
}

// report passes a result of the current transaction to the caller.
func (s *search) report(f Found) error {
	f.GTID, f.At = s.current.GTID, s.current.At
	s.failed = s.f(f)
	return s.failed
}

// note passes a note to the caller.
func (s *search) note(text string) error {
	s.failed = s.f(Found{Note: text})
	return s.failed
}

func formatTime(at time.Time) string { return at.UTC().Format("2006-01-02 15:04:05.000 UTC") }

// noteOnce reports a note that explains why rows of a table may be missing from the results. If the
// same note applies to several transactions, it is reported only once.
func (s *search) noteOnce(table, why string) error {
	subject := table + ": " + why
	if s.reportedNotes[subject] {
		return nil
	}
	if len(s.reportedNotes) == maxNotes {
		clear(s.reportedNotes)
	}
	s.reportedNotes[subject] = true
	return s.note("rows of " + table + " may be missing from " + formatTime(s.current.At) + " on: " + why)
}

// Statement implements rowevent.Handler.
func (s *search) Statement(schema, text string) error {
	if err := s.reportCounts(); err != nil {
		return err
	}
	verb, xid, _ := ParseXA(text)
	s.xid = xid
	if s.undecided[xid] && (verb == "COMMIT" || verb == "ROLLBACK") {
		delete(s.undecided, xid)
	} else if !s.inRange() || !s.selects(schema, text) {
		return nil
	}
	return s.report(Found{Schema: schema, Statement: strings.ToValidUTF8(text, string(utf8.RuneError))})
}

// selects reports whether a statement belongs in the results. If the query names tables, the
// statement must mention one of them. In a search by key, the statement must also be able to change
// or remove rows.
func (s *search) selects(schema, text string) bool {
	if len(s.patterns)+len(s.q.Key) == 0 {
		return true
	}
	statement := ParseStatement(schema, text)
	wanted := func(e Effect) bool {
		return (e.Mentioned && len(s.q.Key) == 0) || e.Replaced || e.Written || len(e.Removed)+len(e.Modified) > 0
	}
	if len(s.patterns) == 0 {
		return wanted(statement.effect(func(ddl.Name) bool { return true }))
	}
	selected := false
	for i, p := range s.patterns {
		e := statement.effect(p.mayBe)
		s.matched[i] = s.matched[i] || e.Mentioned
		selected = selected || wanted(e)
	}
	return selected
}

// noteCascades warns that a change of the parent table may have cascaded to tables that the query
// selects.
func (s *search) noteCascades(parent *rowevent.RawChange) error {
	children, err := s.q.Cascades(parent)
	if err != nil {
		return s.noteOnce("child tables", unloggedCascades+"; "+err.Error())
	}
	for _, child := range children {
		if s.selectsTable(child) {
			if err := s.noteOnce(child, unloggedCascades); err != nil {
				return err
			}
		}
	}
	return nil
}

const unloggedCascades = "MySQL has not logged the changes that foreign keys make"

// Row implements rowevent.Handler.
func (s *search) Row(raw *rowevent.RawChange) error {
	name := raw.Table.Schema + "." + raw.Table.Name
	if raw.UnloggedCascades && raw.Before != nil && s.q.Cascades != nil {
		if err := s.noteCascades(raw); err != nil {
			return err
		}
	}
	if !s.selectsTable(name) {
		if slices.ContainsFunc(s.patterns, func(p Pattern) bool { return p.MatchesFold(raw.Table.Schema, raw.Table.Name) }) {
			return s.noteOnce(name, "--table is case-sensitive")
		}
		return nil
	}
	var c rowevent.Change
	if !s.q.Summary || len(s.q.Key) > 0 {
		c = raw.Format()
	}
	if len(s.q.Key) > 0 {
		match, caveat := matchKey(&c, s.q.Key, s.q.comparison(raw.Table))
		if caveat != "" {
			return s.noteOnce(name, caveat)
		}
		if !match {
			return nil
		}
	}
	if s.xid != "" {
		s.undecided[s.xid] = true
	}
	if s.q.Summary {
		s.summary.add(name, raw)
		return nil
	}
	return s.report(Found{Change: &c})
}
