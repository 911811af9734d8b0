package determinism

import (
	"testing"

	"github.com/phxsql/phxsql/internal/mysql/ddl"
	"github.com/phxsql/phxsql/internal/mysql/sqltext"
)

func TestSurveyIsIgnoredForTablesThatDDLDefines(t *testing.T) {
	for text, want := range map[string]bool{
		"ALTER TABLE t ADD CHECK (HOUR(at) > 1)": true,
		"ALTER TABLE D.T ADD FULLTEXT (title)":   true,
		"CREATE INDEX i ON t ((HOUR(at)))":       true,
		"CREATE TABLE t LIKE u":                  true,
		"RENAME TABLE a TO b, e.u TO t":          true,
		"ALTER TABLE e.u RENAME TO d.t":          true,
		"ALTER TABLE":                            true,
		"ALTER TABLE e.t ADD n INT":              false,
		"ALTER TABLE `größe` ADD n INT":          false,
		"CREATE TABLE u LIKE t":                  false,
		"TRUNCATE TABLE t":                       false,
		"GRANT SELECT ON t TO u":                 false,
	} {
		d := ddl.ParseText(text, sqltext.Mode{})
		d.Resolve("d", nil)
		var c definitions
		c.forget(d)
		if got := c.outdated || c.read["d\x00t"] != nil; got != want {
			t.Errorf("%s: d.t is forgotten: %v", text, got)
		}
	}
}
