package rewrite

import (
	"cmp"
	"slices"
	"strconv"
	"strings"

	"github.com/phxsql/phxsql/internal/mysql/sqltext"
)

// GrantProcedure names the stored procedure that executes a GRANT or REVOKE for all schemas that
// match a pattern. Its three arguments are the parts of the statement: the text before the pattern,
// the pattern, and the text after the pattern.
const GrantProcedure = "phxsql_grant"

// equivalents maps overly broad global privileges to the narrower privileges that tools actually
// need.
var equivalents = map[string][]string{
	// RELOAD is replaced, because it would also allow RESET BINARY LOGS AND GTIDS.
	"RELOAD": {"FLUSH_OPTIMIZER_COSTS", "FLUSH_STATUS", "FLUSH_TABLES", "FLUSH_USER_RESOURCES"},
	// BACKUP_ADMIN is removed from the statement. Clients call the procedures in InstanceLocks
	// instead.
	"BACKUP_ADMIN": nil,
	// REPLICATION SLAVE is replaced, because it would let a client acknowledge commits as a
	// semi-sync replica. GROUP_REPLICATION_STREAM serves only as a marker that the account may
	// replicate.
	"REPLICATION SLAVE": {"GROUP_REPLICATION_STREAM"},
	"ALL":               allClientPrivileges,
	"ALL PRIVILEGES":    allClientPrivileges,
}

// grant rewrites GRANT and REVOKE at the global and schema levels.
func (r *rewriter) grant(s stmt) {
	first, on := s.SkipIfExists(1), s.Find(1, "on")
	if at := s.Skip(first+1, "privileges"); s.Is(0, "revoke") && s.Is(first, "all") && s.Match(at, ",", "grant", "option", "from") {
		if !r.NoPartialRevokes {
			r.revokeAll(s, s.From(at+3))
		}
		return
	}
	if on <= first {
		return // no ON clause: the statement is about roles
	}
	dumped := r.session.inDump() && s.Is(0, "grant")
	if dumped {
		s.Tokens = r.withoutPassword(s.Tokens, on)
	}
	switch list, level := s.Tokens[first:on], s.Skip(on+1, "table"); {
	case dumped && s.Is(1, "proxy"):
		r.skip(s, ruleUnavailablePrivilege)
	case !s.Match(level+1, ".", "*"):
	case s.Is(level, "*") && s.Is(0, "revoke") && list.Is(0, "all") && list.Skip(1, "privileges") == len(list):
		r.revokeAll(s, s.From(level+3))
	case s.Is(level, "*") && s.Is(0, "revoke") && !r.NoPartialRevokes && r.revokeDynamic(s, first, on, s.From(level+3)):
	case s.Is(level, "*"):
		r.globalPrivileges(list, dumped)
	case r.session.inDump() && s.Is(0, "revoke") && s.At(level).Value() == systemSchema:
		r.systemRevoke(s, list)
	case s.At(level).Kind == sqltext.Quoted:
		r.schemaPattern(s, level)
	}
}

// RevokesByProcedure reports whether the warnings of Session.Rewrite show that a REVOKE has been
// replaced with a procedure call.
func RevokesByProcedure(warnings []string) bool {
	return len(warnings) > 0 && (slices.Contains(warnings, ruleRevokeAll.warning()) || slices.Contains(warnings, ruleRevokeDynamic.warning()))
}

// RevokeAllProcedure names the stored procedure that revokes all privileges from accounts. Its
// arguments are a JSON array of alternating user and host names, and a flag to ignore unknown
// accounts.
const RevokeAllProcedure = "phxsql_revoke_all"

// revokeAll replaces the statements "REVOKE ALL ON *.*" and "REVOKE ALL, GRANT OPTION" with a call
// of RevokeAllProcedure. Both statements cover every privilege level. The server would refuse them
// unless the revoking account and the target account have the same partial revokes.
func (r *rewriter) revokeAll(s stmt, rest sqltext.Tokens) {
	if accounts, ignore := r.revokedAccounts(rest); accounts != "" {
		r.call(s, ruleRevokeAll, RevokeAllProcedure, accounts, strconv.FormatBool(ignore))
	}
}

// RevokeDynamicProcedure names the stored procedure that executes a global REVOKE whose list has
// only dynamic privileges. The procedure is needed because the server refuses such a REVOKE if the
// revoking account has partial revokes and the target account does not. The arguments are the text
// before ON, the remaining text, and the accounts in the format of RevokeAllProcedure.
const RevokeDynamicProcedure = "phxsql_revoke_dynamic"

// revokeDynamic replaces a global REVOKE of dynamic privileges with a call of
// RevokeDynamicProcedure. It reports whether it has replaced the statement.
func (r *rewriter) revokeDynamic(s stmt, first, on int, rest sqltext.Tokens) bool {
	names := privilegeNames(s.Tokens[first:on])
	// GRANT OPTION counts as a static privilege only if the list has another static privilege.
	// Otherwise GRANT OPTION refers to the listed dynamic privileges.
	static := slices.Contains(names, "RELOAD") || slices.Contains(names, "REPLICATION SLAVE")
	var kept []string
	for _, name := range names {
		switch instead, replaced := equivalents[name]; {
		case replaced && !strings.HasPrefix(name, "ALL"):
			kept = append(kept, instead...)
		case name == "USAGE", name == "GRANT OPTION" && static, slices.Contains(AdminDynamic, name):
			kept = append(kept, name)
		default:
			return false
		}
	}
	accounts, _ := r.revokedAccounts(rest)
	if accounts == "" || len(names) == 0 {
		return false
	}
	if !slices.Equal(kept, names) {
		r.warn(rulePrivileges)
	}
	head := join(s.Tokens[:first], r.portable) + " " + cmp.Or(strings.Join(kept, ", "), "USAGE")
	r.call(s, ruleRevokeDynamic, RevokeDynamicProcedure, r.Mode.Text(head), r.Mode.Text(join(s.From(on), r.portable)), accounts)
	return true
}

// revokedAccounts converts the FROM clause of a REVOKE to a JSON array of alternating user and host
// names. The result is empty if the clause is invalid or names CURRENT_USER.
func (r *rewriter) revokedAccounts(rest sqltext.Tokens) (array string, ignoreUnknown bool) {
	ignoreUnknown = len(rest) > 3 && rest.Match(len(rest)-3, "ignore", "unknown", "user")
	if ignoreUnknown {
		rest = rest[:len(rest)-3]
	}
	var names []string
	for _, account := range rest.From(1).Split(",") {
		host := "%"
		if len(account) == 3 && account.Is(1, "@") {
			host, account = account[2].Lower(), account[:1]
		}
		if len(account) != 1 || account.Is(0, "current_user") {
			return "", false
		}
		for _, name := range []string{account[0].Value(), host} {
			names = append(names, "CONVERT("+r.Mode.Text(name)+" USING utf8mb4)")
		}
	}
	if !rest.Is(0, "from") || len(names) == 0 {
		return "", false
	}
	return "JSON_ARRAY(" + strings.Join(names, ", ") + ")", ignoreUnknown
}

// withoutPassword removes the password hash that MariaDB includes in its GRANT statements.
func (r *rewriter) withoutPassword(s sqltext.Tokens, on int) sqltext.Tokens {
	account := soleAccount(s)
	at := len(s) - len(account)
	from, to := nativePassword(account)
	if from == to || at < on {
		return s
	}
	r.replace(account[from:to], "", ruleNativePassword)
	return slices.Delete(s, at+from, at+to)
}

// privilegeNames returns the names in a privilege list, in uppercase. It returns nil if a list item
// contains a token other than a word.
func privilegeNames(list sqltext.Tokens) []string {
	var names []string
	for _, words := range list.Split(",") {
		if len(words) == 0 || slices.ContainsFunc(words, func(t sqltext.Token) bool { return t.Kind != sqltext.Word }) {
			return nil
		}
		names = append(names, strings.ToUpper(join(words, sqltext.Token.Value)))
	}
	return names
}

func (r *rewriter) globalPrivileges(list sqltext.Tokens, dumped bool) {
	names := privilegeNames(list)
	var kept []string
	for _, name := range names {
		switch instead, replaced := equivalents[name]; {
		case replaced:
			kept = append(kept, instead...)
			r.warn(rulePrivileges)
		case dumped && name != "USAGE" && name != "GRANT OPTION" && !slices.Contains(allClientPrivileges, name):
			r.warn(ruleUnavailablePrivilege)
		default:
			kept = append(kept, name)
		}
	}
	if !slices.Equal(kept, names) {
		slices.Sort(kept)
		r.editor.Replace(list, cmp.Or(strings.Join(slices.Compact(kept), ", "), "USAGE"))
	}
}

// systemRevoke removes the write privileges from a REVOKE on the mysql schema. Clients have no
// write privileges on that schema, and therefore cannot revoke them.
func (r *rewriter) systemRevoke(s stmt, list sqltext.Tokens) {
	names, revoked := privilegeNames(list), strings.Split(SystemRevoked, ", ")
	switch kept := slices.DeleteFunc(names, func(name string) bool { return slices.Contains(revoked, name) }); len(kept) {
	case len(names):
	case 0:
		r.skip(s, ruleSystemRevoke)
	default:
		r.replace(list, strings.Join(kept, ", "), ruleSystemRevoke)
	}
}

// schemaPattern rewrites a GRANT or REVOKE whose schema name is a pattern. The parameter at is the
// index of the schema name's token. With partial_revokes, the server reads schema names literally,
// but tools still write patterns, with \_ for an underscore.
func (r *rewriter) schemaPattern(s stmt, at int) {
	pattern := s.At(at).Value()
	name, literal := literalSchema(pattern, r.Mode.Encoding)
	if literal {
		if name != pattern {
			r.replace(s.Tokens[at:at+1], r.Mode.Name(name), ruleEscapedSchema)
		}
		return
	}
	r.call(s, ruleSchemaPattern, GrantProcedure, r.Mode.Text(join(s.Tokens[:at], r.portable)), r.Mode.Text(pattern),
		r.Mode.Text(join(s.From(at+1), r.portable)))
}

// portable returns the text of a token in a form that is valid in any sql_mode. This is needed
// because a stored procedure runs in its own sql_mode. Strings are quoted with backticks, which is
// correct because all strings in GRANT and REVOKE are names.
func (r *rewriter) portable(t sqltext.Token) string {
	if t.Kind == sqltext.String || t.Kind == sqltext.Quoted {
		return r.Mode.Name(t.Value())
	}
	return t.Text
}

// literalSchema converts a schema pattern to a plain name by unescaping underscores. It reports
// false if the result would still be a pattern. An unescaped underscore is not treated as a
// wildcard, because users nearly always mean a literal underscore.
func literalSchema(pattern string, e sqltext.Encoding) (name string, ok bool) {
	var b strings.Builder
	for pattern != "" {
		if strings.HasPrefix(pattern, `\_`) {
			pattern = pattern[1:]
		}
		if pattern[0] == '%' || pattern[0] == '\\' {
			return "", false
		}
		n := e.Width(pattern)
		b.WriteString(pattern[:n])
		pattern = pattern[n:]
	}
	return b.String(), true
}
