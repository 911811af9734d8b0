package ddl

import (
	"github.com/phxsql/phxsql/internal/sql/sqltext"
)

// AccountName is the name of a user or a role, in the statement's character set. Host is "%" if the
// statement has none.
type AccountName struct{ User, Host string }

// readAccount reads an account's name at token i, and returns the index after it. It reports false
// if there is no name, as in CURRENT_USER and USER().
func readAccount(s sqltext.Tokens, i int) (name AccountName, next int, ok bool) {
	user := s.At(i)
	name, next = AccountName{User: user.Value(), Host: "%"}, i+1
	if s.Is(next, "@") {
		name.Host, next = "", next+1
		if host := s.At(next); host.From == s[next-1].To() && host.Kind != sqltext.Symbol {
			name.Host, next = host.Value(), next+1
		}
	}
	return name, next, (user.IsName() || user.Kind == sqltext.String) && !user.Is("current_user") && !s.Is(i+1, "(")
}

// definerClause returns the tokens of the DEFINER clause in the definition of a view or a stored
// program.
func definerClause(text string, mode sqltext.Mode) sqltext.Tokens {
	s := sqltext.Head(text, mode, headTokens)
	s = s[:max(s.Object(), 0)]
	at := s.Find(0, "definer")
	if at < 0 || !s.Is(at+1, "=") {
		return nil
	}
	_, next, _ := readAccount(s, at+2)
	return s[at:min(s.SkipParentheses(next), len(s))]
}

// Definer returns the account that the DEFINER clause of a view or a stored program names.
func Definer(text string, mode sqltext.Mode) (name AccountName, ok bool) {
	name, _, ok = readAccount(definerClause(text, mode), 2)
	return name, ok
}

// AccountStatement describes a CREATE, ALTER, DROP or RENAME of users or roles.
type AccountStatement struct {
	Verb Verb
	// Unknown is set if the statement is of another kind, or can affect an account that it does not
	// name.
	Unknown bool
	// Accounts lists the affected accounts. It can also have default roles.
	Accounts []AccountName
	// NewNames has the new name of each account in RENAME USER.
	NewNames []AccountName
	// ResetsFailedLogins is set if ALTER USER has ACCOUNT UNLOCK, FAILED_LOGIN_ATTEMPTS or
	// PASSWORD_LOCK_TIME.
	ResetsFailedLogins bool
}

// ParseAccounts reads a statement on accounts.
func ParseAccounts(text string, mode sqltext.Mode) AccountStatement {
	lexer := sqltext.NewLexer(text, mode)
	s := lexer.Take(len(text))
	d := Parse(s)
	if d.Kind != Account {
		return AccountStatement{Unknown: true}
	}
	a := AccountStatement{Verb: d.Verb, Unknown: lexer.Unterminated()}
	for _, item := range s.From(d.Next).Split(",") {
		name, next, ok := readAccount(item, 0)
		newName, hasNewName := name, true
		if d.Verb == Rename {
			newName, next, hasNewName = readAccount(item, next+1)
		}
		for i := next; d.Verb == Alter && i < len(item); i++ {
			a.ResetsFailedLogins = a.ResetsFailedLogins || item.Match(i, "account", "unlock") || item.Is(i, "failed_login_attempts", "password_lock_time")
		}
		if !ok || !hasNewName {
			a.Unknown = true
			continue
		}
		a.Accounts = append(a.Accounts, name)
		if d.Verb == Rename {
			a.NewNames = append(a.NewNames, newName)
		}
	}
	return a
}
