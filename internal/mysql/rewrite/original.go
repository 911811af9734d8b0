package rewrite

import (
	"slices"
	"strings"

	"github.com/phxsql/phxsql/internal/sql/sqltext"
)

// OriginalPrivileges undoes the rewriting of global privileges in GRANT, for use on a server
// outside the cluster. For example, a cluster grants four FLUSH_* privileges in place of RELOAD,
// and OriginalPrivileges turns these four back into RELOAD. Names are in uppercase.
func OriginalPrivileges(names []string) []string {
	has := func(list []string) bool {
		return !slices.ContainsFunc(list, func(p string) bool { return !slices.Contains(names, p) })
	}
	if has(allClientPrivileges) {
		return []string{"ALL PRIVILEGES"}
	}
	for _, original := range []string{"RELOAD", "REPLICATION SLAVE"} {
		if instead := equivalents[original]; has(instead) {
			names = append(slices.DeleteFunc(slices.Clone(names), func(p string) bool { return slices.Contains(instead, p) }), original)
		}
	}
	return names
}

// NamesEquivalent reports whether a statement names a privilege that replaces RELOAD or REPLICATION SLAVE.
func NamesEquivalent(s sqltext.Tokens) bool {
	return slices.ContainsFunc(s, func(t sqltext.Token) bool {
		name := strings.ToUpper(t.Text)
		return name == ReadPrivilege || slices.Contains(equivalents["RELOAD"], name)
	})
}
