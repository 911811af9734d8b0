package rewrite

import (
	"slices"

	"github.com/phxsql/phxsql/internal/sql/sqltext"
)

// DropUserProcedure names the stored procedure that drops an account. Its arguments are the
// account's user name and host. The procedure ignores a missing account. It never drops the
// caller's own account, because the session still needs that account to load the rest of a dump.
const DropUserProcedure = "phxsql_drop_user"

// reservedUsers are the accounts at localhost that belong to the server or to the agent.
var reservedUsers = []string{"mysql.infoschema", "mysql.session", "mysql.sys", "phxsql_agent", "phxsql_copy"}

// soleAccount returns the tokens of an account statement, such as CREATE USER or GRANT, from the
// account name onward. It returns nil unless the statement affects exactly one account.
func soleAccount(s sqltext.Tokens) sqltext.Tokens {
	at := 0
	switch {
	case s.Is(0, "create", "alter", "drop") && s.Is(1, "user"):
		at = s.SkipIfExists(2)
	case s.Is(0, "grant", "revoke"):
		at = s.Find(1, "to", "from") + 1
	}
	if at == 0 || s.Is(s.Find(at, ",", "default"), ",") { // a comma after DEFAULT ROLE separates roles, not accounts
		return nil
	}
	return s.From(at)
}

// Reserved reports whether an account belongs to the server or to the agent.
func Reserved(user, host string) bool {
	return slices.Contains(reservedUsers, user) && host == "localhost"
}

// ClosedAtLocalhost reports whether a user's account at localhost is closed to loopback clients,
// even if it is unlocked. Besides the reserved accounts, that applies to the anonymous account, and
// to root, which has no password in a new cluster.
func ClosedAtLocalhost(user string) bool {
	return user == "" || user == "root" || Reserved(user, "localhost")
}

func isReserved(account sqltext.Tokens) bool {
	return account.Is(1, "@") && Reserved(account.At(0).Value(), account.At(2).Value())
}

// account rewrites an account statement in a dump. It returns true if the statement needs no
// further rewriting, and false if other rules can still apply.
func (r *rewriter) account(s stmt) (done bool) {
	switch account := soleAccount(s.Tokens); {
	case len(account) == 0:
		return false
	case isReserved(account):
		r.skip(s, ruleReservedAccount)
	case s.Is(0, "drop") && len(account) == 3 && account[0].Kind != sqltext.Word && account.Is(1, "@"):
		r.call(s, ruleDropUser, DropUserProcedure, r.Mode.Text(account[0].Value()), r.Mode.Text(account[2].Value()))
	case s.Is(0, "create") && !s.Is(2, "if"):
		r.editor.InsertAfter(s.At(1), "IF NOT EXISTS")
		r.warn(ruleCreateUser)
		if from, to := nativePassword(account); from < to {
			r.replace(account[from:to], "", ruleNativePassword)
			r.lockAccount(account, to)
		}
	default:
		return false
	}
	return true
}

// nativePassword returns the token range of an IDENTIFIED clause that uses mysql_native_password.
func nativePassword(account sqltext.Tokens) (from, to int) {
	from = 1
	if account.Is(1, "@") {
		from = 3
	}
	switch {
	case account.Match(from, "identified", "by", "password") && from+3 < len(account):
		return from, from + 4
	case !account.Match(from, "identified", "with") || account.At(from+2).Lower() != "mysql_native_password":
		return 0, 0
	case account.Is(from+3, "as", "by") && from+4 < len(account):
		return from, from + 5
	}
	return from, from + 3
}

// lockAccount appends ACCOUNT LOCK to the options of a CREATE USER. The added clause overrides any
// ACCOUNT UNLOCK in the statement, because it comes later. The parameter options is the index of
// the first option token.
func (r *rewriter) lockAccount(s sqltext.Tokens, options int) {
	end := len(s)
	if end-2 >= options && s.Is(end-2, "comment", "attribute") {
		end -= 2
	}
	r.editor.InsertAfter(s[end-1], "ACCOUNT LOCK")
}
