package accountdiff

import (
	"errors"
	"fmt"
	"slices"
	"strings"
)

// exception is a documented case in which the cluster behaves differently from a stock MySQL
// server. The constants list all cases, each with the behavior that the test requires instead.
type exception string

const (
	// forbiddenGrant is a GRANT of one of forbiddenPrivileges. It must fail and change nothing.
	forbiddenGrant exception = "GRANT of a privilege that clients cannot hold"
	// untranslatedGrant is a GRANT or REVOKE of ALL, RELOAD or REPLICATION SLAVE in a routine's
	// dynamic SQL. The proxy normally rewrites such a statement to use other privileges (see the
	// variable equivalents), but it cannot rewrite SQL inside a routine. The same applies to a REVOKE
	// of one of forbiddenPrivileges. The statement may fail. If it fails, it must change nothing, and error
	// 1045 must have a remedy.
	untranslatedGrant exception = "ALL, RELOAD or REPLICATION SLAVE in the dynamic SQL of a routine"
	// outdatedID is a KILL inside a stored routine that names a connection ID from before a change
	// of master, or from the handshake of an account at localhost. The KILL may fail with error
	// 1094, or with 1095 if one of the node's own threads now has that ID. If the session still
	// exists, the error must have a remedy. A KILL that fails must not end any session.
	outdatedID exception = "KILL of an ID from an earlier master in a routine"
	// ambiguousID is a KILL whose connection ID has been assigned to two different sessions. The
	// cluster may refuse the KILL as ambiguous. While any such ID exists, the cluster may also
	// refuse every KILL inside a stored routine. A refused KILL must not end any session.
	ambiguousID exception = "KILL of an ID that can mean several sessions"
	// changedAccount is a session that could not log in again, because its account or roles have
	// changed. The cluster may close such a session at a change of master.
	changedAccount exception = "session of a changed account closed"
	// lostState is a session that is connected through the failed node, or that has called a stored
	// routine. The cluster may close such a session at a failover.
	lostState exception = "session closed by a failover"
	// lostValue is a call of a routine with dynamic SQL, in a session that has survived a failover.
	// The session's LAST_INSERT_ID() was lost in the failover, and the dynamic SQL might read that
	// value. The proxy may therefore close the session instead of running the routine.
	lostValue exception = "dynamic SQL in a routine after a failover"
	// possibleTransaction is a session in which a CALL or EXECUTE has failed, and no statement has
	// succeeded since. An ERR packet has no status flags, so the proxy cannot tell whether the
	// failed statement began a transaction. After a failover, the session may therefore receive
	// error 1213 (transaction rolled back).
	possibleTransaction exception = "error 1213 after a failed CALL and a failover"
	// undefinedOrder is a user who has grants on two schema patterns that MySQL ranks equally, such
	// as ad_a and ad__. MySQL uses the first pattern that matches, and the order of such patterns
	// can change whenever MySQL reloads the grant tables. The cluster may therefore deny access
	// where the stock server allows it, or vice versa. The test sequence then ends without
	// reporting a difference.
	undefinedOrder exception = "overlapping patterns whose order MySQL does not define"
)

// errUndefinedOrder ends a sequence whose outcome depends on the undefined order of grant patterns
// (see undefinedOrder). It is not reported as a difference.
var errUndefinedOrder = errors.New(string(undefinedOrder))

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
