package rewrite

import (
	"cmp"
	"slices"
	"strings"

	"github.com/phxsql/phxsql/internal/sql/sqltext"
)

// equivalents maps overly broad global privileges to the narrower privileges that tools actually
// need.
var equivalents = map[string][]string{
	// RELOAD is replaced, because it would also allow RESET BINARY LOGS AND GTIDS.
	"RELOAD": {"FLUSH_OPTIMIZER_COSTS", "FLUSH_STATUS", "FLUSH_TABLES", "FLUSH_USER_RESOURCES"},
	// BACKUP_ADMIN is removed from the statement. Clients take the backup lock through stored
	// procedures, which do not require it; see InstanceLocks.
	"BACKUP_ADMIN": nil,
	// REPLICATION SLAVE is replaced, because it would let a client acknowledge commits as a
	// semi-sync replica.
	"REPLICATION SLAVE": {ReadPrivilege},
	"ALL":               allClientPrivileges,
	"ALL PRIVILEGES":    allClientPrivileges,
}

// neverHeld lists the static privileges that clients cannot hold, and that have no equivalents. The
// server would refuse to revoke them, because the revoking account must hold them too.
var neverHeld = []string{"CREATE TABLESPACE", "FILE", "SHUTDOWN", "SUPER"}

// grant rewrites GRANT and REVOKE at the global and schema levels.
func (r *rewriter) grant(s stmt) {
	first, on := s.SkipIfExists(1), s.Find(1, "on")
	if on <= first {
		return // no ON clause: the statement is about roles, or about all privileges
	}
	dumped := r.session.inDump() && s.Is(0, "grant")
	if dumped {
		s.Tokens = r.withoutPassword(s.Tokens, on)
	}
	switch list, level := s.Tokens[first:on], s.Skip(on+1, "table"); {
	case dumped && s.Is(1, "proxy"):
		r.skip(s, ruleUnavailablePrivilege)
	case !s.Match(level+1, ".", "*"):
	case s.Is(level, "*"):
		r.globalGrant(s.Tokens, dumped)
	case r.session.inDump() && s.Is(0, "revoke") && s.At(level).Value() == systemSchema:
		r.systemRevoke(s, list)
	}
}

// globalGrant rewrites a GRANT or REVOKE of global privileges (ON *.*).
func (r *rewriter) globalGrant(s sqltext.Tokens, dumped bool) {
	first, on := s.SkipIfExists(1), s.Find(1, "on")
	level := s.Skip(on+1, "table")
	if on <= first || !s.Match(level, "*", ".", "*") {
		return
	}
	if list := s[first:on]; s.Is(0, "revoke") && list.Is(0, "all") && list.Skip(1, "privileges") == len(list) {
		// REVOKE ALL ON *.* has the same effect as the statement "REVOKE ALL, GRANT OPTION": it
		// revokes every privilege at every level. Rewrite the statement to "REVOKE ALL, GRANT
		// OPTION", because REVOKE ALL ON *.* requires the revoking account to hold all privileges
		// itself.
		r.replace(s[first:level+3], "ALL, GRANT OPTION", ruleRevokeAll)
	} else {
		r.globalPrivileges(list, s.Is(0, "revoke"), dumped)
	}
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
		names = append(names, strings.ToUpper(words.JoinFunc(sqltext.Token.Value)))
	}
	return names
}

func (r *rewriter) globalPrivileges(list sqltext.Tokens, revokes, dumped bool) {
	names := privilegeNames(list)
	var kept []string
	for _, name := range names {
		switch instead, replaced := equivalents[name]; {
		case replaced:
			kept = append(kept, instead...)
			r.warn(rulePrivileges)
		case revokes && slices.Contains(neverHeld, name):
			r.warn(ruleNeverHeld)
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

// systemRevoke removes the write privileges from the privilege list of a REVOKE on the mysql
// schema. If no other privilege remains, it skips the statement.
//
// Such statements occur in dumps of clusters that ran an earlier PhxSQL release, which protected
// the mysql schema with partial_revokes. Current clusters run without partial_revokes, so the
// statements would fail. They are also unnecessary, because the cluster itself blocks writes to
// that schema.
func (r *rewriter) systemRevoke(s stmt, list sqltext.Tokens) {
	names := privilegeNames(list)
	switch kept := slices.DeleteFunc(names, func(name string) bool { return slices.Contains(SystemWrites, name) }); len(kept) {
	case len(names):
	case 0:
		r.skip(s, ruleSystemRevoke)
	default:
		r.replace(list, strings.Join(kept, ", "), ruleSystemRevoke)
	}
}
