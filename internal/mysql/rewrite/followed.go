package rewrite

import (
	"slices"
	"strings"
)

// Needless is why a statement is left out that changes nothing which members have.
const Needless = "it changes nothing here"

// Followed returns what members execute in place of a statement from the binary log of a server
// outside of the cluster, which it has executed in a schema. Why is not empty if it is left out:
// members could not execute it, and would stop.
func Followed(schema, text string) (instead, why string) {
	l := lexer{text: text}
	one, _ := l.statement()
	defines := one.is(0, "create", "alter", "drop", "rename")
	switch {
	case one.is(0, "flush"), defines && one.is(1, "temporary"):
		return "", Needless
	case one.is(0, "grant", "revoke"), defines && one.is(1, "user", "role"), one.is(0, "set") && one.is(1, "password", "default"):
		return "", "accounts and what is granted to them are not followed"
	case one.is(0, "create") && one.find(1, "soname") > 0, one.is(0, "install", "uninstall"):
		return "", "members load no libraries"
	case one.inSystem(schema):
		return "", "each member keeps its own schema mysql"
	case one.is(0, "create", "alter"):
		return string(apply([]byte(text), tableOptions(one))), ""
	}
	return text, ""
}

// inSystem reports whether a statement that defines or changes something does so in the schema
// mysql, where it was executed or which it names in front of its first name.
func (s statement) inSystem(schema string) bool {
	if !s.is(0, "create", "alter", "drop", "rename", "truncate", "analyze", "optimize", "repair") {
		return false
	}
	for i, t := range s.tokens {
		if t.is("(", "as", "select", "begin") {
			break
		}
		if s.is(i+1, ".") {
			return strings.EqualFold(t.text, systemSchema)
		}
	}
	other := slices.ContainsFunc(s.tokens[:min(3, len(s.tokens))], func(t token) bool { return t.is("database", "schema") })
	return strings.EqualFold(schema, systemSchema) && !other
}

// FollowedCluster is Followed for a cluster like this one, whose members execute the same: only what
// is about the accounts of its own servers is left out.
func FollowedCluster(text string) (why string) {
	l := lexer{text: text}
	one, _ := l.statement()
	if !one.is(0, "grant", "revoke") && !(one.is(0, "create", "alter", "drop", "rename") && one.is(1, "user")) {
		return ""
	}
	for i, t := range one.tokens {
		if t.kind != punct && one.is(i+1, "@") && isOwnAccount(t.text) {
			return Needless
		}
	}
	return ""
}

// isOwnAccount reports that an account is one that servers have for themselves.
func isOwnAccount(user string) bool {
	return strings.HasPrefix(user, "mysql.") || strings.HasPrefix(user, "phxsql_")
}
