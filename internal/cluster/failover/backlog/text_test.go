package backlog

import (
	"strings"
	"testing"
	"unicode"
	"unicode/utf8"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/sql/sqltext"
)

func TestStatementsAreDescribedWithoutLiterals(t *testing.T) {
	for text, want := range map[string]api.Operation{
		"/* pw */ alter table t\n add c CHAR(9) DEFAULT 'pw' COMMENT \"pw\"": {Kind: "ALTER TABLE",
			Table: "d.t", Statement: "alter table t add c CHAR(9) DEFAULT ? COMMENT ?"},
		"CREATE UNIQUE INDEX i ON `a b`.`\x1b[2J\xff` (c)": {Kind: "CREATE INDEX",
			Table: "a b.?[2J?", Statement: "CREATE UNIQUE INDEX i ON `a b`.`?[2J?` (c)"},
		"ALTER TABLE t ALTER c SET DEFAULT 0x7077, COMMENT 'cut of": {Kind: "ALTER TABLE",
			Table: "d.t", Statement: "ALTER TABLE t ALTER c SET DEFAULT ?, COMMENT ?"},
		"OPTIMIZE LOCAL TABLE x.t":                                 {Kind: "OPTIMIZE TABLE", Table: "x.t", Statement: "OPTIMIZE LOCAL TABLE x.t"},
		"CREATE TABLE `t` (`secret` varchar(6)) START TRANSACTION": {Kind: "CREATE TABLE", Table: "d.t"},
		"DROP TABLE IF EXISTS t":                                   {Kind: "DROP TABLE", Table: "d.t", Statement: "DROP TABLE IF EXISTS t"},
		"ALTER USER u IDENTIFIED WITH x AS 0x7077":                 {Kind: "ALTER USER"},
		"TRUNCATE t":          {Kind: "TRUNCATE", Table: "d.t", Statement: "TRUNCATE t"},
		"SET PASSWORD = 'pw'": {Kind: "SET"},
		"":                    {Kind: "statement"},
	} {
		if got := describeStatement(text, sqltext.Mode{}, "d"); got != want {
			t.Errorf("%q:\n got %#v\nwant %#v", text, got, want)
		}
	}
}

func FuzzDescribeStatement(f *testing.F) {
	f.Add("ALTER TABLE `\u202e` ADD c INT" + strings.Repeat(", ADD é INT", 99))
	f.Add("CREATE INDEX")
	f.Fuzz(func(t *testing.T, text string) {
		op := describeStatement(text, sqltext.Mode{}, text)
		for _, s := range []string{op.Kind, op.Statement, op.Table} {
			if !utf8.ValidString(s) || utf8.RuneCountInString(s) > maxText || strings.ContainsFunc(s, func(r rune) bool { return !unicode.IsPrint(r) }) {
				t.Errorf("%q yields %q", text, s)
			}
		}
	})
}
