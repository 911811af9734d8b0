package logtext

import (
	"strings"
	"testing"
)

func TestSummaryKeepsTablesAndConditions(t *testing.T) {
	columns := strings.Repeat("`t` . `from` , t.where, EXTRACT(DAY FROM d), ", 30) + "'FROM'"
	for text, want := range map[string]string{
		"SELECT # FROM t WHERE id = ?":                             "SELECT … FROM t WHERE id = ?",
		"select distinct # from t":                                 "select distinct … from t",
		"SELECT COUNT(*) FROM (SELECT # FROM t) x":                 "SELECT COUNT(*) FROM (SELECT … FROM t) x",
		"SELECT (SELECT # FROM u), a FROM t UNION SELECT # FROM v": "SELECT … FROM t UNION SELECT … FROM v",
		"UPDATE t SET # WHERE id = 1":                              "UPDATE t SET … WHERE id = 1",
		"INSERT INTO s.t (#) VALUES (...)":                         "INSERT INTO s.t ( … ) VALUES (...)",
		"INSERT INTO t VALUES (#)":                                 "",
		"SELECT a, b FROM t WHERE c IN (#)":                        "",
		"SELECT #":                                                 "",
		"SELECT #; DELETE FROM t":                                  "",
		"SELECT CONCAT(#) FROM t":                                  "",
		"SELECT #) FROM '":                                         "",
	} {
		if got := Summary(strings.ReplaceAll(text, "#", columns)); got != want {
			t.Errorf("%s: got %q, want %q", text, got, want)
		}
	}
}
