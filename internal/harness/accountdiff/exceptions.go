package accountdiff

import (
	"errors"
	"fmt"
	"slices"
	"strings"
)

// errUndefinedOrder ends a sequence whose outcome depends on the undefined order of grant patterns
// (see exception.UndefinedOrder). It is not reported as a difference.
var errUndefinedOrder = errors.New("overlapping patterns whose order MySQL does not define")

// accessDenied lists the errors for missing privileges on a schema, table, column or routine.
var accessDenied = []uint16{1044, 1142, 1143, 1370}

// hasEqualPatterns reports whether two grants of the user have patterns of equal rank. MySQL ranks a
// pattern by the position of its first wildcard.
func (r *runner) hasEqualPatterns(user string) bool {
	admin, err := r.session("")
	if err != nil {
		return false
	}
	seen := map[string]bool{}
	for _, grant := range admin.stock.query(r.ctx, "SELECT host, db FROM mysql.db WHERE user = "+literal(user)).rows {
		host, pattern, _ := strings.Cut(grant, " | ")
		wildcard := strings.IndexAny(strings.ReplaceAll(pattern, `\_`, "--"), "_%")
		rank := fmt.Sprint(host, " ", wildcard)
		if wildcard >= 0 && seen[rank] {
			return true
		}
		seen[rank] = true
	}
	return false
}

var forbiddenPrivileges = []string{"SUPER", "FILE", "SHUTDOWN", "SYSTEM_VARIABLES_ADMIN", "SYSTEM_USER", "BINLOG_ADMIN"}

// equivalents maps each global privilege that the cluster replaces, such as RELOAD, to its
// replacements. The test grants the replacements directly on the stock server.
var equivalents = map[string]string{
	"RELOAD":            "FLUSH_OPTIMIZER_COSTS, FLUSH_STATUS, FLUSH_TABLES, FLUSH_USER_RESOURCES",
	"REPLICATION SLAVE": "GROUP_REPLICATION_STREAM",
	"ALL": "SELECT, INSERT, UPDATE, DELETE, CREATE, DROP, PROCESS, REFERENCES, INDEX, ALTER, SHOW DATABASES, " +
		"CREATE TEMPORARY TABLES, LOCK TABLES, EXECUTE, REPLICATION CLIENT, CREATE VIEW, SHOW VIEW, CREATE ROUTINE, " +
		"ALTER ROUTINE, CREATE USER, EVENT, TRIGGER, CREATE ROLE, DROP ROLE, ALLOW_NONEXISTENT_DEFINER, " +
		"APPLICATION_PASSWORD_ADMIN, CONNECTION_ADMIN, FLUSH_OPTIMIZER_COSTS, FLUSH_PRIVILEGES, FLUSH_STATUS, FLUSH_TABLES, " +
		"FLUSH_USER_RESOURCES, GROUP_REPLICATION_STREAM, ROLE_ADMIN, SET_ANY_DEFINER, SHOW_ROUTINE, XA_RECOVER_ADMIN",
}

// sameRows compares the rows of a result. In SHOW GRANTS, the cluster displays RELOAD and
// REPLICATION SLAVE where the stock server has been granted their equivalents. Such results must
// have the same global privileges, each with the same grant option. The step roundTrip compares the
// exact text.
func sameRows(cluster, stock []string) bool {
	displays := func(row string) bool {
		return strings.Contains(row, "RELOAD") || strings.Contains(row, "REPLICATION SLAVE")
	}
	if !slices.ContainsFunc(cluster, displays) {
		return slices.Equal(cluster, stock)
	}
	return slices.Equal(singleGrants(cluster), singleGrants(stock))
}

// singleGrants returns one sorted row for each global privilege other than USAGE, with the
// equivalents in place of RELOAD and REPLICATION SLAVE. The other rows follow unchanged.
func singleGrants(rows []string) []string {
	var global, others []string
	for _, row := range rows {
		list, grantee, isGlobal := strings.Cut(strings.TrimPrefix(row, "GRANT "), " ON *.* ")
		if !isGlobal {
			others = append(others, row)
			continue
		}
		for _, name := range []string{"RELOAD", "REPLICATION SLAVE"} {
			list = strings.Replace(list, name, equivalents[name], 1)
		}
		for name := range strings.SplitSeq(list, ",") {
			if name != "USAGE" {
				global = append(global, strings.TrimSpace(name)+" "+grantee)
			}
		}
	}
	slices.Sort(global)
	return append(global, others...)
}
