// Package limit matches statements against an operator's rules, and holds the counters and queues of
// those rules on one node. It does not touch sessions; package proxy enforces the results.
package limit

import (
	"regexp"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/phxsql/phxsql/internal/proxy/statement"
	"github.com/phxsql/phxsql/internal/sql/fingerprint"
	"github.com/phxsql/phxsql/internal/sql/sqltext"
)

// Rule limits the statements that meet all of its conditions. An empty condition matches
// everything, and a limit of zero is no limit.
type Rule struct {
	Name string

	Statement      fingerprint.Pattern
	User, Database string
	Kind           Kind

	Refuse      bool
	Concurrency int
	Rate        float64       // statements per second
	Wait        time.Duration // how long a statement above Concurrency or Rate may wait
	// Timeout limits the duration of a statement. IdleTransaction limits how long a transaction
	// that holds locks may be idle.
	Timeout, IdleTransaction time.Duration
	// CountOnly is set if the rule is not enforced, and only counts the statements that it would
	// affect.
	CountOnly bool
}

// Kind is a class of statements. The zero value stands for all statements.
type Kind string

// A write is a statement that a read-only server may refuse. Any other statement is a read, except for
// control statements, which are neither; see IsControl.
const (
	Read  Kind = "read"
	Write Kind = "write"
)

// Throttles reports whether statements need a permit; see Active.Acquire.
func (r *Rule) Throttles() bool { return r.Concurrency > 0 || r.Rate > 0 }

// Active is a rule in effect on this node.
type Active struct {
	Rule
	// These counters start at zero whenever the rule is changed; see api.RuleCounts.
	Matched, Delayed, Refused, Ended atomic.Uint64

	matcher  fingerprint.Matcher
	forecast forecast // used only if CountOnly is set
	gate     *gate    // shared with earlier versions of the rule, whose statements may still be running
}

// Set is an immutable list of rules, sorted by name. A nil Set has no rules.
type Set struct {
	rules []*Active
}

// Current holds the rules in effect. Its zero value has no rules.
type Current struct {
	set atomic.Pointer[Set]
}

// Load returns the rules, or nil if there are none.
func (c *Current) Load() *Set { return c.set.Load() }

// Replace puts new rules into effect. Changing a limit can wake a waiting statement, which then
// checks the rules again and must see the new ones. Replace therefore makes the new rules visible
// to Load before it changes the existing limits. Replace must not be called concurrently.
func (c *Current) Replace(rules []Rule) {
	before := c.set.Load()
	next := before.with(rules)
	for _, a := range next.All() {
		if before.Find(a.Name) == nil {
			a.gate.setLimit(a.Rule)
		}
	}
	c.set.Store(next)
	for _, a := range before.All() {
		var r Rule
		if successor := next.Find(a.Name); successor != nil {
			r = successor.Rule
		}
		a.gate.setLimit(r)
	}
}

// with returns a new version of s that holds the given rules, or nil if there are no rules.
// Unchanged rules keep their counters.
func (s *Set) with(rules []Rule) *Set {
	next := &Set{}
	for _, r := range rules {
		a := s.Find(r.Name)
		switch {
		case a == nil:
			a = &Active{Rule: r, matcher: r.Statement.Matcher(), gate: &gate{}}
		case a.Rule != r:
			a = &Active{Rule: r, matcher: r.Statement.Matcher(), gate: a.gate}
		}
		next.rules = append(next.rules, a)
	}
	slices.SortFunc(next.rules, func(a, b *Active) int { return strings.Compare(a.Name, b.Name) })
	switch {
	case len(next.rules) == 0:
		return nil
	case slices.Equal(next.rules, s.All()):
		return s
	}
	return next
}

// All returns the rules. The caller must not change the slice.
func (s *Set) All() []*Active {
	if s == nil {
		return nil
	}
	return s.rules
}

// HasTimeLimits reports whether any rule has a Timeout or an IdleTransaction limit.
func (s *Set) HasTimeLimits() bool {
	return slices.ContainsFunc(s.All(), func(a *Active) bool { return a.Timeout > 0 || a.IdleTransaction > 0 })
}

// Find returns the rule with the given name, or nil.
func (s *Set) Find(name string) *Active {
	if i, found := slices.BinarySearchFunc(s.All(), name, func(a *Active, name string) int { return strings.Compare(a.Name, name) }); found {
		return s.rules[i]
	}
	return nil
}

// Command is a client's command that executes statements.
type Command struct {
	User      string
	Databases []string // the default database, and those that the command selects
	Text      string   // empty if it is not known
	Mode      sqltext.Mode
	Programs  statement.ProgramEffects
}

// MatchesSession reports whether the rule's conditions on the user and the database hold.
func (r *Rule) MatchesSession(user string, databases ...string) bool {
	return (r.User == "" || r.User == user) && (r.Database == "" || slices.Contains(databases, r.Database))
}

// Match returns the rules that apply to any statement of a command, sorted by name.
func (s *Set) Match(c Command) (matched []*Active) {
	var memory [16]*Active
	candidates, needsText := memory[:0], false
	for _, a := range s.All() {
		if a.MatchesSession(c.User, c.Databases...) && (a.Refuse || a.Throttles() || a.Timeout > 0) {
			candidates, needsText = append(candidates, a), needsText || a.Statement != "" || a.Kind != ""
		}
	}
	if len(candidates) == 0 {
		return nil
	}
	add := func(f fingerprint.Statement) {
		if AsksAboutLast(string(f.General)) {
			return
		}
		control := IsControl(string(f.General))
		var kind Kind
		for _, a := range candidates {
			if (a.Statement == "" && control) || (a.Statement != "" && !a.matcher.Matches(f)) || slices.Contains(matched, a) {
				continue
			}
			if a.Kind != "" && kind == "" {
				kind = KindOf(string(f.General), c.Programs)
			}
			if a.Kind == "" || a.Kind == kind {
				matched = append(matched, a)
			}
		}
	}
	switch head := sqltext.NewLexer(c.Text, c.Mode); {
	case c.Text == "", !needsText && head.Next().Is("select", "insert", "update", "delete") && !head.Next().Is(questionStarts...):
		add(fingerprint.Statement{})
	default:
		for f := range fingerprint.Each(c.Text, c.Mode) {
			add(f)
		}
	}
	slices.SortFunc(matched, func(a, b *Active) int { return strings.Compare(a.Name, b.Name) })
	return matched
}

// KindOf returns the kind of a statement, given as its fingerprint. A statement whose text is not known counts
// as a write, and a control statement has no kind.
func KindOf(text string, programs statement.ProgramEffects) Kind {
	switch first, _, _ := strings.Cut(text, " "); {
	case IsControl(text):
		return ""
	case slices.Contains([]string{"", "insert", "replace", "update", "delete"}, first), statement.MayChangeData(text, sqltext.Mode{}, programs):
		return Write
	}
	return Read
}

// Releases reports whether a statement, given as its fingerprint, ends a transaction, releases
// locks, or ends another statement. Examples are COMMIT, UNLOCK TABLES and KILL. No rule may delay
// or refuse these statements.
func Releases(text string) bool {
	first, _, _ := strings.Cut(text, " ")
	return slices.Contains([]string{"commit", "rollback", "release", "xa", "unlock", "kill"}, first)
}

// lastValue matches an expression for a value that the session's last statement has left, with an optional alias.
const lastValue = `((last_insert_id|row_count|found_rows) \( \)|@@ (session \. )?(identity|last_insert_id|warning_count|error_count))( as)?( [^ ]+)?`

var (
	question = regexp.MustCompile(`^(show (count \( \* \) )?(warnings|errors)|select ` + lastValue + `( , ` + lastValue + `)*)( limit \?( , \?)?)?$`)
	// questionStarts has the tokens that can follow SELECT in a question.
	questionStarts = []string{"last_insert_id", "row_count", "found_rows", "@@"}
)

// AsksAboutLast reports whether a statement, given as its fingerprint, only asks for the warnings, the generated ID or
// a row count of the previous statement. No rule may delay or refuse it: a driver would report that as a failure of
// the previous statement, and the application would repeat a write that is stored.
func AsksAboutLast(text string) bool {
	first, rest, _ := strings.Cut(text, " ")
	second, _, _ := strings.Cut(rest, " ")
	return (first == "show" || slices.Contains(questionStarts, second)) && question.MatchString(text)
}

// transactionSetting matches the query for a setting of the transaction. Connector/J sends one before each write, and
// before it starts the statement's timer, so a wait there would escape the application's timeout.
var transactionSetting = regexp.MustCompile(`^select @@ (session \. )?(transaction_read_only|transaction_isolation|autocommit)$`)

// IsControl reports whether a fingerprint belongs to a control statement, such as BEGIN, USE or
// SHOW. Drivers send these statements automatically, and administrators need them. A rule therefore
// applies to a control statement only if the rule has a statement pattern, and that pattern
// matches.
func IsControl(text string) bool {
	switch first, _, _ := strings.Cut(text, " "); first {
	case "begin", "start", "savepoint", "use", "show", "prepare", "deallocate":
		return true
	case "set":
		return !strings.Contains(text, " select ")
	case "select":
		return transactionSetting.MatchString(text) || AsksAboutLast(text)
	}
	return Releases(text)
}
