package determinism

import (
	"testing"

	"github.com/phxsql/phxsql/internal/sql/ddl"
	"github.com/phxsql/phxsql/internal/sql/schema"
	"github.com/phxsql/phxsql/internal/sql/sqltext"
)

func TestStatementsThatMayAddTraitsAreDetected(t *testing.T) {
	for text, want := range map[string]bool{
		"CREATE TABLE t (at TIMESTAMP, h INT AS (HOUR(at)))":          true,
		"CREATE TABLE t (at TIMESTAMP /*!80016 CHECK (HOUR(at)) */)":  true,
		"CREATE TABLE t (n INT, at TIMESTAMP, KEY (n, (HOUR(at))))":   true,
		"CREATE TABLE t (LIKE u)":                                     true,
		"CREATE INDEX i ON t ((HOUR(at)))":                            true,
		"CREATE FULLTEXT INDEX i ON t (title)":                        true,
		"RENAME TABLE u TO t":                                         true,
		"ALTER TABLE u RENAME t":                                      true,
		"CREATE TABLE t (at TIMESTAMP, `check` CHAR(2), KEY (at))":    false,
		"ALTER TABLE t MODIFY at TIMESTAMP COMMENT 'as', ADD (n INT)": false,
		"DROP TABLE t": false,
	} {
		if got := addsTraits(ddl.ParseText(text, sqltext.Mode{}), text, sqltext.Mode{}); got != want {
			t.Errorf("%s: got %v", text, got)
		}
	}
}

func TestSurveyIsIgnoredForTablesThatDDLDefines(t *testing.T) {
	for text, want := range map[string]bool{
		"ALTER TABLE t ADD CHECK (HOUR(at) > 1)": true,
		"ALTER TABLE D.T ADD FULLTEXT (title)":   true,
		"CREATE INDEX i ON t ((HOUR(at)))":       true,
		"CREATE TABLE t LIKE u":                  true,
		"RENAME TABLE a TO b, e.u TO t":          true,
		"ALTER TABLE e.u RENAME TO d.t":          true,
		"ALTER TABLE":                            true,
		"IMPORT TABLE FROM 't.sdi'":              true,
		"XA COMMIT X'01',X'',1":                  false,
		"ALTER TABLE e.t ADD n INT":              false,
		"ALTER TABLE `größe` ADD n INT":          false,
		"CREATE TABLE u LIKE t":                  false,
		"TRUNCATE TABLE t":                       false,
		"GRANT SELECT ON t TO u":                 false,
	} {
		var c definitions
		c.forget(schema.ChangeOf(text, sqltext.Mode{}, "d", nil), true)
		if got := c.outdated || c.read["d\x00t"] != nil; got != want {
			t.Errorf("%s: d.t is forgotten: %v", text, got)
		}
	}
}
