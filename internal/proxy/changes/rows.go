package changes

import (
	"errors"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/phxsql/phxsql/internal/mysql/rowevent"
	"github.com/phxsql/phxsql/internal/proxy/statement"
)

// The index records only tables, so that a commit costs little. If a read has conditions and its
// table has changed, the rows of that change are looked up in the log. Only a replayed transaction
// needs that, and whatever the search cannot decide counts as changed.

const (
	// A search gives up after maxSearchedBytes of transactions, or after it has compared
	// maxComparisons rows with reads.
	maxSearchedBytes = 16 << 20
	maxComparisons   = 2 << 20
)

// Log calls pass for each transaction after one log position, up to and including another.
type Log func(after, through uint64, pass func(position uint64, events io.Reader) error) error

// FirstChanged returns the index of a read whose rows may have changed since, or -1.
func (x *Index) FirstChanged(reads []statement.PastRead) int {
	var lookups []*lookup
	x.mu.Lock()
	for i, r := range reads {
		if !x.knowsTablesAfter(r.After) || x.changedSince([]statement.Object{r.Object}, r.After) {
			lookups = append(lookups, &lookup{PastRead: r, index: i})
		}
	}
	through := x.last
	x.mu.Unlock()
	if l := x.search(lookups, through); l != nil {
		return l.index
	}
	return -1
}

// lookup is a read of a table that has changed.
type lookup struct {
	statement.PastRead
	index int
	// ancestors are the tables whose updates and deletions can cascade to the table without row
	// events.
	ancestors []statement.Object
	values    []valueSet // for each condition
}

// search returns a lookup whose rows may have changed up to a log position, or nil.
func (x *Index) search(lookups []*lookup, through uint64) *lookup {
	if len(lookups) == 0 {
		return nil
	}
	after := through
	for _, l := range lookups {
		if !x.prepare(l) {
			return l
		}
		after = min(after, l.After)
	}
	s := search{lookups: lookups, found: lookups[0]}
	s.decoder = rowevent.NewDecoder(&s)
	defer s.decoder.Close()
	s.decoder.Filter = func(t *rowevent.Table) bool {
		return slices.ContainsFunc(lookups, func(l *lookup) bool { return l.dependsOn(statement.ObjectOf(t.Schema, t.Name)) })
	}
	if x.log(after, through, s.transaction) != nil {
		return s.found
	}
	return nil
}

// prepare reports whether row events show all changes of a lookup's rows.
func (x *Index) prepare(l *lookup) bool {
	if len(l.Where) == 0 {
		return false
	}
	for _, c := range l.Where {
		l.values = append(l.values, newValueSet(c.Values))
	}
	x.mu.Lock()
	defer x.mu.Unlock()
	names, seen := []statement.Name{l.Name}, map[statement.Object]bool{}
	for pending := slices.Clone(x.parents[l.Object]); len(pending) > 0; pending = pending[1:] {
		if t := pending[0]; !seen[t] {
			seen[t] = true
			l.ancestors, names = append(l.ancestors, t), append(names, t.Name)
			pending = append(pending, x.parents[t]...)
		}
	}
	return x.knowsTablesAfter(l.After) && !x.redefinedAfter(names, l.After)
}

func (l *lookup) dependsOn(t statement.Object) bool {
	return l.Includes(t) || slices.Contains(l.ancestors, t)
}

// isChangedBy reports whether a row change of a table may affect the rows.
func (l *lookup) isChangedBy(t statement.Object, c *rowevent.RawChange) bool {
	if c.Before != nil && slices.Contains(l.ancestors, t) {
		return true
	}
	return l.Includes(t) && (l.mayMatch(c.Table, c.Before, nil) || l.mayMatch(c.Table, c.After, c.Before))
}

// mayMatch reports whether a row may satisfy all conditions. A column that the image omits has its
// value in the earlier image, if there is one.
func (l *lookup) mayMatch(t *rowevent.Table, image, earlier rowevent.Image) bool {
	if image == nil {
		return false
	}
	for i, condition := range l.Where {
		at := slices.IndexFunc(t.Columns, func(c rowevent.Column) bool {
			return len(c.Name) == len(condition.Column) && strings.EqualFold(c.Name, condition.Column)
		})
		if at < 0 || !t.Named {
			continue
		}
		cell := image[at]
		if cell.State == rowevent.Absent && earlier != nil {
			cell = earlier[at]
		}
		if !l.values[i].mayContain(&t.Columns[at], cell) {
			return false
		}
	}
	return true
}

// search reads transactions until one of them may have changed the rows of a lookup.
type search struct {
	lookups []*lookup
	found   *lookup // valid if the search has ended with an error
	decoder *rowevent.Decoder

	position           uint64
	bytes, comparisons int
	buffer             [16 << 10]byte
}

var errMayHaveChanged = errors.New("the rows may have changed")

func (s *search) transaction(position uint64, events io.Reader) error {
	s.position = position
	s.decoder.Begin()
	_, err := io.CopyBuffer(s, events, s.buffer[:])
	return err
}

// Write takes the next part of a transaction.
func (s *search) Write(b []byte) (int, error) {
	if s.bytes += len(b); s.bytes > maxSearchedBytes {
		return 0, errMayHaveChanged
	}
	return len(b), s.decoder.Write(b)
}

// Row implements rowevent.Handler.
func (s *search) Row(c *rowevent.RawChange) error {
	t := statement.ObjectOf(c.Table.Schema, c.Table.Name)
	s.comparisons += len(s.lookups)
	for _, l := range s.lookups {
		if s.comparisons > maxComparisons || (s.position > l.After && l.isChangedBy(t, c)) {
			s.found = l
			return errMayHaveChanged
		}
	}
	return nil
}

// Statement implements rowevent.Handler. The index has already judged DDL and XA COMMIT.
func (*search) Statement(_, _ string) error { return nil }

func (*search) Begin(time.Time) bool    { return true }
func (*search) Annotation(string) error { return nil }
func (*search) WantsRows() bool         { return true }
