// Package tpcc is a workload derived from the TPC-C specification, revision 5.11: its nine tables,
// initial population, five transactions and consistency conditions. Comments cite its clauses.
//
// Its results are not comparable with published TPC-C results. Terminals have no keying or think
// times, choose a warehouse for each transaction, and run deliveries in the foreground.
//
// All functions expect a pool whose default database holds the tables, and which interpolates
// parameters on the client.
package tpcc

import (
	"math/rand/v2"
	"strings"
)

// Scale is the size of a database.
type Scale struct {
	Warehouses int
	// Items must be at least 15. Customers is the number of customers per district, and must be at
	// least 3.
	Items, Customers int
}

// Standard returns the scale of clause 4.2.2. A warehouse takes about 85 MiB.
func Standard(warehouses int) Scale {
	return Scale{Warehouses: warehouses, Items: 100_000, Customers: 3000}
}

// districts is the number of districts in each warehouse.
const districts = 10

// delivered is the number of orders in each district that are delivered initially.
func (s Scale) delivered() int { return s.Customers * 7 / 10 }

// lastNames is the number of different last names in a district.
func (s Scale) lastNames() int { return s.Customers / 3 }

// random generates random values as clauses 2.1.6 and 4.3.2 of the TPC-C specification define them.
type random struct{ *rand.Rand }

func newRandom(seed uint64, stream int) random {
	return random{rand.New(rand.NewPCG(seed, uint64(stream)))}
}

// between returns a uniformly distributed number; both limits are inclusive.
func (r random) between(low, high int) int { return low + r.IntN(high-low+1) }

func (r random) percent(p int) bool { return r.IntN(100) < p }

// These are the values of the constant C in NURand, TPC-C's non-uniform random function. For last
// names, clause 2.1.6.1 requires one value for loading the data and another for running the
// transactions.
const (
	loadNameShift = 157
	runNameShift  = 223
	customerShift = 259
	itemShift     = 7911
)

// skewed implements NURand, the specification's non-uniform random function.
func (r random) skewed(mask, shift, low, high int) int {
	return ((r.between(0, mask)|r.between(low, high))+shift)%(high-low+1) + low
}

func (r random) from(alphabet string, length int) string {
	b := make([]byte, length)
	for i := range b {
		b[i] = alphabet[r.IntN(len(alphabet))]
	}
	return string(b)
}

func (r random) text(shortest, longest int) string {
	return r.from("abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789", r.between(shortest, longest))
}

func (r random) digits(length int) string { return r.from("0123456789", length) }

// decimal returns a random number between low/scale and high/scale.
func (r random) decimal(low, high int, scale float64) float64 {
	return float64(r.between(low, high)) / scale
}

var syllables = [...]string{"BAR", "OUGHT", "ABLE", "PRI", "PRES", "ESE", "ANTI", "CALLY", "ATION", "EING"}

func lastName(n int) string { return syllables[n/100] + syllables[n/10%10] + syllables[n%10] }

// placeholders returns a parenthesized list of n parameters.
func placeholders(n int) string { return "(?" + strings.Repeat(",?", n-1) + ")" }

// insert returns a statement that inserts rows, and its parameters.
func insert(table string, rows [][]any) (string, []any) {
	row := placeholders(len(rows[0]))
	args := make([]any, 0, len(rows)*len(rows[0]))
	for _, values := range rows {
		args = append(args, values...)
	}
	return "INSERT INTO " + table + " VALUES " + row + strings.Repeat(","+row, len(rows)-1), args
}
