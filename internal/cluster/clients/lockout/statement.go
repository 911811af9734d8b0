package lockout

import (
	"slices"
	"strings"

	"github.com/phxsql/phxsql/internal/mysql/credential"
	"github.com/phxsql/phxsql/internal/mysql/queryevent"
	"github.com/phxsql/phxsql/internal/sql/charset"
	"github.com/phxsql/phxsql/internal/sql/sqltext"
	"github.com/phxsql/phxsql/paxos"
)

// effect is what a logged statement does to the failed logins and the blocks of accounts; see "Failed-Login
// Tracking and Temporary Account Locking" in the MySQL manual.
type effect struct {
	at        paxos.Instance
	resetsAll bool
	resets    []credential.Name
	renames   []rename
}

type rename struct{ from, to credential.Name }

// apply returns an account's name after the statement, and false if the statement resets the account.
func (e effect) apply(name credential.Name) (credential.Name, bool) {
	for _, r := range e.renames {
		if r.from == name {
			name = r.to
		}
	}
	return name, !e.resetsAll && !slices.Contains(e.resets, name)
}

// effectOf returns false for a statement without an effect.
func effectOf(q queryevent.Query) (e effect, ok bool) {
	head := sqltext.Head(q.Text, q.Mode, 2)
	if !head.Is(0, "flush") && !head.Is(1, "user", "role") {
		return e, false
	}
	s := sqltext.Tokenize(q.Text, q.Mode)
	if s.Is(0, "flush") {
		e.resetsAll = s.Is(1, "privileges") || contains(s, ",", "privileges")
		return e, e.resetsAll
	}
	resets := s.Is(0, "drop") || (s.Is(0, "alter") && unlocks(s))
	for _, item := range s.From(s.SkipIfExists(2)).Split(",") {
		name, next := accountAt(item, 0, q.Collation)
		switch {
		case resets:
			e.resets = append(e.resets, name)
		case s.Is(0, "rename"):
			to, _ := accountAt(item, next+1, q.Collation)
			e.renames = append(e.renames, rename{name, to})
		}
	}
	return e, len(e.resets)+len(e.renames) > 0
}

// unlocks examines an ALTER USER. The server logs it with quoted names, so none is taken for a keyword.
func unlocks(s sqltext.Tokens) bool {
	return contains(s, "account", "unlock") || s.Find(0, "failed_login_attempts", "password_lock_time") >= 0
}

func contains(s sqltext.Tokens, sequence ...string) bool {
	for i := range s {
		if s.Match(i, sequence...) {
			return true
		}
	}
	return false
}

func accountAt(s sqltext.Tokens, i int, collation uint16) (name credential.Name, next int) {
	name = credential.Name{User: s.At(i).Value(), Host: "%"}
	if user, ok := charset.ReadText([]byte(name.User), collation); ok {
		name.User = user
	}
	if !s.Is(i+1, "@") {
		return name, i + 1
	}
	name.Host = strings.ToLower(s.At(i + 2).Value())
	return name, i + 3
}
