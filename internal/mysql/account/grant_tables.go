package account

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	"github.com/phxsql/phxsql/internal/mysql/rewrite"
	"github.com/phxsql/phxsql/internal/mysql/table"
	"github.com/phxsql/phxsql/internal/sql/sqltext"
)

// privileges is a set with one bit for each entry of schemaPrivileges.
type privileges uint32

// schemaPrivileges are the privilege columns of mysql.db, with the names of their privileges. The
// order must not change: it assigns the bits of the type privileges, whose values are stored in
// account attributes (see patternAttribute).
var schemaPrivileges = []struct{ column, name string }{
	{"select_priv", "SELECT"}, {"insert_priv", "INSERT"}, {"update_priv", "UPDATE"}, {"delete_priv", "DELETE"},
	{"create_priv", "CREATE"}, {"drop_priv", "DROP"}, {"references_priv", "REFERENCES"}, {"index_priv", "INDEX"},
	{"alter_priv", "ALTER"}, {"create_tmp_table_priv", "CREATE TEMPORARY TABLES"}, {"lock_tables_priv", "LOCK TABLES"},
	{"create_view_priv", "CREATE VIEW"}, {"show_view_priv", "SHOW VIEW"}, {"create_routine_priv", "CREATE ROUTINE"},
	{"alter_routine_priv", "ALTER ROUTINE"}, {"execute_priv", "EXECUTE"}, {"event_priv", "EVENT"}, {"trigger_priv", "TRIGGER"},
	{"grant_priv", "GRANT OPTION"},
}

// names returns the names of the privileges.
func (p privileges) names() (names []string) {
	for i, known := range schemaPrivileges {
		if p&(1<<i) != 0 {
			names = append(names, known.name)
		}
	}
	return names
}

// privilegeColumns returns an SQL expression for the privileges in a row of mysql.db or mysql.user.
func privilegeColumns() string {
	var terms []string
	for i, p := range schemaPrivileges {
		terms = append(terms, fmt.Sprintf("(%s = 'Y') << %d", p.column, i))
	}
	return strings.Join(terms, " | ")
}

// grantTables holds the part of a server's state that depends on partial_revokes.
type grantTables struct {
	stage    string     // the value of rewrite.ConversionAttribute
	schemas  []string   // all schemas, sorted
	grantees []*grantee // all accounts and roles except the reserved ones
}

// grantee is an account or a role.
type grantee struct {
	name         string // quoted
	global       privileges
	grants       map[string]privileges // the rows of mysql.db, by schema or pattern
	restrictions []restriction
	notes        map[string]any // the value of patternAttribute
	inRoles      bool           // it has a role, or is granted as one
}

// restriction is a partial revoke, as mysql.user stores it.
type restriction struct {
	Database   string
	Privileges []string
}

// createdByPhxSQL reports whether an earlier PhxSQL release may have created this partial revoke. Those
// releases protect the mysql schema by revoking the write privileges on it.
func (r restriction) createdByPhxSQL() bool {
	return r.Database == "mysql" && !slices.ContainsFunc(r.Privileges, func(p string) bool { return !slices.Contains(rewrite.SystemWrites, p) })
}

// readGrantTables reads a server's grants. It uses no table aliases, which LOCK TABLES would forbid.
func readGrantTables(ctx context.Context, q table.Queryer) (*grantTables, error) {
	stage, err := table.Values[string](ctx, q, "SELECT "+stageQuery)
	if err != nil {
		return nil, fmt.Errorf("read the stage of the conversion: %w", err)
	}
	g := &grantTables{stage: stage[0]}
	if g.stage == stageDone {
		return g, nil
	}
	if g.schemas, err = table.Values[string](ctx, q, "SHOW DATABASES"); err != nil {
		return nil, fmt.Errorf("list schemas: %w", err)
	}
	slices.Sort(g.schemas)
	if err := g.readGrantees(ctx, q); err != nil {
		return nil, fmt.Errorf("read the grant tables: %w", err)
	}
	return g, nil
}

func (g *grantTables) readGrantees(ctx context.Context, q table.Queryer) error {
	type row struct {
		user, host, text string
		held             privileges
	}
	var users, grants, roles []row
	for query, rows := range map[string]*[]row{
		"SELECT user, host, IFNULL(user_attributes, '{}'), " + privilegeColumns() + " FROM mysql.user ORDER BY user, host":            &users,
		"SELECT user, host, db, " + privilegeColumns() + " FROM mysql.db":                                                             &grants,
		"SELECT IF(n, from_user, to_user), IF(n, from_host, to_host), '', 0 FROM mysql.role_edges, (SELECT 0 n UNION SELECT 1) sides": &roles,
	} {
		var err error
		if *rows, err = table.Collect(ctx, q, query, nil, func(r *row) []any { return []any{&r.user, &r.host, &r.text, &r.held} }); err != nil {
			return err
		}
	}
	name := func(r row) string { return sqltext.Name(r.user) + "@" + sqltext.Name(strings.ToLower(r.host)) }
	byName := map[string]*grantee{}
	for _, r := range users {
		if rewrite.Reserved(r.user, r.host) {
			continue
		}
		var attributes struct {
			Restrictions []restriction
			Metadata     map[string]any
		}
		if err := json.Unmarshal([]byte(r.text), &attributes); err != nil {
			return fmt.Errorf("attributes of %s: %w", name(r), err)
		}
		e := &grantee{name: name(r), global: r.held, grants: map[string]privileges{}, restrictions: attributes.Restrictions}
		e.notes, _ = attributes.Metadata[patternAttribute].(map[string]any)
		byName[e.name], g.grantees = e, append(g.grantees, e)
	}
	for _, r := range grants {
		if e := byName[name(r)]; e != nil && r.held != 0 {
			e.grants[r.text] = r.held
		}
	}
	for _, r := range roles {
		if e := byName[name(r)]; e != nil {
			e.inRoles = true
		}
	}
	return nil
}
