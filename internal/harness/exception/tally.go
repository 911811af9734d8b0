// Package exception declares the deviations that the checkers accept, counts them, and limits how
// often they may occur. Without a limit, a checker would pass a cluster that always takes the
// exception, such as one that closes every session at a failover.
//
// product.go lists the shortcomings of the product, and external.go those of MySQL and of the tests.
package exception

import (
	"errors"
	"fmt"
	"math"
	"slices"
	"strings"
	"sync"
	"testing"
)

// Unit is what a checker examines. An exception counts at most once for each.
type Unit string

// The units of all checkers.
const (
	Session             Unit = "sessions"
	SessionAtSwitchover Unit = "sessions at a switchover"
	SessionAtKill       Unit = "sessions at a kill"
	ConnectedAtKill     Unit = "sessions that stay connected at a kill"
	SplitQuery          Unit = "queries on followers"
	Sequence            Unit = "sequences"
	Comparison          Unit = "comparisons"
	Migration           Unit = "migrations"
	SourceStatement     Unit = "statements"
	Definition          Unit = "table definitions"
	ResultSet           Unit = "result sets"
	Schedule            Unit = "schedules"
)

// Kind is a declared exception.
type Kind struct {
	name    string
	percent float64 // the limit, as a share of the units
	unit    Unit
	product bool
}

// unmeasured is the percentage of an exception whose usual share is not known. It detects only that the
// exception has become the rule. Replace it with the share of a large run.
const unmeasured = 90

// kinds holds all exceptions.
var kinds []*Kind

func declare(k Kind) *Kind {
	kinds = append(kinds, &k)
	return &k
}

func (k *Kind) String() string { return k.name }

// Limit returns how often the exception may occur in n units. It adds a margin for chance to the
// declared share: four standard deviations of the binomial distribution, and three occurrences for
// rare exceptions. Small samples therefore detect only gross changes. A share of zero has no margin.
func (k *Kind) Limit(n int) int {
	if k.percent == 0 {
		return 0
	}
	share := k.percent / 100
	mean := share * float64(n)
	return min(n, int(mean+4*math.Sqrt(mean*(1-share)))+3)
}

// Set holds the exceptions of one unit. The zero value is empty.
type Set []*Kind

// Add adds an exception, unless the set has it.
func (s *Set) Add(k *Kind) {
	if !slices.Contains(*s, k) {
		*s = append(*s, k)
	}
}

// AddIf adds an exception if it has occurred.
func (s *Set) AddIf(occurred bool, k *Kind) {
	if occurred {
		s.Add(k)
	}
}

// Tally counts units and their exceptions. The zero value is empty. It is safe for concurrent use.
type Tally struct {
	mu     sync.Mutex
	units  map[Unit]int
	counts map[*Kind]int
}

// Count counts one unit with its exceptions. It panics if one of them is declared for another unit.
func (t *Tally) Count(unit Unit, occurred ...*Kind) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.units == nil {
		t.units, t.counts = map[Unit]int{}, map[*Kind]int{}
	}
	t.units[unit]++
	for _, k := range occurred {
		if k.unit != unit {
			panic(fmt.Sprintf("exception %s is declared for %s, not for %s", k, k.unit, unit))
		}
		t.counts[k]++
	}
}

// Err names the exceptions that exceed their limits. It is nil if there are none.
func (t *Tally) Err() error {
	t.mu.Lock()
	defer t.mu.Unlock()
	var errs []error
	for _, k := range kinds {
		if n := t.units[k.unit]; t.counts[k] > k.Limit(n) {
			errs = append(errs, fmt.Errorf("exception %s occurs in %d of %d %s; the limit is %d", k, t.counts[k], n, k.unit, k.Limit(n)))
		}
	}
	return errors.Join(errs...)
}

// String lists the exceptions of the counted units, including those that have not occurred.
func (t *Tally) String() string {
	t.mu.Lock()
	defer t.mu.Unlock()
	return "exceptions for the product:" + t.rows(true) + "\nexceptions for MySQL and the test:" + t.rows(false)
}

func (t *Tally) rows(product bool) string {
	var b strings.Builder
	for _, k := range kinds {
		if n := t.units[k.unit]; n > 0 && k.product == product {
			fmt.Fprintf(&b, "\n  %-30s %6d, limit %6d, of %d %s", k, t.counts[k], k.Limit(n), n, k.unit)
		}
	}
	if b.Len() == 0 {
		return " none"
	}
	return b.String()
}

// Report logs the counts, and fails the test if one exceeds its limit.
func (t *Tally) Report(test testing.TB) {
	test.Helper()
	test.Log(t)
	if err := t.Err(); err != nil {
		test.Error(err)
	}
}
