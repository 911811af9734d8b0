package agent

import (
	"cmp"
	"context"
	"database/sql"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/admin/config"
)

// logCascades makes MySQL 9.6 and later log the changes that foreign keys make, so that an undo can
// revert them.
func logCascades(cfg *config.Config) {
	cfg.Engine.Options = map[string]string{"loose_innodb_native_foreign_keys": "OFF"}
}

// undoTester undoes transactions on a node through the admin API.
type undoTester struct {
	*testing.T
	node *node
	conn *sql.Conn
}

func (u *undoTester) exec(statements ...string) {
	u.Helper()
	for _, q := range statements {
		if _, err := u.conn.ExecContext(u.Context(), q); err != nil {
			u.Fatalf("%s: %v", q, err)
		}
	}
}

// last runs the statements in one transaction. It returns the GTID of the last transaction in the
// log that has changed the given table.
func (u *undoTester) last(table string, statements ...string) string {
	u.Helper()
	u.exec("START TRANSACTION")
	u.exec(statements...)
	u.exec("COMMIT")
	var name string
	if err := api.FindChanges.Call(u.Context(), u.node.client, api.LogQuery{Tables: []string{table}},
		func(c api.LogChange) error { name = c.GTID; return nil }); err != nil {
		u.Fatal(err)
	}
	return name
}

func (u *undoTester) rows(query string) string {
	u.Helper()
	var text sql.NullString
	if err := u.conn.QueryRowContext(u.Context(), query).Scan(&text); err != nil {
		u.Fatalf("%s: %v", query, err)
	}
	return text.String
}

func (u *undoTester) undo(req api.UndoRequest, rows, changed int) api.UndoResult {
	u.Helper()
	res, err := api.Undo.Call(u.Context(), u.node.client, req)
	if err != nil || res.Rows != rows || res.Changed != changed || res.Committed != req.Commit || len(res.Steps) != rows+changed {
		u.Fatalf("undo of %s: %v, %+v", req.GTIDs, err, res)
	}
	return res
}

// checksum returns the checksum of a table's rows.
func (u *undoTester) checksum(table string) string {
	u.Helper()
	var name, sum string
	if err := u.conn.QueryRowContext(u.Context(), "CHECKSUM TABLE "+table).Scan(&name, &sum); err != nil {
		u.Fatal(err)
	}
	return sum
}

// undoesTransactions tests undo on the tables that findsRows has created.
func undoesTransactions(t *testing.T, ctx context.Context, n *node, db *sql.DB) {
	conn, err := db.Conn(ctx)
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	u := &undoTester{t, n, conn}
	u.exec("USE shop")
	for _, table := range []string{"shop.kinds", "shop.turned", "shop.nokey"} {
		u.everyType(table)
	}
	u.changedSince()
	u.withForeignKeys()
	u.refusals()
	u.findsStatements()
	u.findsKeys()
	u.summarizes()
	u.warnsOfMissingBackups()
}

// everyType checks that undoing a DELETE restores a table exactly.
func (u *undoTester) everyType(table string) {
	u.Helper()
	before, count := u.checksum(table), 0
	if err := u.conn.QueryRowContext(u.Context(), "SELECT COUNT(*) FROM "+table).Scan(&count); err != nil || count == 0 {
		u.Fatal(count, err)
	}
	gone := u.last(table, "DELETE FROM "+table)
	u.undo(api.UndoRequest{GTIDs: gone}, count, 0)
	if n := u.rows("SELECT COUNT(*) FROM " + table); n != "0" {
		u.Fatalf("%s has %s rows after a dry run of undo", table, n)
	}
	u.undo(api.UndoRequest{GTIDs: gone, Commit: true}, count, 0)
	if after := u.checksum(table); after != before {
		u.Errorf("%s is not what it was: %s, %s", table, before, after)
	}
	// The undo above was committed as a new transaction. Preview an undo of that new transaction.
	// The preview must find no conflicts, which shows that every column type is compared correctly.
	back := u.last(table)
	u.undo(api.UndoRequest{GTIDs: back}, count, 0)
}

func (u *undoTester) changedSince() {
	u.Helper()
	const all = "SELECT GROUP_CONCAT(id, '=', x ORDER BY id) FROM shop.since"
	u.exec("CREATE TABLE since (id INT PRIMARY KEY, x VARCHAR(9), UNIQUE (x))", "INSERT INTO since VALUES (1,'a'),(2,'b'),(3,'c'),(4,'d')")
	wrong := u.last("shop.since", "SAVEPOINT a", "UPDATE since SET x = CONCAT(x, x)", "SAVEPOINT b",
		"DELETE FROM since", "ROLLBACK TO b", "DELETE FROM since WHERE id = 4", "INSERT INTO since VALUES (5, 'e')")
	u.exec("UPDATE since SET x = 'new' WHERE id = 2", "DELETE FROM since WHERE id = 3",
		"INSERT INTO since VALUES (4, 'again')", "UPDATE since SET x = 'f' WHERE id = 5")
	u.undo(api.UndoRequest{GTIDs: wrong}, 1, 5) // row 4 has two changes
	var refused *api.Error
	_, err := api.Undo.Call(u.Context(), u.node.client, api.UndoRequest{GTIDs: wrong, Commit: true})
	if got := u.rows(all); got != "1=aa,2=new,4=again,5=f" || !errors.As(err, &refused) ||
		refused.Name != "undo_conflict" || !strings.Contains(refused.Reason, "shop.since id=2") {
		u.Errorf("after an undo with conflicts: %s; %v", got, err)
	}
	u.undo(api.UndoRequest{GTIDs: wrong, Commit: true, Overwrite: true}, 6, 0)
	if got := u.rows(all); got != "1=a,2=b,3=c,4=d" {
		u.Errorf("overwritten: %s", got)
	}
}

func (u *undoTester) withForeignKeys() {
	u.Helper()
	u.exec("CREATE TABLE parent (id INT PRIMARY KEY)",
		"CREATE TABLE child (id INT PRIMARY KEY, p INT, FOREIGN KEY (p) REFERENCES parent (id) ON DELETE CASCADE)",
		"CREATE TABLE seen (n INT AUTO_INCREMENT PRIMARY KEY, id INT)",
		"CREATE TRIGGER gone AFTER DELETE ON parent FOR EACH ROW INSERT INTO seen (id) VALUES (OLD.id)",
		"CREATE TRIGGER made AFTER INSERT ON parent FOR EACH ROW INSERT INTO seen (id) VALUES (NEW.id)")
	made := u.last("shop.parent", "INSERT INTO parent VALUES (1), (2)")
	u.exec("INSERT INTO child VALUES (10, 1), (11, 1)")
	var refused *api.Error
	if _, err := api.Undo.Call(u.Context(), u.node.client, api.UndoRequest{GTIDs: made, Commit: true}); !errors.As(err, &refused) ||
		refused.Name != "cannot_undo" || !strings.Contains(refused.Reason, "child") {
		u.Errorf("undo deletes a parent row that has children: %v", err)
	}
	const all = "SELECT CONCAT_WS('/', (SELECT GROUP_CONCAT(id) FROM shop.parent), (SELECT GROUP_CONCAT(id ORDER BY id) FROM shop.child), " +
		"(SELECT COUNT(*) FROM shop.seen))"
	gone := u.last("shop.parent", "DELETE FROM parent WHERE id = 1")
	if _, err := api.Undo.Call(u.Context(), u.node.client, api.UndoRequest{GTIDs: gone, Commit: true}); err != nil {
		if u.rows("SELECT 0 /*!90600 + 1 */") == "0" && strings.Contains(err.Error(), "did not log cascades") {
			return // this MySQL release does not log cascaded foreign key changes
		}
		u.Fatal(err)
	}
	if got := u.rows(all); got != "1,2/10,11/2" {
		u.Errorf("after a cascade was undone: %s", got)
	}
}

// findsStatements checks that a search by key also returns the statements that affected the row.
func (u *undoTester) findsStatements() {
	u.Helper()
	u.exec("CREATE DATABASE gone", "CREATE TABLE gone.t (id INT PRIMARY KEY)",
		"XA START 'z'", "INSERT gone.t VALUES (1), (2)", "XA END 'z'", "XA PREPARE 'z'",
		"XA ROLLBACK 'z'", "TRUNCATE gone.t", "DROP DATABASE gone")
	var found []string
	err := api.FindChanges.Call(u.Context(), u.node.client, api.LogQuery{Tables: []string{"gone.t"}, Keys: []string{"1"}}, func(c api.LogChange) error {
		found = append(found, cmp.Or(c.Text, c.Kind))
		return nil
	})
	if got := strings.Join(found, "; "); err != nil || got != "insert; XA ROLLBACK X'7a',X'',1; TRUNCATE gone.t; DROP DATABASE gone" {
		u.Errorf("found %s: %v", got, err)
	}
}

// findsKeys checks that a search compares strings by their collations, and accepts composite keys.
func (u *undoTester) findsKeys() {
	u.Helper()
	u.exec("CREATE TABLE named (a INT, b INT, ci VARCHAR(9) CHARSET latin1, cs VARCHAR(9) COLLATE utf8mb4_bin, PRIMARY KEY (b, a))",
		"INSERT named VALUES (23, 1, 'JOSÉ', 'ANN')")
	for key, want := range map[string]string{"1,23": api.LogInsert, "23,1": "", "ci=jose": api.LogInsert, "cs=ann": api.LogNote} {
		got := ""
		err := api.FindChanges.Call(u.Context(), u.node.client, api.LogQuery{Tables: []string{"shop.named"}, Keys: []string{key}},
			func(c api.LogChange) error { got += c.Kind; return nil })
		if err != nil || got != want {
			u.Errorf("%s: found %q, want %q: %v", key, got, want, err)
		}
	}
}

// summarizes checks the summary of a search by pattern, and the warnings about names.
func (u *undoTester) summarizes() {
	u.Helper()
	u.exec("CREATE TABLE sum_a (id INT PRIMARY KEY, x INT, y INT)", "CREATE TABLE sum_b LIKE sum_a", "CREATE TABLE quiet (id INT)")
	q := api.LogQuery{From: time.Now(), Tables: []string{"shop.sum_?", "shop.quiet", "shop.Quiet", "shop.typo"}, Summary: true, Warnings: true}
	u.last("shop.sum_a", "INSERT sum_a VALUES (1, 0, 0), (2, 0, 0)", "INSERT sum_b SELECT * FROM sum_a", "UPDATE sum_a SET y = 1",
		"DELETE FROM sum_b LIMIT 1", "INSERT seen (id) VALUES (0)", "INSERT sum_a VALUES (3, 0, 0)")
	var found []string
	err := api.FindChanges.Call(u.Context(), u.node.client, q, func(c api.LogChange) error {
		found = append(found, cmp.Or(c.Text, fmt.Sprintf("%s %s %d %v", c.Kind, c.Table, c.Rows, c.Columns)))
		return nil
	})
	const unknown = " matches no table, neither in the cluster nor in the searched log"
	if want := []string{
		"insert shop.sum_a 3 []", "insert shop.sum_b 2 []", "update shop.sum_a 2 [y]", "delete shop.sum_b 1 []",
		"shop.Quiet" + unknown + "; names are case-sensitive, and there is a table shop.quiet", "shop.typo" + unknown,
	}; err != nil || !slices.Equal(found, want) {
		u.Errorf("found %q: %v", found, err)
	}
}

// warnsOfMissingBackups checks that the lack of backups is a notice, and not a problem.
func (u *undoTester) warnsOfMissingBackups() {
	u.Helper()
	st, err := u.node.client.Status(u.Context())
	if err != nil {
		u.Fatal(err)
	}
	isIt := func(p api.Problem) bool { return p.Name == "backups_off" }
	if m := st.Members[0]; !slices.ContainsFunc(m.Notices, isIt) || slices.ContainsFunc(slices.Concat(st.Problems, m.Problems), isIt) {
		u.Errorf("notices: %v, problems: %v", m.Notices, m.Problems)
	}
}

func (u *undoTester) refusals() {
	u.Helper()
	ddl := u.last("shop.kinds", "ALTER TABLE kinds COMMENT 'x'")
	changed := u.last("shop.since", "DELETE FROM since")
	u.exec("ALTER TABLE since ADD y INT NOT NULL")
	for gtids, why := range map[string]string{
		ddl: "more than row changes", changed: "columns of shop.since have changed", "6e3b1a5e-7c1d-11f0-8a52-0242ac120002:1": "does not contain",
	} {
		var refused *api.Error
		if _, err := api.Undo.Call(u.Context(), u.node.client, api.UndoRequest{GTIDs: gtids}); !errors.As(err, &refused) ||
			!strings.Contains(refused.Reason, why) || refused.Hint == "" {
			u.Errorf("%s: %v", why, err)
		}
	}
}
