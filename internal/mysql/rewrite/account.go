package rewrite

import "strings"

// account rewrites what a dump says about accounts (mysqldump --users), and reports false
// for anything else. Those that servers have for themselves are left out. One that exists
// here keeps its password, and gets what is granted in the dump: it may be the account that
// loads it.
func (s *Session) account(one statement) ([]edit, bool) {
	user := one.is(0, "create", "drop", "alter") && one.is(1, "user")
	if !s.dump || !user && !one.is(0, "grant", "revoke") {
		return nil, false
	}
	for i, t := range one.tokens {
		if t.kind != punct && one.is(i+1, "@") && isOwnAccount(t.text) {
			return one.whole(warning("accounts of the server itself are not loaded")), true
		}
	}
	if on := one.find(1, "on"); one.is(0, "revoke") && on > 0 && len(one.tokens) > on+1 && one.tokens[on+1].text == systemSchema {
		return one.whole(warning("nobody writes to the schema mysql anyhow")), true
	}
	if !user || one.is(0, "alter") || one.is(0, "create") && one.is(2, "if") {
		return nil, user
	}
	if one.is(0, "drop") {
		return one.whole(warning("an account that exists stays as it is")), true
	}
	after := one.tokens[1].to
	return append(one.withoutOldPassword(), edit{after, after, " IF NOT EXISTS"}), true
}

// withoutOldPassword locks an account whose password the dump has in a form that servers do
// not take any more, that of mysql_native_password. It gets another one with 'phxsql accounts
// reset', and keeps its grants.
func (s statement) withoutOldPassword() []edit {
	i := s.find(2, "identified")
	method, hash := i+2, i+4      // IDENTIFIED WITH 'mysql_native_password' AS '*...'
	if s.is(method, "password") { // IDENTIFIED BY PASSWORD '*...'
		hash = i + 3
	}
	if i < 0 || hash >= len(s.tokens) || !s.is(method, "password") && strings.ToLower(s.tokens[method].text) != "mysql_native_password" {
		return nil
	}
	edits := []edit{{s.tokens[i].from, s.tokens[hash].to, ""}}
	if !s.is(0, "create") {
		return edits
	}
	if l := s.find(hash, "unlock"); l > 0 {
		return append(edits, edit{s.tokens[l].from, s.tokens[l].to, "LOCK"})
	}
	return append(edits, edit{s.to, s.to, " ACCOUNT LOCK"})
}
