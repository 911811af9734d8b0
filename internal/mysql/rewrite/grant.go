package rewrite

import (
	"encoding/hex"
	"slices"
	"strings"

	"github.com/phxsql/phxsql/internal/mysql/sqltext"
)

// privileges are what becomes of privileges on all schemas that clients cannot have, since
// they open more than what tools want of them.
var privileges = map[string][]string{
	// Also RESET BINARY LOGS AND GTIDS.
	"RELOAD": {"FLUSH_OPTIMIZER_COSTS", "FLUSH_STATUS", "FLUSH_TABLES", "FLUSH_USER_RESOURCES"},
	// Also copies of the data onto the machine. See InstanceLocks.
	"BACKUP_ADMIN": nil,
	// Also acknowledgements in place of the cluster. The other one marks the account.
	"REPLICATION SLAVE": {"GROUP_REPLICATION_STREAM"},
	"ALL":               everything,
	"ALL PRIVILEGES":    everything,
}

// grant rewrites GRANT and REVOKE on all schemas, and on one.
func (s *Session) grant(one statement) []edit {
	on := one.find(1, "on")
	if s.dump {
		if edits := one.withoutOldPassword(); edits != nil { // MariaDB's
			return edits
		}
	}
	switch {
	case on < 0:
		return nil // roles
	case one.is(on+1, "*") && one.is(on+2, ".") && one.is(on+3, "*"):
		return s.global(one, on)
	case s.dump && one.is(1, "proxy"):
		return one.whole(warning("PROXY is not granted"))
	}
	if on+3 < len(one.tokens) && one.tokens[on+1].kind == ident && one.is(on+2, ".") && one.is(on+3, "*") {
		return pattern(one, one.tokens[on+1])
	}
	return nil
}

// global replaces privileges on all schemas by those that clients can have. An account of
// a dump gets what it had of these.
func (s *Session) global(one statement, on int) []edit {
	first := 1
	if one.is(1, "if") { // REVOKE IF EXISTS
		first = 3
	}
	if first >= on {
		return nil
	}
	var list []string
	changed := false
	for _, name := range one.list(first, on) {
		instead, ok := privileges[name]
		switch {
		case ok:
			list, changed = append(list, instead...), true
		case s.dump && name != "USAGE" && !slices.Contains(everything, name):
			changed = true
		default:
			list = append(list, name)
		}
	}
	if !changed {
		return nil
	}
	if len(list) == 0 {
		list = []string{"USAGE"}
	}
	slices.Sort(list)
	return []edit{{one.tokens[first].from, one.tokens[on-1].to, strings.Join(slices.Compact(list), ", ")}}
}

// list returns names of one or more words each, in upper case, that commas part.
func (s statement) list(from, to int) []string {
	var names, words []string
	for _, t := range s.tokens[from:to] {
		if t.is(",") {
			names, words = append(names, strings.Join(words, " ")), nil
			continue
		}
		words = append(words, strings.ToUpper(t.text))
	}
	return append(names, strings.Join(words, " "))
}

// GrantProcedure carries out a GRANT or REVOKE on all schemas that match a pattern. Its
// arguments are the statement up to the schema, the pattern, and the rest.
const GrantProcedure = "phxsql_grant"

// pattern rewrites a grant on schemas. The servers run with partial_revokes, and take the
// name of a schema in a grant as it stands; elsewhere it is a pattern, in which tools
// write \_ for an underscore.
func pattern(one statement, db token) []edit {
	plain, wild := unescape(db.text)
	switch {
	case wild:
		l := one.tokens[len(one.tokens)-1]
		text := func(from, to int) string { return "_utf8mb4 X'" + hex.EncodeToString([]byte(one.text[from:to])) + "'" }
		return one.whole("CALL " + systemSchema + "." + GrantProcedure + "(" + text(one.tokens[0].from, db.from) + ", _utf8mb4 X'" +
			hex.EncodeToString([]byte(db.text)) + "', " + text(db.to, l.to) + ")")
	case plain != db.text:
		return []edit{{db.from, db.to, sqltext.Name(plain)}}
	}
	return nil
}

// unescape returns the schema that a pattern means, or reports that it means many. An
// underscore that is not escaped counts as one: so it is meant.
func unescape(pattern string) (plain string, wild bool) {
	var b strings.Builder
	for i := 0; i < len(pattern); i++ {
		c := pattern[i]
		if c == '%' {
			return "", true
		}
		if c == '\\' && i+1 < len(pattern) && (pattern[i+1] == '_' || pattern[i+1] == '%' || pattern[i+1] == '\\') {
			i++
			c = pattern[i]
		}
		b.WriteByte(c)
	}
	return b.String(), false
}
