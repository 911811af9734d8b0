package rewrite

import (
	"fmt"
	"testing"
)

func TestWhatPicksTheRowsOfAnUpdate(t *testing.T) {
	for text, want := range map[string]string{
		"UPDATE t SET a = a + 1 WHERE id = ?":                                                "t [id]",
		"/* app */ update `T` set a = 'x where id = 5' where `Id` = 5;":                      "t [id]",
		"UPDATE LOW_PRIORITY IGNORE s.t AS x SET x.a = 1 WHERE x.id = '5' AND x.version = 3": "t [id version]",
		"UPDATE t x SET a = (SELECT b FROM u WHERE c = 1) WHERE s.t.id = 5 AND gone IS NULL": "t [id]",
		"UPDATE t SET a = 1 WHERE gone IS NOT NULL AND id = 5 ORDER BY a LIMIT 1":            "t [id]",
		"UPDATE t SET a = 1":                              " []",
		"UPDATE t SET a = 1 WHERE id = 5 OR a = 2":        " []",
		"UPDATE t SET a = 1 WHERE id = 5 AND b = 1 || 1":  " []",
		"UPDATE t SET a = 1 WHERE id = 5 = 0":             " []",
		"UPDATE t SET a = 1 WHERE id = b":                 " []",
		"UPDATE t SET a = 1 WHERE id = 5b":                " []", // a name
		`UPDATE t SET a = 1 WHERE id = "id"`:              " []", // another one, with ANSI_QUOTES
		"UPDATE t SET a = 1 WHERE NOT id = 5":             " []",
		"UPDATE t SET a = 1 WHERE id = -5":                " []",
		"UPDATE t SET a = 1 WHERE a BETWEEN 1 AND id = 5": " []",
		"UPDATE t SET a = 1 WHERE (id = 5)":               " []",
		"UPDATE t SET a = 1 WHERE id > 5":                 " []",
		"UPDATE t SET a = 1 WHERE @id = 5":                " []",
		"UPDATE t, u SET t.a = 1 WHERE t.id = 5":          " []",
		"UPDATE t JOIN u SET t.a = 1 WHERE t.id = 5":      " []",
		"UPDATE t PARTITION (p) SET a = 1 WHERE id = 5":   " []",
		`UPDATE t SET a = '\' WHERE id = 5`:               " []", // the string may end here or not
		"UPDATE t SET a = 1 /*! WHERE id = 5 */":          " []",
		"UPDATE t SET a = 1 WHERE id = 5; DELETE FROM t":  " []",
		"DELETE FROM t WHERE id = 5":                      " []",
		"SELECT a FROM t WHERE id = 5 FOR UPDATE":         " []",
		"UPDATE": " []",
	} {
		table, columns := PickedBy(text)
		if got := fmt.Sprint(table, " ", columns); got != want {
			t.Errorf("%s: %s, want %s", text, got, want)
		}
	}
}
