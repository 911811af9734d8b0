package proxy

import (
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/go-sql-driver/mysql"
)

// MyBatis's selectKey reads the ID of a stored row with another statement. The last upsert reports one affected row and
// an ID, like an insert, but has only assigned NULL again.
func TestLastInsertIDSurvivesFailovers(t *testing.T) {
	defineObject(t, "TABLE t.entries", "(id INT AUTO_INCREMENT PRIMARY KEY, u INT UNIQUE, d INT DEFAULT 7)")
	n := startClaimingNodes(t)
	const first = "INSERT INTO entries (u, d) VALUES (1, NULL), (2, NULL)|INSERT INTO entries (u) VALUES (3)|"
	for i, c := range []struct {
		statements string
		kept       bool
	}{
		{"DO 0", true},
		{"BEGIN|INSERT INTO entries (u) VALUES (4)|COMMIT", true},
		{"INSERT INTO entries (id) VALUES (40)", true},
		{"BEGIN|INSERT INTO entries (u) VALUES (1) ON DUPLICATE KEY UPDATE d = NULL", false},
	} {
		n.exec(t, "TRUNCATE t.entries")
		statements := strings.Split(first+c.statements, "|")
		undisturbed, want := n.connect(i, append(statements, "SELECT LAST_INSERT_ID()")...)
		n.ask(undisturbed, "ROLLBACK")
		undisturbed.Close()
		n.exec(t, "TRUNCATE t.entries")
		conn, _ := n.connect(i, statements...)
		for range 2 {
			n.failOver()
			if got := n.ask(conn, "SELECT LAST_INSERT_ID()"); got != want && (c.kept || !strings.HasPrefix(got, "error")) {
				t.Errorf("%s: got %s, want %s", c.statements, got, want)
			}
		}
		n.ask(conn, "ROLLBACK")
		conn.Close()
	}
}

// A constant takes the place of a lost ROW_COUNT(), and must give the same column.
func TestLostRowCountKeepsItsColumn(t *testing.T) {
	defineObject(t, "TABLE t.counted_rows", "(n INT)")
	n := startNodes(t)
	for _, query := range []string{"select row_count ( )", "SELECT ROW_COUNT() AS `a b`;", "SELECT ROW_COUNT() n; DO 0"} {
		var results [][]string
		for _, moves := range []bool{false, true} {
			conn, err := openDB(t, n.all[0].rw, "sha2", func(c *mysql.Config) { c.MultiStatements = true }).Conn(t.Context())
			if err == nil {
				_, err = conn.ExecContext(t.Context(), "INSERT INTO counted_rows VALUES (1), (2), (3)")
			}
			if err != nil {
				t.Fatal(err)
			}
			if moves {
				n.switchOver(t)
			}
			rows, err := conn.QueryContext(t.Context(), query)
			if err != nil {
				t.Fatalf("%s: %v", query, err)
			}
			columns, _ := rows.ColumnTypes()
			var count string
			if !rows.Next() || rows.Scan(&count) != nil || rows.Err() != nil {
				t.Fatalf("%s has no row", query)
			}
			nullable, _ := columns[0].Nullable()
			results = append(results, []string{count, columns[0].Name(), columns[0].DatabaseTypeName(), strconv.FormatBool(nullable)})
			rows.Close()
			conn.Close()
		}
		if !slices.Equal(results[0], results[1]) {
			t.Errorf("%s: got %q, want %q", query, results[1], results[0])
		}
	}
}

// A driver reports the error of its own query as that of the preceding write.
func TestSessionThatEndsForLostValueDoesNotDenyEarlierWrite(t *testing.T) {
	n := startClaimingNodes(t)
	conn, _ := n.connect(0, "DO LAST_INSERT_ID(5)")
	n.failOver()
	var err error
	for range 3 {
		_, err = conn.ExecContext(t.Context(), "DO LAST_INSERT_ID()")
	}
	if err == nil || !strings.Contains(err.Error(), "1053") || !strings.Contains(err.Error(), "earlier commits are not affected") ||
		strings.Contains(err.Error(), "nothing was done") {
		t.Errorf("got %v", err)
	}
}
