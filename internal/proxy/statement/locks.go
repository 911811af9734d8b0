package statement

import "github.com/phxsql/phxsql/internal/sql/sqltext"

// LockAction is what a statement may do with the named locks of GET_LOCK.
type LockAction uint8

// The actions.
const (
	Acquire    LockAction = iota // at most one lock, at most once
	Release                      // one lock if the call is certain, and otherwise any number
	ReleaseAll                   // all locks if the call is certain, and otherwise any number
)

// LockCall describes a statement's use of named locks.
type LockCall struct {
	Action LockAction
	// Name is the expression for the lock's name. It is nil unless its value follows from literals, parameters,
	// the default schema and the character set. Skipped is the number of parameters before it.
	Name    sqltext.Tokens
	Skipped int
	// Certain is set if the statement consists of the call, which is then evaluated exactly once. Returned is set
	// if the only field of the result is 1 exactly if the call has succeeded.
	Certain, Returned bool
	// Timestamped modifies Returned: the field is a time if the call has succeeded, and otherwise NULL.
	Timestamped bool
}

// describeLocks describes a statement that has the given number of calls of locking functions. The effect
// TakesLocks remains if the statement can acquire more than one lock.
func (s *Statement) describeLocks(t sqltext.Tokens, calls int) {
	at := findCall(t, "get_lock", "release_lock", "release_all_locks")
	once := calls == 1 && at > 0 && t.Is(0, "select", "do", "set") && t.Find(1, "order", "group", "having") < 0 &&
		findCall(t, "benchmark") < 0 && !hasWord(t, "from")
	switch {
	case once:
		s.Lock = lockCallAt(t, at)
	case findCall(t, "get_lock", "service_get_read_locks", "service_get_write_locks") < 0:
		s.Lock = &LockCall{Action: Release}
	default:
		return
	}
	s.Effects &^= TakesLocks
}

func hasWord(t sqltext.Tokens, word string) bool {
	for _, one := range t {
		if one.Is(word) {
			return true
		}
	}
	return false
}

// findCall returns the index of the first call of one of the functions, or -1.
func findCall(t sqltext.Tokens, functions ...string) int {
	for i, one := range t {
		if one.IsName() && t.Is(i+1, "(") && (sqltext.Token{Kind: sqltext.Word, Text: one.Value()}).Is(functions...) {
			return i
		}
	}
	return -1
}

func lockCallAt(t sqltext.Tokens, at int) *LockCall {
	c := new(LockCall)
	switch t[at].Lower() {
	case "release_lock":
		c.Action = Release
	case "release_all_locks":
		c.Action = ReleaseAll
	}
	end := t.SkipParentheses(at + 1)
	rest := t.From(t.Skip(end, "as"))
	switch {
	case c.Action == Acquire && wrapsCall(t, at, end):
		c.Certain, c.Returned = !t.Is(1, "if"), true
	case c.Action == Acquire && timestampsCall(t, at, end):
		c.Certain, c.Returned = true, true
		c.Timestamped = true
	case t.Match(0, "set", "@") && t.Is(3, "=", ":="):
		c.Certain = at == 4 && len(rest) == 0
	case at == 1 && endsWithAlias(t, end):
		c.Certain, c.Returned = true, t.Is(0, "select")
	case at == 1:
		c.Certain = len(rest) == 3 && rest.Match(0, "into", "@")
	}
	if end > at+3 && end <= len(t) {
		c.Name = constantName(t[at+2 : end-1].Split(",")[0])
	}
	for _, before := range t[:at] {
		if before.Is("?") {
			c.Skipped++
		}
	}
	return c
}

// endsWithAlias reports whether at most the alias of a column follows from the given index.
func endsWithAlias(t sqltext.Tokens, at int) bool {
	rest := t.From(t.Skip(at, "as"))
	return len(rest) == 0 || (len(rest) == 1 && (rest[0].IsName() || rest[0].Kind == sqltext.String))
}

// wrapsCall recognizes SELECT COALESCE(call, 0) and SELECT IF(condition, -1, call), which libraries use.
func wrapsCall(t sqltext.Tokens, at, end int) bool {
	after := t.SkipParentheses(2)
	if !t.Is(0, "select") || !endsWithAlias(t, after) {
		return false
	}
	if t.Is(1, "coalesce", "ifnull") {
		return at == 3 && after == end+3 && t.Is(end, ",") && t.At(end+1).Text == "0"
	}
	return t.Is(1, "if") && after == end+1 && t.Match(at-4, ",", "-") && t.At(at-2).Text == "1" && t.Is(at-1, ",")
}

// timestampsCall recognizes SELECT IF(call, UNIX_TIMESTAMP(SYSDATE(6)), NULL), which MediaWiki uses. Another
// expression could be NULL although the call has succeeded.
func timestampsCall(t sqltext.Tokens, at, end int) bool {
	if at != 3 || !t.Match(0, "select", "if", "(") || !t.Match(end, ",", "unix_timestamp", "(", "sysdate", "(") {
		return false
	}
	after := t.SkipParentheses(end + 4)
	return t.Match(after, ")", ",", "null", ")") && endsWithAlias(t, after+4)
}

// nameFunctions are those with which applications derive the name of a lock.
var nameFunctions = []string{"concat", "concat_ws", "md5", "sha1", "sha2", "crc32", "hex",
	"left", "right", "substring", "substr", "database", "schema"}

func constantName(name sqltext.Tokens) sqltext.Tokens {
	for i, t := range name {
		switch {
		case t.Kind == sqltext.String, t.Kind == sqltext.Number, t.Is("?", "(", ")", ","):
		case t.Is(nameFunctions...) && name.Is(i+1, "("):
		default:
			return nil
		}
	}
	return name
}
