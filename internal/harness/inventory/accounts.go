package inventory

import (
	"context"
	"errors"
	"fmt"
	"regexp"
	"strings"
	"unicode"

	"github.com/go-sql-driver/mysql"
)

// Accounts lists accounts with their options, roles and privileges. A grant on a schema pattern,
// such as shop%, is listed as one grant per matching schema, because a cluster stores such a grant
// in that form. The list omits stale rows of the grant tables that no statement can recreate: roles
// of a dropped account, and grants on a dropped column.
func Accounts(r *reader) {
	selected := func(table, column string) []record {
		return r.query(fmt.Sprintf("SELECT * FROM mysql.%s WHERE %s LIKE '%s%%'", table, column, r.AccountPrefix))
	}
	grant := func(row record, privilege, on string) {
		r.facts["grant "+strings.ToLower(privilege)+" on "+on+" to "+row.join("user host", "@")] = ""
	}
	flags := func(row record, on string) {
		for column, value := range row {
			if privilege, ok := strings.CutSuffix(column, "_priv"); ok && value == "Y" {
				grant(row, privilege, on)
			}
		}
	}
	list := func(row record, column, on string) {
		for _, privilege := range strings.FieldsFunc(row[column], func(c rune) bool { return c == ',' }) {
			grant(row, privilege, on)
		}
	}
	exists := func(account string) bool { _, ok := r.facts["account "+account]; return ok }
	for _, row := range selected("user", "user") {
		r.add("account "+row.join("user host", "@"), row,
			"ssl_type max_questions max_updates max_connections max_user_connections password_expired password_lifetime account_locked")
		flags(row, "*.*")
	}
	schemas := r.query("SELECT schema_name FROM information_schema.schemata WHERE schema_name" + userSchema)
	literal := len(r.query("SHOW GLOBAL VARIABLES WHERE variable_name = 'partial_revokes' AND value = 'ON'")) > 0 // the server ignores wildcards
	for _, row := range selected("db", "user") {
		for _, s := range schemas {
			if (literal && row["db"] == s["schema_name"]) || (!literal && like(row["db"]).MatchString(s["schema_name"])) {
				flags(row, s["schema_name"]+".*")
			}
		}
	}
	for _, row := range selected("tables_priv", "user") {
		list(row, "table_priv", row.join("db table_name", "."))
	}
	columns := map[string]bool{}
	for _, row := range r.query("SELECT table_schema, table_name, column_name FROM information_schema.columns WHERE table_schema" + userSchema) {
		columns[row.join("table_schema table_name column_name", ".")] = true
	}
	for _, row := range selected("columns_priv", "user") {
		if column := row.join("db table_name column_name", "."); columns[column] {
			list(row, "column_priv", column)
		}
	}
	for _, row := range selected("procs_priv", "user") {
		list(row, "proc_priv", row.join("routine_type db routine_name", "."))
	}
	if r.Legacy {
		return
	}
	for _, row := range selected("global_grants", "user") {
		grant(row, row["priv"], "*.*")
	}
	for _, row := range selected("role_edges", "to_user") {
		if account := row.join("to_user to_host", "@"); exists(account) {
			r.add("role "+row.join("from_user from_host", "@")+" of "+account, row, "with_admin_option")
		}
	}
	for _, row := range selected("default_roles", "user") {
		if account := row.join("user host", "@"); exists(account) {
			r.facts["default role "+row.join("default_role_user default_role_host", "@")+" of "+account] = ""
		}
	}
}

var wildcards = strings.NewReplacer(`\\_`, "_", `\\%`, "%", "_", ".", "%", ".*")

func like(pattern string) *regexp.Regexp {
	return regexp.MustCompile("^" + wildcards.Replace(regexp.QuoteMeta(pattern)) + "$")
}

// Logins tries each password for each account at a TCP address, and lists whether the login
// succeeds.
func Logins(addr string, passwords []string) Part {
	return func(r *reader) {
		for _, row := range r.query("SELECT DISTINCT user FROM mysql.user WHERE user LIKE '" + r.AccountPrefix + "%'") {
			if r.ASCIILogins && strings.ContainsFunc(row["user"], func(c rune) bool { return c > unicode.MaxASCII }) {
				continue
			}
			for _, password := range passwords {
				answer, err := login(r.ctx, addr, row["user"], password)
				r.facts[fmt.Sprintf("login of %s with %q", row["user"], password)] = answer
				r.err = errors.Join(r.err, err)
			}
		}
	}
}

func login(ctx context.Context, addr, user, password string) (answer string, err error) {
	config := mysql.NewConfig()
	config.Net = "tcp"
	config.Addr = addr
	config.User = user
	config.Passwd = password
	config.Logger = &mysql.NopLogger{}
	connector, err := mysql.NewConnector(config)
	if err != nil {
		return "", err
	}
	conn, err := connector.Connect(ctx)
	if _, refused := errors.AsType[*mysql.MySQLError](err); refused {
		return "refused", nil
	}
	if err != nil {
		return "", fmt.Errorf("log in as %s: %w", user, err)
	}
	return "accepted", conn.Close()
}
