package account

import (
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"maps"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/phxsql/phxsql/internal/mysql/credential"
	"github.com/phxsql/phxsql/internal/mysql/rewrite"
	"github.com/phxsql/phxsql/internal/sql/sqltext"
)

// patternAttribute is the account attribute in which earlier releases record how they have expanded
// grants on patterns into grants on the matching schemas. It has these keys:
//
//	k<hash>:        the pattern has been expanded for the schema; see expansionKey.
//	p<hex pattern>: the last known privileges of the pattern.
//	o<hex schema>:  the privileges that were granted on the schema by name.
//	r<hex schema>:  the conversion revokes the grant on the schema once partial_revokes is off.
const patternAttribute = "phxsql_patterns"

// maxSchemaName is the length in characters of the longest schema name or pattern in a grant.
const maxSchemaName = 64

func noteKey(kind, name string) string { return fmt.Sprintf("%s%X", kind, name) }

func expansionKey(pattern, schema string) string {
	sum := sha256.Sum256(fmt.Appendf(nil, "%X.%X", pattern, schema))
	return fmt.Sprintf("k%x", sum[:8])
}

// noted returns the entries of the account attribute phxsql_patterns whose keys begin with the
// letter kind: "p", "o" or "r"; see patternAttribute. The rest of each key encodes a schema name or
// pattern. The result maps that name or pattern to the entry's value.
func (e *grantee) noted(kind string) map[string]privileges {
	all := map[string]privileges{}
	for key, value := range e.notes {
		digits, ok := strings.CutPrefix(key, kind)
		name, err := hex.DecodeString(digits)
		if n, _ := value.(float64); ok && err == nil && n > 0 {
			all[string(name)] = privileges(n)
		}
	}
	return all
}

// note returns the ALTER USER statement that sets the given keys in the account attribute
// phxsql_patterns. The value 0 removes a key. If no key is given, there is no statement.
func (e *grantee) note(changes map[string]privileges) []string {
	var pairs []string
	for _, key := range slices.Sorted(maps.Keys(changes)) {
		value := "null"
		if changes[key] != 0 {
			value = fmt.Sprint(uint32(changes[key]))
		}
		pairs = append(pairs, fmt.Sprintf("%q: %s", key, value))
	}
	if pairs == nil {
		return nil
	}
	return []string{e.setAttribute("{" + strings.Join(pairs, ", ") + "}")}
}

func (e *grantee) setAttribute(value string) string {
	return fmt.Sprintf(`ALTER USER IF EXISTS %s ATTRIBUTE '{%q: %s}'`, e.name, patternAttribute, value)
}

// set returns the GRANT and REVOKE statements that give the grantee exactly the wanted privileges
// on a schema or pattern. It also updates e.grants.
func (e *grantee) set(schema string, want privileges) (statements []string) {
	have, on := e.grants[schema], " ON "+sqltext.Name(schema)+".* "
	if lost := have &^ want; lost != 0 {
		statements = append(statements, "REVOKE "+strings.Join(lost.names(), ", ")+on+"FROM "+e.name)
	}
	if gained := want &^ have; gained != 0 {
		statements = append(statements, "GRANT "+strings.Join(gained.names(), ", ")+on+"TO "+e.name)
	}
	e.grants[schema] = want
	if want == 0 {
		delete(e.grants, schema)
	}
	return statements
}

// isPattern reports whether earlier releases treat the schema name in a grant as a wildcard
// pattern. They do so if the name contains a percent sign or a backslash, and no schema has that
// exact name. An underscore alone is not enough.
func (g *grantTables) isPattern(name string) bool {
	_, exists := slices.BinarySearch(g.schemas, name)
	return !exists && strings.ContainsAny(name, `%\`)
}

// literals returns the schemas that a grantee's grants name exactly, rather than by a pattern.
func (g *grantTables) literals(e *grantee) []string {
	return slices.DeleteFunc(slices.Sorted(maps.Keys(e.grants)), g.isPattern)
}

// matching returns the patterns among the grants that match a schema.
func (g *grantTables) matching(grants map[string]privileges, schema string) (patterns []string, all privileges) {
	for name, held := range grants {
		if g.isPattern(name) && credential.Like(schema, name) {
			patterns, all = append(patterns, name), all|held
		}
	}
	slices.Sort(patterns)
	return patterns, all
}

func isSystemSchema(name string) bool {
	return name == "mysql" || name == "sys" || name == "performance_schema"
}

// completeRevokes returns the statements that revoke leftover grants. PhxSQL derives some grants
// from a client's grant, and they are left over if the client revokes the original. There are two
// kinds of derived grants. Earlier releases expand a grant on `app%` into grants on app1, app2 and
// so on. Clients.Convert copies a grant on `my_app` to `my\_app`, and both remain if Convert is
// interrupted.
func (g *grantTables) completeRevokes() (statements []string) {
	for _, e := range g.grantees {
		recorded := e.noted("p")
		own := e.noted("o")
		changes := map[string]privileges{}
		for _, schema := range g.literals(e) {
			_, before := g.matching(recorded, schema)
			_, now := g.matching(e.grants, schema)
			if !isSystemSchema(schema) {
				statements = append(statements, e.set(schema, e.grants[schema]&^(before&^now&^own[schema]))...)
			}
		}
		for schema := range e.noted("r") {
			if e.grants[schema] == 0 {
				statements = append(statements, e.set(sqltext.Pattern(schema), 0)...)
				changes[noteKey("r", schema)] = 0
			}
		}
		for kind, notes := range map[string]map[string]privileges{"p": recorded, "o": own} {
			for name, held := range notes {
				if held&^e.grants[name] != 0 {
					changes[noteKey(kind, name)] = held & e.grants[name]
				}
			}
		}
		statements = append(statements, e.note(changes)...)
	}
	return statements
}

// liftRestrictions returns the statements that remove the partial revokes on the mysql schema,
// which earlier releases create to protect that schema. Each statement grants global privileges
// that the account already has, so its only effect is to remove the partial revoke. If everywhere
// is true, the statements also cover accounts that have no partial revoke on this server, because
// they may have one on another member.
func (g *grantTables) liftRestrictions(everywhere bool) (statements []string) {
	for _, e := range g.grantees {
		held := slices.DeleteFunc(e.global.names(), func(p string) bool { return !slices.Contains(rewrite.SystemWrites, p) })
		own := slices.ContainsFunc(e.restrictions, func(r restriction) bool { return !r.createdByPhxSQL() })
		if len(held) > 0 && !own && (everywhere || len(e.restrictions) > 0) {
			statements = append(statements, "GRANT "+strings.Join(held, ", ")+" ON *.* TO "+e.name)
		}
	}
	return statements
}

// obstacles describes the grants whose effect cannot be kept without partial_revokes.
func (g *grantTables) obstacles() (found []string) {
	for _, e := range g.grantees {
		for _, r := range e.restrictions {
			if !r.createdByPhxSQL() {
				found = append(found, fmt.Sprintf("%s has a partial revoke on %s", e.name, sqltext.Name(r.Database)))
			}
		}
		literals := g.literals(e)
		for _, schema := range literals {
			if utf8.RuneCountInString(sqltext.Pattern(schema)) > maxSchemaName {
				found = append(found, fmt.Sprintf("%s has a grant on %s, whose name is too long to be escaped", e.name, sqltext.Name(schema)))
			}
		}
		if len(literals) == len(e.grants) {
			continue
		}
		for _, schema := range g.schemas {
			patterns, _ := g.matching(e.grants, schema)
			if i := slices.IndexFunc(patterns, func(p string) bool { return e.wouldGain(p, schema) }); i >= 0 {
				found = append(found, fmt.Sprintf("%s would gain privileges on %s through its grant on %s",
					e.name, sqltext.Name(schema), sqltext.Name(patterns[i])))
			}
		}
	}
	return found
}

// wouldGain reports whether turning partial_revokes off would give the grantee new privileges on a
// schema. With the variable off, the server applies a grant on a pattern to every matching schema.
// For example, a client may have granted SELECT on `joe%`, and then revoked it on joe2 alone; the
// grant on `joe%` would restore the access to joe2. A pattern that matches a system schema, such as
// `my%` for mysql, also adds privileges, because earlier releases never applied patterns to system
// schemas.
func (e *grantee) wouldGain(pattern, schema string) bool {
	switch held := e.grants[schema]; {
	case e.grants[pattern]&^held&^e.global == 0:
		return false
	case held != 0: // the server prefers a grant that names the schema exactly, but with active roles it also applies patterns
		return e.inRoles && pattern != sqltext.Pattern(schema)
	}
	return isSystemSchema(schema) || e.notes[expansionKey(pattern, schema)] != nil
}

// isExpansion reports whether a grant on a schema is redundant, because the grantee gets the same
// privileges from its grants on patterns. If several patterns match the schema, each must give
// exactly those privileges, because the server may use any one of them.
func (g *grantTables) isExpansion(e *grantee, schema string) bool {
	patterns, _ := g.matching(e.grants, schema)
	return len(patterns) > 0 && !isSystemSchema(schema) && e.notes[noteKey("o", schema)] == nil &&
		!slices.ContainsFunc(patterns, func(p string) bool { return e.grants[p] != e.grants[schema] })
}

// prepare returns the statements to run just before partial_revokes is turned off. While the
// variable is on, they change no account's access. The statements do two things. First, they record
// in the account attribute phxsql_patterns which grants will become obsolete, so that cleanUp can
// revoke them later. Second, they copy each grant on a schema whose name contains a wildcard
// character, such as my_app, to the escaped name my\_app. Without partial_revokes, the server would
// read the original name as a pattern.
func (g *grantTables) prepare() (statements []string) {
	// hidden marks the schemas on which a grant on a pattern might have no effect. While roles are
	// active, a grant that names the schema exactly overrides the pattern grants of the account and
	// of its other roles.
	hidden := map[string]bool{}
	for _, e := range g.grantees {
		for _, schema := range g.literals(e) {
			hidden[schema] = hidden[schema] || (e.inRoles && !g.isExpansion(e, schema))
		}
	}
	for _, e := range g.grantees {
		var copies []string
		changes := map[string]privileges{}
		for schema := range e.noted("r") {
			changes[noteKey("r", schema)] = 0
		}
		for _, schema := range g.literals(e) {
			switch escaped := sqltext.Pattern(schema); {
			case g.isExpansion(e, schema) && (!e.inRoles || !hidden[schema]):
			case escaped == schema:
				continue
			default:
				copies = append(copies, e.set(escaped, e.grants[schema])...)
			}
			changes[noteKey("r", schema)] = 1
		}
		statements = append(append(statements, e.note(changes)...), copies...)
	}
	return statements
}

// cleanUp returns the statements to run just after partial_revokes is turned off. They revoke the
// obsolete grants that the account attribute phxsql_patterns lists, and then remove that attribute.
func (g *grantTables) cleanUp() (statements []string) {
	for _, e := range g.grantees {
		for _, schema := range slices.Sorted(maps.Keys(e.noted("r"))) {
			statements = append(statements, e.set(schema, 0)...)
		}
		if e.notes != nil {
			statements = append(statements, e.setAttribute("null"))
		}
	}
	return statements
}
