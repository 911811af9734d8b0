package lockout

import (
	"slices"
	"strings"

	"github.com/phxsql/phxsql/internal/mysql/credential"
	"github.com/phxsql/phxsql/internal/mysql/queryevent"
	"github.com/phxsql/phxsql/internal/sql/charset"
	"github.com/phxsql/phxsql/internal/sql/ddl"
	"github.com/phxsql/phxsql/internal/sql/syntax"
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
	if syntax.HeadingOf(q.Text, q.Mode).Defines != ddl.Account {
		e.resetsAll = syntax.FlushesPrivileges(q.Text, q.Mode)
		return e, e.resetsAll
	}
	s := ddl.ParseAccounts(q.Text, q.Mode) // an account that it cannot name stays blocked
	for i, account := range s.Accounts {
		name := nameOf(account, q.Collation)
		switch {
		case s.Verb == ddl.Drop, s.ResetsFailedLogins:
			e.resets = append(e.resets, name)
		case s.Verb == ddl.Rename:
			e.renames = append(e.renames, rename{name, nameOf(s.NewNames[i], q.Collation)})
		}
	}
	return e, len(e.resets)+len(e.renames) > 0
}

func nameOf(account ddl.AccountName, collation uint16) credential.Name {
	name := credential.Name{User: account.User, Host: strings.ToLower(account.Host)}
	if user, ok := charset.ReadText([]byte(name.User), collation); ok {
		name.User = user
	}
	return name
}
