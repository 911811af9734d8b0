package rewrite

import (
	"fmt"
	"strings"
	"testing"

	"github.com/phxsql/phxsql/internal/sql/sqltext"
)

func TestWritesBecomeSelects(t *testing.T) {
	for text, want := range map[string]string{
		"UPDATE /*+ H */ IGNORE t SET a = ?, b = f(?) WHERE c = ? LIMIT 1;":    "SELECT /*+ H */ *, f(?) FROM t WHERE c = ? LIMIT 1 [1 2]",
		"WITH w AS (SELECT ?) DELETE FROM t USING t JOIN w USING (a)":          "WITH w AS (SELECT ?) SELECT * FROM t JOIN w USING (a) [0]",
		"INSERT t (a) VALUES (1), (g(2)) AS n ON DUPLICATE KEY UPDATE a = ?+1": "SELECT 1,g(2) []",
		"INSERT t (SELECT a FROM u FOR SHARE OF u NOWAIT)":                     "(SELECT a FROM u ) []",
		"SELECT a INTO @a, @b FROM t FOR UPDATE":                               "SELECT a FROM t []",
		"SET @a = 1 /*!80000 + 1 */, NAMES utf8mb4":                            "SELECT 1, 1 /*!80000 + 1 */ []",
		"INSERT t SET a = ?, b = DEFAULT":                                      "",
		"UPDATE t SET":                                                         "",
		"DELETE FROM t; DELETE FROM u":                                         "",
	} {
		got := ""
		if s, ok := AsSelect(text, sqltext.Mode{}); ok {
			got = fmt.Sprint(strings.Join(strings.Fields(s.Text), " "), " ", s.Parameters)
		}
		if got != want {
			t.Errorf("%s: %s", text, got)
		}
		for n := range len(text) {
			AsSelect(text[:n], sqltext.Mode{})
		}
	}
}
