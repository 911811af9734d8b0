package binlogserver

import (
	"cmp"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/phxsql/phxsql/internal/mysql/queryevent"
	"github.com/phxsql/phxsql/internal/mysql/rewrite"
	"github.com/phxsql/phxsql/internal/sql/ddl"
	"github.com/phxsql/phxsql/internal/sql/sqltext"
)

// isInternalSchema reports whether all row changes in a schema are made by PhxSQL itself, not by
// applications. One such schema is mysql, in which PhxSQL fills the time zone tables.
func (f *FormerSource) isInternalSchema(name string) bool {
	return name == "mysql" || slices.Contains(f.InternalSchemas, name)
}

// isHousekeeping reports whether a statement is internal to the cluster, and must not run on the
// server that the cluster was migrated from. Examples are statements on an account or schema that
// was created for the migration, and an ALTER USER that sets only the cluster's own "phxsql_"
// attributes.
func (f *FormerSource) isHousekeeping(q queryevent.Query) bool {
	s := sqltext.Tokenize(q.Text, q.Mode)
	account := 0
	switch d := ddl.Parse(s); {
	case d.Kind == ddl.Database:
		return slices.Contains(f.InternalSchemas, d.Object().Schema)
	case d.Is(ddl.Create, ddl.Table), d.Is(ddl.Alter, ddl.Table), d.Is(ddl.Drop, ddl.Table):
		return !d.Unknown && len(d.Objects) == 1 && slices.Contains(f.InternalSchemas, cmp.Or(d.Object().Schema, q.Schema))
	case d.Verb != ddl.Rename && s.Is(d.Keyword, "user"):
		account = d.Next
	case s.Is(0, "grant", "revoke"):
		account = s.Find(1, "to", "from") + 1
	}
	if account == 0 || s.Is(s.Find(account, ",", "as"), ",") { // a comma before AS means several accounts; a comma after AS only separates roles
		return false
	}
	if len(s) == account+5 && s.Is(0, "alter") && s.Is(account+3, "attribute") {
		return strings.HasPrefix(s[account+4].Value(), `{"phxsql_`) || slices.Contains(f.InternalUsers, s[account].Value())
	}
	user, host := s.At(account).Value(), s.At(account+2).Value()
	return slices.Contains(f.InternalUsers, user) || (user == "root" && host == "%" && setsUpDefinerAccount(s)) || liftsRestrictions(s, account)
}

// changesExcluded reports whether a statement may change or drop an object that exists only on the
// server that the cluster was migrated from, because the import excluded that object. The log can
// contain such statements, because some succeed even though the cluster lacks the object: for
// example DROP DATABASE, DROP TABLE IF EXISTS and CREATE OR REPLACE VIEW.
func (f *FormerSource) changesExcluded(q queryevent.Query) bool {
	if f.Migrated == nil {
		return false
	}
	d := q.DDL()
	unconverted := func(n ddl.Name) bool { return strings.ContainsRune(n.Schema+n.Name, utf8.RuneError) }
	switch {
	case !slices.Contains([]ddl.Verb{ddl.Create, ddl.Alter, ddl.Drop, ddl.Rename, ddl.Truncate}, d.Verb):
		return false
	case d.Unknown && d.Kind != "", slices.ContainsFunc(d.Objects, unconverted):
		return true
	case d.Is(ddl.Drop, ddl.Database):
		return !f.Migrated.WholeSchema(d.Object().Schema)
	}
	return slices.ContainsFunc(d.Tables(), func(n ddl.Name) bool { return !f.Migrated.Table(n.Schema, n.Name) }) ||
		slices.ContainsFunc(d.Objects, func(n ddl.Name) bool { return !f.Migrated.Schema(n.Schema) })
}

// liftsRestrictions reports whether a statement is a GRANT that the PhxSQL agent runs to remove an
// account's partial revokes on the mysql schema. Such a GRANT must not reach the server that the
// cluster was migrated from: that server has no partial revokes, and may lack the account.
func liftsRestrictions(s sqltext.Tokens, account int) bool {
	return s.Is(0, "grant") && s.Is(account+3, "as") && rewrite.Reserved(s.At(account+4).Value(), s.At(account+6).Value()) &&
		!slices.ContainsFunc(privileges(s[1:max(s.Find(1, "on"), 1)]), func(p string) bool { return !slices.Contains(rewrite.SystemWrites, p) })
}

// setsUpDefinerAccount reports whether a statement is part of the setup of the locked account
// root@'%'. The PhxSQL agent runs this setup whenever it creates an administrator. The server that
// the cluster was migrated from must not apply the setup, which would change that server's own root
// account.
func setsUpDefinerAccount(s sqltext.Tokens) bool {
	switch {
	case s.Match(0, "create", "user", "if"):
		return s.Match(len(s)-2, "account", "lock")
	case s.Match(0, "revoke", "if"):
		return s.Is(s.Find(0, "on")+1, "mysql")
	}
	return s.Is(0, "grant") && slices.Equal(privileges(s[1:max(s.Find(1, "on"), 1)]), rewrite.AdminPrivileges)
}

// collation maps a collation ID to an ID that the former source knows. MySQL 5.7 lacks the
// collations with an ID of 255 or higher, which all belong to utf8mb4. For that version,
// utf8mb4_0900_bin becomes utf8mb4_bin. The other missing collations become utf8mb4_general_ci,
// which is the default for utf8mb4 in MySQL 5.7.
func (f *FormerSource) collation(id uint16) uint16 {
	const (
		firstUCA9  = 255
		uca9Binary = 309
		generalCI  = 45
		binary     = 46
	)
	switch {
	case f.Version >= versionUCA9 || id < firstUCA9:
		return id
	case id == uca9Binary:
		return binary
	}
	return generalCI
}

// convert rewrites a statement for the server that the cluster was migrated from. It removes
// clauses that were added when the statement was logged, such as START TRANSACTION after CREATE
// TABLE. For MySQL 5.7, it also replaces utf8mb4_0900_ai_ci with utf8mb4_general_ci. The byte slice
// must hold a copy of q.Text, and is changed in place.
func (f *FormerSource) convert(q queryevent.Query, text []byte) {
	if !sqltext.Head(q.Text, q.Mode, 1).Is(0, "grant", "revoke", "create", "alter") {
		return
	}
	s := sqltext.Tokenize(q.Text, q.Mode)
	if s.Is(0, "grant", "revoke") {
		f.convertGrant(s, text)
		return
	}
	if clause := queryevent.StartTransactionClause(s); clause != nil && f.Version < versionAtomicCreate {
		overwrite(text, clause, "")
	}
	const newDefault, oldDefault = "utf8mb4_0900_ai_ci", "utf8mb4_general_ci"
	for i := range s {
		if at := s.Skip(i+1, "="); f.Version < versionUCA9 && s.Is(i, "collate") && strings.EqualFold(s.At(at).Value(), newDefault) {
			overwrite(text, s[at:at+1], oldDefault)
		}
	}
}

// convertGrant rewrites a GRANT or REVOKE for the former source (the server that the cluster was
// migrated from). The cluster substitutes narrower privileges for some global privileges, and
// convertGrant restores the original ones. It also removes the grantor clause (AS account), which
// mysqld logs while partial_revokes is on. The former source has neither partial revokes nor the
// cluster's administrator account.
func (f *FormerSource) convertGrant(s sqltext.Tokens, text []byte) {
	first, on := s.SkipIfExists(1), s.Find(1, "on")
	if on <= first || !s.Match(s.Skip(on+1, "table"), "*", ".", "*") {
		return
	}
	if as := s.Find(on, "as"); as > 0 {
		overwrite(text, s[as:], "")
	}
	names := privileges(s[first:on])
	original := rewrite.OriginalPrivileges(names)
	if f.Version < versionRoles { // remove the role privileges, which this version lacks
		original = slices.DeleteFunc(slices.Clone(original), func(p string) bool { return p == "CREATE ROLE" || p == "DROP ROLE" })
	}
	if len(original) > 0 && !slices.Equal(original, names) {
		overwrite(text, s[first:on], strings.Join(original, ","))
	}
}

// privileges returns the names in a list of privileges, in uppercase.
func privileges(list sqltext.Tokens) (names []string) {
	for _, words := range list.Split(",") {
		var name []string
		for _, w := range words {
			name = append(name, strings.ToUpper(w.Value()))
		}
		names = append(names, strings.Join(name, " "))
	}
	return names
}

// overwrite replaces the tokens within a statement with a replacement text, padded with spaces. It
// does nothing if the replacement does not fit.
func overwrite(text []byte, tokens sqltext.Tokens, with string) {
	if old := text[tokens[0].From:tokens[len(tokens)-1].To()]; len(with) <= len(old) {
		copy(old, with+strings.Repeat(" ", len(old)-len(with)))
	}
}
