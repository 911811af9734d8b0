package upgrade

import (
	"database/sql"
	"errors"
	"slices"
	"strings"
	"testing"

	"github.com/go-sql-driver/mysql"

	"github.com/phxsql/phxsql/internal/harness/testenv"
	"github.com/phxsql/phxsql/internal/lab/drill"
	"github.com/phxsql/phxsql/test/e2e/fixture"
)

// This file has the statements that each stored release has run, and what must follow from them.
// Stored files are never made again, so a new statement needs a condition on the release.

// earlyStatements precede the full backup.
func (r storedRelease) earlyStatements() []string {
	onDelete := "CASCADE"
	if r.noCascade {
		onDelete = "RESTRICT"
	}
	list := []string{
		"CREATE DATABASE shop",
		"CREATE TABLE shop.parent (id INT PRIMARY KEY, name VARCHAR(40), facts JSON, FULLTEXT (name))",
		"CREATE TABLE shop.child (id INT PRIMARY KEY, parent INT, FOREIGN KEY (parent) REFERENCES shop.parent (id) ON DELETE " + onDelete + ")",
		`INSERT INTO shop.parent VALUES (1, 'first', NULL), (2, '第二', '{"price": 1.5}')`,
		"INSERT INTO shop.child VALUES (10, 1), (20, 2), (21, 2)",
		"CREATE FUNCTION shop.children(p INT) RETURNS INT READS SQL DATA RETURN (SELECT COUNT(*) FROM shop.child WHERE parent = p)",
	}
	for _, schema := range []string{"app_1", "appx1", "team1"} {
		list = append(list, "CREATE DATABASE "+schema, "CREATE TABLE "+schema+".t (id INT PRIMARY KEY)")
	}
	list = append(list,
		"CREATE USER everything IDENTIFIED BY 'everything-1', named IDENTIFIED BY 'named-0', pattern IDENTIFIED BY 'pattern-1'",
		"GRANT SELECT, DELETE ON *.* TO everything",
		"GRANT SELECT ON app_1.* TO named",
		"GRANT SELECT ON shop.* TO named",
		"GRANT SELECT ON `team%`.* TO pattern",
	)
	if r.partialRevoke {
		list = append(list, "REVOKE SELECT ON app_1.* FROM everything")
	}
	return list
}

// lateStatements are in the node's log and in the archived log, but neither in mysqld's files nor in
// the full backup.
func (r storedRelease) lateStatements() []string {
	var list []string
	if r.noCascade {
		list = append(list, "DELETE FROM shop.child WHERE parent = 1")
	}
	return append(list,
		"DELETE FROM shop.parent WHERE id = 1",
		"ALTER TABLE shop.child ADD amount DECIMAL(6, 2) NOT NULL DEFAULT 0.25",
		"INSERT INTO shop.parent VALUES (3, 'third', '[]')",
		"INSERT INTO shop.child VALUES (30, 3, 9.99)",
		"ALTER USER named IDENTIFIED BY 'named-1'",
		"REVOKE SELECT ON shop.* FROM named",
		"CREATE USER late IDENTIFIED BY 'late-1'",
		"GRANT SELECT ON app_1.* TO late",
	)
}

const (
	rowsQuery = "SELECT CONCAT((SELECT GROUP_CONCAT(CONCAT_WS(' ', id, name, facts) ORDER BY id) FROM shop.parent), '; ', " +
		"(SELECT GROUP_CONCAT(CONCAT_WS(' ', id, parent, amount) ORDER BY id) FROM shop.child))"
	storedRows      = `2 第二 {"price": 1.5},3 third []; 20 2 0.25,21 2 0.25,30 3 9.99`
	rowsAfterWrites = `3 third [],4 fourth; 30 3 9.99`

	nativeKeysQuery = "SELECT @@innodb_native_foreign_keys"
	// refusedByRule is the statement that a stored rule refuses.
	refusedByRule = "SELECT id FROM shop.parent WHERE name LIKE 'a'"
)

// requireValue checks the single value that a query returns on the read-write port.
func requireValue(t *testing.T, c *drill.Cluster, query, want string) {
	t.Helper()
	var got string
	fixture.NoError(t, fixture.OpenAs(t, c.Nodes[0].RW, c.User, c.Password).QueryRowContext(t.Context(), query).Scan(&got))
	if got != want {
		t.Fatalf("%s gives %s, want %s", query, got, want)
	}
}

func hasNumber(err error, numbers ...uint16) bool {
	e, ok := errors.AsType[*mysql.MySQLError](err)
	return ok && slices.Contains(numbers, e.Number)
}

// checkContent checks everything that both a node and its backups hold. It changes nothing.
func (r storedRelease) checkContent(t *testing.T, c *drill.Cluster) {
	t.Helper()
	requireValue(t, c, rowsQuery, storedRows)
	requireValue(t, c, "SELECT shop.children(2)", "2")
	requireValue(t, c, "SELECT GROUP_CONCAT(id) FROM shop.parent WHERE MATCH (name) AGAINST ('first third')", "3")
	if r.encrypted {
		requireValue(t, c, "SELECT encryption FROM information_schema.innodb_tablespaces WHERE name = 'shop/child'", "Y")
	}
	r.checkAccess(t, c)
	if r.partialRevoke && canRead(t, logIn(t, c, "everything"), "app_1.t") {
		t.Error("the partial revoke is lost")
	}
	r.checkSettings(t, c)
	checkNoRemains(t, c.Nodes[0])
}

// checkNoRemains looks for the procedures and the replication credentials of the builds before 1.0.
func checkNoRemains(t *testing.T, n *drill.Node) {
	t.Helper()
	const query = "SELECT GROUP_CONCAT(name) FROM (SELECT routine_name AS name FROM information_schema.routines " +
		"WHERE routine_schema = 'mysql' AND routine_name RLIKE '^phxsql_(grant|keep_grants|record_patterns|revoke_all|revoke_dynamic)$' " +
		"UNION SELECT 'credentials' FROM mysql.slave_master_info WHERE user_password <> '') AS remains"
	var remains sql.NullString
	fixture.NoError(t, fixture.OpenSocket(t, n).QueryRowContext(t.Context(), query).Scan(&remains))
	if remains.Valid {
		t.Errorf("mysqld still has %s", remains.String)
	}
}

// checkRules applies only to a node, because a restored cluster does not inherit rules.
func (r storedRelease) checkRules(t *testing.T, c *drill.Cluster) {
	t.Helper()
	if !r.hasRules() {
		return
	}
	if err := c.Exec(t.Context(), refusedByRule); err == nil || !strings.Contains(err.Error(), "search") {
		t.Errorf("the statement of the rule 'search' gives %v", err)
	}
	if out := fixture.MustRun(t, t.Context(), c, "rule", "list"); r.minor >= 1 && !strings.Contains(out, "writes") {
		t.Errorf("the rule 'writes' is missing:\n%s", out)
	}
}

func logIn(t *testing.T, c *drill.Cluster, user string) *sql.DB {
	return fixture.OpenAs(t, c.Nodes[0].RW, user, user+"-1")
}

func canRead(t *testing.T, db *sql.DB, table string) bool {
	t.Helper()
	_, err := db.ExecContext(t.Context(), "SELECT * FROM "+table)
	if !hasNumber(err, 1142) {
		fixture.NoError(t, err)
	}
	return err == nil
}

// checkAccess logs in with each stored password, and checks what the account can do.
func (r storedRelease) checkAccess(t *testing.T, c *drill.Cluster) {
	t.Helper()
	if r.minor == firstBuild { // it has ignored the pattern, which takes effect when the master has converted the grants
		testenv.Eventually(t, "the grant on a pattern", func() bool { return canRead(t, logIn(t, c, "pattern"), "team1.t") })
	}
	wildcards := r.minor >= 0 // before 1.0, the underscore in a grant on app_1 matched only itself
	for _, a := range []struct {
		user, table string
		want        bool
	}{
		{"everything", "shop.parent", true},
		{"everything", "appx1.t", true},
		{"named", "app_1.t", true},
		{"named", "appx1.t", wildcards},
		{"named", "shop.parent", false},
		{"late", "app_1.t", true},
		{"late", "appx1.t", wildcards},
		{"pattern", "team1.t", true},
		{"pattern", "shop.parent", false},
	} {
		if got := canRead(t, logIn(t, c, a.user), a.table); got != a.want {
			t.Errorf("%s can read %s: %t, want %t", a.user, a.table, got, a.want)
		}
	}
	if err := fixture.OpenAs(t, c.Nodes[0].RW, "named", "named-0").PingContext(t.Context()); !hasNumber(err, 1045) {
		t.Errorf("a login with a replaced password gives %v", err)
	}
	if _, err := logIn(t, c, "everything").ExecContext(t.Context(), "DELETE FROM mysql.db WHERE user = 'named'"); err == nil {
		t.Error("a global privilege allows changes to the mysql schema")
	}
}

// removePartialRevoke removes the obstacle to the conversion of grants, which the status must name.
func (r storedRelease) removePartialRevoke(t *testing.T, c *drill.Cluster) {
	t.Helper()
	if !r.partialRevoke {
		return
	}
	testenv.Eventually(t, "the status to name the partial revoke", func() bool {
		out, _ := c.Run(t.Context(), "status") // the exit code does not matter
		return strings.Contains(out, "partial revoke")
	})
	if c.Exec(t.Context(), "GRANT SELECT ON `other%`.* TO pattern") == nil {
		t.Error("a grant on a pattern is accepted, although it has no effect")
	}
	fixture.NoError(t, c.Exec(t.Context(), "GRANT SELECT ON app_1.* TO everything"))
}

// checkWrites checks that the foreign key is enforced, and that the stored pattern covers a new schema.
func (r storedRelease) checkWrites(t *testing.T, c *drill.Cluster) {
	t.Helper()
	ctx := t.Context()
	if err := c.Exec(ctx, "INSERT INTO shop.child (id, parent) VALUES (90, 9)"); !hasNumber(err, 1452) {
		t.Errorf("a row without a parent gives %v", err)
	}
	const deleteParent = "DELETE FROM shop.parent WHERE id = 2"
	if r.noCascade {
		if err := c.Exec(ctx, deleteParent); !hasNumber(err, 1451) {
			t.Errorf("deleting a row that has children gives %v", err)
		}
		fixture.NoError(t, c.Exec(ctx, "DELETE FROM shop.child WHERE parent = 2"))
	}
	fixture.NoError(t, c.Exec(ctx, deleteParent, "INSERT INTO shop.parent VALUES (4, 'fourth', NULL)"))
	requireValue(t, c, rowsQuery, rowsAfterWrites)

	testenv.EventuallyNil(t, "the conversion of grants", func() error { return fixture.CheckValue(c, c.Nodes[0], "SELECT @@partial_revokes", "0") })
	fixture.NoError(t, c.Exec(ctx, "CREATE DATABASE team2", "CREATE TABLE team2.t (id INT PRIMARY KEY)"))
	if !canRead(t, logIn(t, c, "pattern"), "team2.t") {
		t.Error("the grant on a pattern does not cover a new schema")
	}
	r.checkAccess(t, c)
}
