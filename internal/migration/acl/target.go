package acl

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/phxsql/phxsql/internal/mysql/catalog"
)

// target is the state of the cluster's server.
type target struct {
	accounts   map[Name]*Account
	converted  []*Account      // accounts whose credentials the import has converted to another authentication plugin
	plugins    map[string]bool // active authentication plugins
	privileges map[string]bool // the privileges that the server supports; nil if they are unknown
	schemas    []string        // all schemas except system schemas
	absent     map[Grant]bool  // grant scopes whose table does not exist; set by the grantable method
	dormant    []string        // grants that were omitted, because their column or routine does not exist
	unlocked   []string        // accounts that are locked only on the source; see Job.Fenced
	lowercase  bool            // lower_case_table_names
	restricts  bool            // true if partial_revokes is on, as in a cluster from an earlier release whose grants are not converted yet
	localhost  bool            // true if all clients appear to the server to come from localhost
}

var systemSchemas = append([]string{"phxsql_import"}, catalog.SystemSchemas...)

// readTarget reads the state of the cluster's server. If q is nil, it returns the state of a new
// cluster that runs the default MySQL version.
func readTarget(ctx context.Context, q Queryer) (*target, error) {
	t := &target{absent: map[Grant]bool{}, accounts: map[Name]*Account{}, plugins: map[string]bool{sha2Password: true, sha256Password: true}}
	if q == nil {
		return t, nil
	}
	accounts, err := Read(ctx, q)
	if err != nil {
		return nil, fmt.Errorf("read the cluster's accounts: %w", err)
	}
	for i := range accounts {
		a := &accounts[i]
		t.accounts[a.Name] = a
		if a.mark().Password != "" {
			t.converted = append(t.converted, a)
		}
	}
	t.privileges = map[string]bool{}
	for text, take := range map[string]func(row){
		"SELECT plugin_name FROM information_schema.plugins WHERE plugin_type = 'AUTHENTICATION' AND plugin_status = 'ACTIVE'": func(r row) {
			t.plugins[r["plugin_name"]] = true
		},

		"SELECT schema_name FROM information_schema.schemata":        func(r row) { t.schemas = append(t.schemas, r["schema_name"]) },
		"SELECT @@lower_case_table_names l, @@skip_networking + 0 s": func(r row) { t.lowercase, t.localhost = r["l"] != "0", r["s"] != "0" },
		"SELECT @@partial_revokes + 0 p":                             func(r row) { t.restricts = r["p"] != "0" },
		"SHOW PRIVILEGES":                                            func(r row) { t.privileges[strings.ToUpper(r["privilege"])] = true },
	} {
		rows, err := query(ctx, q, text)
		if err != nil {
			return nil, fmt.Errorf("examine the cluster's server: %w", err)
		}
		for _, r := range rows {
			take(r)
		}
	}
	t.schemas = slices.DeleteFunc(t.schemas, func(s string) bool { return slices.Contains(systemSchemas, s) })
	return t, nil
}

// grantable reports whether the cluster's server would accept a grant. The server rejects a new
// grant on an object that does not exist, although it keeps existing grants when an object is
// dropped. As an exception, it accepts a grant on a missing table if the grant includes the CREATE
// privilege.
func (t *target) grantable(ctx context.Context, q Queryer, g Grant) (bool, error) {
	if g.Level != Table && routineTypes[g.Level] == "" {
		return !g.Role.root() || t.accounts[g.Role] != nil, nil
	}
	there, err := exists(ctx, q, g)
	if err == nil && !there && g.Level == Table && g.Column == "" && !slices.Contains(systemSchemas, g.Schema) {
		t.absent[g.scope()], there = true, true
	}
	return there, err
}

// exists reports whether the cluster has the table, column, routine or library of a grant.
func exists(ctx context.Context, q Queryer, g Grant) (bool, error) {
	text, args := "tables WHERE table_schema = ? AND table_name = ?", []any{g.Schema, g.Object}
	switch {
	case g.Level == Library:
		if supported, err := catalog.HasLibraries(ctx, q); err != nil || !supported {
			return false, err
		}
		text = "libraries WHERE library_schema = ? AND library_name = ?"
	case g.Level != Table:
		text, args = "routines WHERE routine_schema = ? AND routine_name = ? AND routine_type = ?", append(args, routineTypes[g.Level])
	case g.Column != "":
		text, args = "columns WHERE table_schema = ? AND table_name = ? AND LOWER(column_name) = ?", append(args, g.Column)
	}
	rows, err := query(ctx, q, "SELECT 1 FROM information_schema."+text, args...)
	if err != nil {
		return false, fmt.Errorf("look for %s.%s: %w", g.Schema, g.Object, err)
	}
	return len(rows) > 0, nil
}
