// Package builtin lists MySQL's built-in functions, and says what each one reads and does. It
// covers all servers from MySQL 8.4 on. Features decide by these traits which calls they accept,
// and keep no lists of their own.
//
// The package knows only names. The caller must make sure that a name has no schema, because
// db.abs() is a stored function. Some names also refer to a stored function if they are quoted, or
// if a space precedes the parenthesis, as in `count`(a) and COUNT (a).
package builtin

import (
	"iter"
	"math"
	"strings"
)

// Traits is a set of properties of a function. A function without any of the traits in Impure
// computes its result from its arguments alone.
type Traits uint32

// The inputs of a function other than its arguments, and its effects.
const (
	// Unknown is the only trait of a name that is not built in. It may be a stored or a loadable
	// function, which can do anything.
	Unknown Traits = 1 << iota
	// ReadsSettings is for system variables of the session, such as time_zone or lc_time_names. The
	// character sets, and the limits on the size of a result, do not count.
	ReadsSettings
	// ReadsClock is for the time at which the statement began, which SET timestamp determines.
	// UNIX_TIMESTAMP() reads it only if it has no argument.
	ReadsClock
	// ReadsLiveClock is for the time of the call itself.
	ReadsLiveClock
	// Random is for a result that is different in each call.
	Random
	// ReadsSchema is for the name of the default schema.
	ReadsSchema
	// ReadsSession is for the session's account and roles, and the results of earlier statements.
	ReadsSession
	// ReadsVariables is for user variables that are named inside a string, as XPath allows.
	ReadsVariables
	// ReadsRelease is for a result that is specific to the server's release.
	ReadsRelease
	// ReadsServer is for the state of one server, including the IDs that it gives to sessions.
	ReadsServer
	// ReadsStatistics is for the statistics of an index, or the stored size of a value, which can
	// differ between servers.
	ReadsStatistics
	// ReadsFiles is for the files of the server's machine.
	ReadsFiles
	// ChangesSession is for a function that can leave a value in the session.
	ChangesSession
	// Locks is for a function that acquires or releases named locks.
	Locks
	// Waits is for a function that waits for other sessions or for replication.
	Waits
	// Delays is for a function whose purpose is to take time.
	Delays

	// Aggregate marks a function of a group of rows.
	Aggregate
	// Window marks a function that requires an OVER clause.
	Window
	// Ordered marks a function whose result can depend on the order in which the server reads rows.
	Ordered
	// Cheap marks a function that is fast, and whose result is not much longer than its arguments.
	// Nested calls of other functions, such as HEX(), can build a huge value.
	Cheap
	// Bare marks a reserved word that calls the function even without parentheses.
	Bare
	// Unguarded marks a function with ReadsSession or ReadsServer that MySQL allows to fill a new
	// column, although a replica then computes another value.
	Unguarded
	// Component marks a function that has moved to the component classic_hashing in MySQL 9.6.
	// Every node installs that component.
	Component
	// Keyword marks a word that is not a function, but that a parenthesis can follow, such as IN or
	// the name of a type.
	Keyword
)

const (
	// Impure has all inputs other than the arguments, and all effects.
	Impure = Aggregate - 1
	// Local has the inputs that can differ on another server although the session, the time of the
	// statement and all replicated data are the same. Random values and statistics do not count.
	Local = ReadsLiveClock | ReadsRelease | ReadsServer | ReadsFiles
)

// Has reports whether t has any of the given traits.
func (t Traits) Has(traits Traits) bool { return t&traits != 0 }

// PureExcept reports whether the function has no inputs or effects other than the given ones. It is
// false for an unknown function.
func (t Traits) PureExcept(allowed Traits) bool { return !t.Has(Impure&^allowed | Unknown) }

// Two arguments of Lookup for a caller that does not know the server's version.
const (
	// Oldest finds only the functions that every supported server has. Use it to accept calls. It
	// equals the version in the zero value of sqltext.Mode.
	Oldest = 0
	// Newest finds all functions. Use it to refuse calls.
	Newest = math.MaxInt32
)

// Lookup returns the traits of a function, whose name can be in any case. The version is that of
// the server, such as 90704 for 9.7.4. The result is Unknown if that server lacks the function.
func Lookup(name string, version int) Traits {
	var lower [maxName]byte
	if len(name) > len(lower) {
		return Unknown
	}
	for i := range len(name) {
		lower[i] = name[i]
		if 'A' <= name[i] && name[i] <= 'Z' {
			lower[i] += 'a' - 'A'
		}
	}
	if g := byName[string(lower[:len(name)])]; g != nil && g.since <= version {
		return g.traits
	}
	return Unknown
}

// All returns the lowercase names of all functions and keywords of any version, with their traits.
func All() iter.Seq2[string, Traits] {
	return func(yield func(string, Traits) bool) {
		for name, g := range byName {
			if !yield(name, g.traits) {
				return
			}
		}
	}
}

// maxName is at least the length of the longest name in the table.
const maxName = 32

var byName = index()

func index() map[string]*group {
	groups := map[string]*group{}
	for i := range table {
		for name := range strings.FieldsSeq(table[i].names) {
			if groups[name] != nil || len(name) > maxName {
				panic("builtin: the name " + name + " is listed twice, or is too long")
			}
			groups[name] = &table[i]
		}
	}
	return groups
}
