package archive

import (
	"cmp"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/phxsql/phxsql/paxos"
)

// Span is the range of the log that one object holds.
type Span struct {
	First, Last paxos.Instance
	// Newest is an upper bound on the commit times of all transactions through Last. It is zero if
	// nothing has been committed yet.
	Newest time.Time
	// Size is the size of the object in bytes.
	Size int64
	// Label, if set, is FINGERPRINT-RANDOM. It identifies the object's public keys, and distinguishes it
	// from other objects with the same range. Earlier releases ignore objects with a label.
	Label string
}

// labelPattern matches a Span.Label.
var labelPattern = regexp.MustCompile(`^[0-9a-f]{16}-[0-9A-Z]{8}$`)

func spanOf(entries []paxos.Entry, newest time.Time) Span {
	return Span{First: entries[0].Instance, Last: entries[len(entries)-1].Instance, Newest: newest}
}

// stampLayout is the format of times in object names: UTC with microseconds. It sorts
// chronologically.
const stampLayout = "20060102T150405.000000Z"

func stamp(t time.Time) string { return t.UTC().Format(stampLayout) }

// name returns the object's name, LAST-FIRST-TIME[-LABEL], where FIRST and LAST are the object's range of
// log positions. The name begins with LAST, so that a sorted listing can skip all objects that end
// before a given position.
func (s Span) name() string {
	name := fmt.Sprintf("%020d-%020d-%s", s.Last, s.First, stamp(s.Newest))
	if s.Label != "" {
		name += "-" + s.Label
	}
	return name
}

// listStartKey returns the name after which to start a listing, so that the listing includes every
// span that holds instance i or a later instance.
func listStartKey(i paxos.Instance) string { return fmt.Sprintf("%020d", i) }

func parseSpan(o Object) (Span, bool) {
	f := strings.SplitN(o.Name, "-", 4)
	if len(f) < 3 {
		return Span{}, false
	}
	last, err1 := parseInstance(f[0])
	first, err2 := parseInstance(f[1])
	newest, err3 := time.Parse(stampLayout, f[2])
	s := Span{First: first, Last: last, Newest: newest, Size: o.Size}
	if len(f) == 4 && labelPattern.MatchString(f[3]) {
		s.Label = f[3]
	}
	return s, err1 == nil && err2 == nil && err3 == nil && first > 0 && first <= last && s.name() == o.Name
}

func parseInstance(s string) (paxos.Instance, error) {
	n, err := strconv.ParseUint(s, 10, 63)
	return paxos.Instance(n), err
}

// GapError means that a range of the log is missing from an archive.
type GapError struct {
	First, Last paxos.Instance // the missing instances
}

func (e *GapError) Error() string {
	return fmt.Sprintf("the archive lacks positions %d to %d of the log", e.First, e.Last)
}

// ErrorHint returns advice for the operator on what to do next.
func (e *GapError) ErrorHint() string { return listHint }

// Chain selects which log objects to read, given a list of objects (spans) whose ranges may
// overlap. It returns the fewest objects that cover the log without a gap, in order, starting at
// the given log position. If a gap prevents it from reaching the later objects, Chain also returns
// that gap.
func Chain(spans []Span, next paxos.Instance) ([]Span, *GapError) {
	spans = slices.SortedFunc(slices.Values(spans), func(x, y Span) int { return cmp.Compare(x.First, y.First) })
	var list []Span
	for {
		var best Span
		for len(spans) > 0 && spans[0].First <= next {
			if spans[0].Last >= best.Last { // if two spans end at the same instance, prefer the shorter span
				best = spans[0]
			}
			spans = spans[1:]
		}
		if best.Last < next {
			if len(spans) > 0 {
				return list, &GapError{next, spans[0].First - 1}
			}
			return list, nil
		}
		list = append(list, best)
		next = best.Last + 1
	}
}
