package rewrite

import (
	"testing"

	"github.com/phxsql/phxsql/internal/sql/sqltext"
)

func TestStatementsFromOlderServersAreRewritten(t *testing.T) {
	for _, c := range []struct {
		version    int
		text, want string
	}{
		{50720, "CREATE TABLE t (a INT CHECK (a > 0), CONSTRAINT c CHECK (a IN (1, 2)), rank INT)", "CREATE TABLE t (a INT, `rank` INT)"},
		{50720, "ALTER TABLE t ADD CHECK (a), ADD CONSTRAINT CHECK (b), ADD c INT, ALGORITHM=INPLACE, LOCK NONE", "ALTER TABLE t ADD c INT"},
		{50720, "CREATE INDEX i ON t (a DESC, b(3) DESC) ALGORITHM = INPLACE", "CREATE INDEX i ON t (a, b(3))"},
		{50720, "CREATE PROCEDURE p(a TEXT CHARSET utf8mb4) DO 1", "CREATE PROCEDURE p(a TEXT CHARSET utf8mb4 COLLATE utf8mb4_general_ci) DO 1"},
		{50720, "ALTER TABLE t ORDER BY a DESC, b", ""},
		{50720, "CREATE VIEW v AS SELECT 1 WITH CHECK OPTION", ""},
		{80033, "CREATE TABLE t (a INT CHECK (a > 0), KEY (a DESC))", ""},
		{80033, "ALTER TABLE t ALGORITHM=INSTANT, ADD algorithm INT", "ALTER TABLE t ADD algorithm INT"},
		{80033, "CREATE TABLE t (a INT REFERENCES d.p (id) ON DELETE SET NULL, FOREIGN KEY (a, b) REFERENCES p (a, b))",
			"CREATE TABLE t (a INT, FOREIGN KEY (a, b) REFERENCES p (a, b))"},
		{80402, "ALTER TABLE t DROP FOREIGN KEY f, ADD a INT REFERENCES p (id) FIRST", "ALTER TABLE t DROP FOREIGN KEY f, ADD a INT FIRST"},
		{90704, "CREATE TABLE t (a INT REFERENCES p (id))", ""},
	} {
		if c.want == "" {
			c.want = c.text
		}
		if got := FromOlderVersion(c.text, sqltext.Mode{}, c.version); got != c.want {
			t.Errorf("%s\n got %s\nwant %s", c.text, got, c.want)
		}
	}
}

func TestConversionsToUTF8MB4AreFound(t *testing.T) {
	for text, want := range map[string]bool{
		"SELECT CONVERT(a USING utf8mb4) = b":                        true,
		"SELECT CAST(a AS CHAR(3) CHARSET utf8mb4)":                  true,
		"SELECT _utf8mb4'a'":                                         true,
		"SELECT CONVERT(a USING utf8mb4) COLLATE utf8mb4_general_ci": false,
		"SELECT CONVERT(a USING latin1), 'USING utf8mb4'":            false,
		"DECLARE a CHAR(3) CHARSET utf8mb4":                          false,
	} {
		if got := ConvertsToUTF8MB4(text, sqltext.Mode{}); got != want {
			t.Errorf("%s: %v", text, got)
		}
	}
}

func TestOldDefaultCollationIsAddedToUTF8MB4Declarations(t *testing.T) {
	for text, want := range map[string]string{
		"`a` text CHARACTER SET utf8mb4 COMMENT 'CHARACTER SET utf8mb4'": "" +
			"`a` text CHARACTER SET utf8mb4 COLLATE utf8mb4_general_ci COMMENT 'CHARACTER SET utf8mb4'",
		"`a` text CHARACTER SET utf8mb4 COLLATE utf8mb4_bin":          "`a` text CHARACTER SET utf8mb4 COLLATE utf8mb4_bin",
		") ENGINE=InnoDB DEFAULT CHARSET=utf8mb4":                     ") ENGINE=InnoDB DEFAULT CHARSET=utf8mb4 COLLATE=utf8mb4_general_ci",
		") ENGINE=InnoDB DEFAULT CHARSET=utf8mb4 COLLATE=utf8mb4_bin": ") ENGINE=InnoDB DEFAULT CHARSET=utf8mb4 COLLATE=utf8mb4_bin",
		"RETURNS varchar(9) CHARSET utf8mb4 /* it's */ RETURN 'x'":    "RETURNS varchar(9) CHARSET utf8mb4 COLLATE utf8mb4_general_ci /* it's */ RETURN 'x'",
		"declare a text charset utf8mb4":                              "declare a text charset utf8mb4 COLLATE utf8mb4_general_ci",
		"CAST(a AS CHAR(3) CHARSET utf8mb4)":                          "CAST(a AS CHAR(3) CHARSET utf8mb4)",
		"-- it's\nDECLARE a TEXT CHARSET utf8mb4;":                    "-- it's\nDECLARE a TEXT CHARSET utf8mb4 COLLATE utf8mb4_general_ci;",
		"`CHARSET utf8mb4` latin1 CHARACTER SET latin1":               "`CHARSET utf8mb4` latin1 CHARACTER SET latin1",
	} {
		if got := ExplicitCollation(text, sqltext.Mode{}); got != want {
			t.Errorf("%s\nbecomes  %s\nand not  %s", text, got, want)
		}
	}
}
