package api

import (
	"cmp"
	"fmt"
	"regexp"
	"strings"
	"time"
	"unicode"
	"unicode/utf8"

	"github.com/phxsql/phxsql/internal/platform/telemetry"
)

// Rule limits the statements that meet all of its conditions. An omitted condition matches everything.
type Rule struct {
	Name string `json:"name"`

	// Statement is the text of the matching statements. In a request, the text may contain
	// literals, which are not stored. If the text ends with three dots, the rule matches every
	// statement that begins with the text before the dots. A very long statement is stored as its
	// two ends and a hash.
	Statement string `json:"statement,omitempty"`
	// Digest is MySQL's digest of Statement. A request may give a digest, or a prefix of one,
	// instead of Statement. The text is then taken from a statement that 'phxsql top' shows.
	Digest string `json:"digest,omitempty"`
	// User is the user name of the session's account, and Database is the session's default database.
	User     string `json:"user,omitempty"`
	Database string `json:"database,omitempty"`
	// Kind is "read" or "write". A write is a statement that a read-only server may refuse.
	Kind string `json:"kind,omitempty"`

	// Refuse is true if the statements are refused.
	Refuse bool `json:"refuse,omitempty"`
	// Concurrency limits the number of matching statements that run at the same time. Rate limits
	// the number of matching statements that start per second.
	Concurrency int     `json:"concurrency,omitempty"`
	Rate        float64 `json:"rate,omitempty"`
	// Wait is how long a statement that exceeds Concurrency or Rate waits before it is refused. The
	// default is one second.
	Wait *Seconds `json:"wait_seconds,omitempty"`
	// Timeout is the execution time after which a statement is interrupted.
	Timeout Seconds `json:"timeout_seconds,omitempty"`
	// IdleTransaction is the time after which a session is closed if it is idle in a transaction that holds
	// locks.
	IdleTransaction Seconds `json:"idle_transaction_seconds,omitempty"`
	// CountOnly is true if the rule is not enforced, and only counts the statements that it would
	// affect.
	CountOnly bool `json:"count_only,omitempty"`
}

// Conditions describes what the rule matches.
func (r *Rule) Conditions() string {
	var parts []string
	if r.Kind != "" {
		parts = append(parts, r.Kind+"s")
	}
	for _, c := range [][2]string{{"user ", r.User}, {"database ", r.Database}, {"", r.Statement}} {
		if c[1] != "" {
			parts = append(parts, c[0]+c[1])
		}
	}
	return cmp.Or(strings.Join(parts, ", "), "everything")
}

// Limits describes what the rule does.
func (r *Rule) Limits() string {
	var parts []string
	add := func(applies bool, format string, values ...any) {
		if applies {
			parts = append(parts, fmt.Sprintf(format, values...))
		}
	}
	add(r.Refuse, "refuse")
	add(r.Concurrency > 0, "concurrency %d", r.Concurrency)
	add(r.Rate > 0, "rate %g/s", r.Rate)
	if r.Wait != nil {
		add(true, "wait %v", time.Duration(*r.Wait))
	}
	add(r.Timeout > 0, "timeout %v", time.Duration(r.Timeout))
	add(r.IdleTransaction > 0, "idle transaction %v", time.Duration(r.IdleTransaction))
	return strings.Join(parts, ", ")
}

// The limits of rules.
const (
	MaxRules        = 64
	DefaultRuleWait = time.Second
	maxRuleWait     = 10 * time.Second
	minRuleTime     = 100 * time.Millisecond
	maxRuleTime     = 7 * 24 * time.Hour
	minRuleRate     = 0.001
	maxRuleCount    = 1_000_000
	maxRuleText     = 32 << 10
	maxRuleSubject  = 256
	maxUserName     = 32
	maxDatabaseName = 64
)

var (
	ruleName = regexp.MustCompile(`^[A-Za-z0-9_][A-Za-z0-9_.-]{0,47}$`)
	// accountHost detects a user name that was mistakenly given with a host, such as app@% or
	// app@localhost. It does not match every "@", because a valid user name can be an email
	// address.
	accountHost = regexp.MustCompile(`@(['"\x60].*|.*%.*|localhost|[0-9.]+)$`)
	quoted      = regexp.MustCompile(`^['"\x60].*['"\x60]$`)
)

func checkRuleName(name string) error {
	if !ruleName.MatchString(name) {
		return BadRequest("bad_rule", fmt.Sprintf("%.60q is not a rule name", name), "use up to 48 letters, digits, dots, hyphens and underscores")
	}
	return nil
}

// fault returns what is wrong with the rule's conditions or limits, or "".
func (r *Rule) fault() string {
	isName := func(s string) bool {
		return len(s) <= maxRuleSubject && utf8.ValidString(s) && !strings.ContainsFunc(s, unicode.IsControl)
	}
	isTime := func(s Seconds) bool { return s == 0 || (s >= Seconds(minRuleTime) && s <= Seconds(maxRuleTime)) }
	byStatement, throttles := r.Statement != "" || r.Digest != "", r.Concurrency != 0 || r.Rate != 0
	switch {
	case len(r.Statement) > maxRuleText:
		return fmt.Sprintf("the statement has more than %d bytes", maxRuleText)
	case !isName(r.User) || !isName(r.Database) || !isName(r.Digest):
		return "the user, the database or the digest is too long, or has control characters"
	case accountHost.MatchString(r.User), quoted.MatchString(r.User):
		return "the user must be a name without quotes and without a host"
	case quoted.MatchString(r.Database):
		return "the database must be a name without quotes"
	case utf8.RuneCountInString(r.User) > maxUserName, utf8.RuneCountInString(r.Database) > maxDatabaseName:
		return fmt.Sprintf("no user name has more than %d characters, and no database name more than %d", maxUserName, maxDatabaseName)
	case r.Kind != "" && r.Kind != "read" && r.Kind != "write":
		return `the kind must be "read" or "write"`
	case !r.Refuse && !throttles && r.Timeout == 0 && r.IdleTransaction == 0:
		return "the rule does nothing: give it a concurrency, a rate, a timeout or an idle time, or let it refuse"
	case r.Refuse && (throttles || r.Timeout != 0):
		return "a rule that refuses statements cannot also have a concurrency, a rate or a timeout"
	case r.Refuse && !byStatement && r.User == "" && r.Database == "" && r.Kind == "":
		return "the rule would refuse every statement: give it a statement, a digest, a kind, a user or a database"
	case r.IdleTransaction != 0 && (byStatement || r.Kind != ""):
		return "a rule for idle transactions can match a user and a database, but not a statement or a kind"
	case r.Concurrency < 0 || r.Concurrency > maxRuleCount:
		return fmt.Sprintf("the concurrency must be between 1 and %d", maxRuleCount)
	case r.Rate != 0 && !(r.Rate >= minRuleRate && r.Rate <= maxRuleCount):
		return fmt.Sprintf("the rate must be between %g and %d per second", minRuleRate, maxRuleCount)
	case r.Wait != nil && !throttles:
		return "only a rule with a concurrency or a rate lets statements wait"
	case r.Wait != nil && (*r.Wait < 0 || *r.Wait > Seconds(maxRuleWait)):
		return fmt.Sprintf("the wait must be between 0 and %v", maxRuleWait)
	case !isTime(r.Timeout) || !isTime(r.IdleTransaction):
		return fmt.Sprintf("a timeout or an idle time must be between %v and 7 days", minRuleTime)
	}
	return ""
}

// RuleRequest adds a rule.
type RuleRequest struct {
	Rule
	// Replace allows the rule to replace one with the same name.
	Replace bool `json:"replace,omitempty"`
	// By is the caller's self-reported identity.
	By string `json:"by,omitempty"`
}

func (r *RuleRequest) check() error {
	if err := checkRuleName(r.Name); err != nil {
		return err
	}
	if fault := r.fault(); fault != "" {
		return BadRequest("bad_rule", fault, "see 'phxsql rule add --help'")
	}
	return checkBy(r.By)
}

func (r *RuleRequest) logAttrs() []any {
	return []any{telemetry.KeyName, r.Name, telemetry.KeyUser, r.By}
}

// RuleTarget names a rule.
type RuleTarget struct {
	Name string `json:"name"`
	// By is the caller's self-reported identity.
	By string `json:"by,omitempty"`
}

func (r *RuleTarget) check() error {
	if err := checkRuleName(r.Name); err != nil {
		return err
	}
	return checkBy(r.By)
}

func (r *RuleTarget) logAttrs() []any {
	return []any{telemetry.KeyName, r.Name, telemetry.KeyUser, r.By}
}

// RuleModeRequest sets Rule.CountOnly.
type RuleModeRequest struct {
	RuleTarget
	CountOnly *bool `json:"count_only"`
}

func (r *RuleModeRequest) check() error {
	if r.CountOnly == nil {
		return BadRequest("bad_rule", "count_only is missing", "")
	}
	return r.RuleTarget.check()
}

// RuleCounts holds a rule's counters, summed over the running members. A member resets its counters
// when it starts, and when the rule changes. If Rule.CountOnly is set, the counters show what the
// rule would have done.
type RuleCounts struct {
	Matched uint64 `json:"matched"`
	// Delayed counts the statements that waited because of the concurrency or rate limit, and then
	// ran.
	Delayed uint64 `json:"delayed"`
	Refused uint64 `json:"refused"`
	// Ended counts the interrupted statements and the closed idle sessions.
	Ended uint64 `json:"ended"`
	// Running and Waiting are the current numbers of statements under a concurrency limit.
	Running int `json:"running"`
	Waiting int `json:"waiting"`
}

// RuleStatus is a rule with its counters, and with the time and author of its last change.
type RuleStatus struct {
	Rule
	// Summary is the beginning of Statement without its long lists of columns, if it has any.
	Summary string     `json:"summary,omitempty"`
	Changed time.Time  `json:"changed"`
	By      string     `json:"by,omitempty"`
	Counts  RuleCounts `json:"counts"`
	// Expires is present for an automatic rule, which refuses a statement that has crashed servers.
	Expires time.Time `json:"expires,omitzero"`
}

// RuleList lists the rules, sorted by name.
type RuleList struct {
	Rules []RuleStatus `json:"rules"`
	// Incomplete describes the members whose counts are missing, or that do not apply the rules to all
	// their clients.
	Incomplete []string `json:"incomplete,omitempty"`
}

// RuleResult is the rule that a request has changed or removed.
type RuleResult struct {
	Rule Rule `json:"rule"`
	// Incomplete describes the members that have not confirmed the change, or that do not apply the rules
	// to all their clients.
	Incomplete []string `json:"incomplete,omitempty"`
}
