package rewrite

import (
	"cmp"
	"testing"

	"github.com/phxsql/phxsql/internal/sql/sqltext"
)

func TestColumnCompressionIsRemovedFromReplicatedDDL(t *testing.T) {
	for text, want := range map[string]string{
		"CREATE TABLE t (a BLOB COLUMN_FORMAT COMPRESSED, b JSON column_format compressed WITH COMPRESSION_DICTIONARY `d` NOT NULL)": "" +
			"CREATE TABLE t (a BLOB, b JSON NOT NULL)",
		"CREATE TABLE t (a text /*!50633 COLUMN_FORMAT COMPRESSED */)":        "CREATE TABLE t (a text /*!50633 */)",
		"ALTER TABLE t MODIFY a TEXT COLUMN_FORMAT COMPRESSED AFTER b":        "ALTER TABLE t MODIFY a TEXT AFTER b",
		"ALTER TABLE t CHANGE column_format compressed TEXT":                  "",
		"ALTER TABLE t MODIFY a TEXT COLUMN_FORMAT DEFAULT":                   "",
		"CREATE TABLE t (a TEXT COMMENT 'COLUMN_FORMAT COMPRESSED')":          "",
		"CREATE TABLE t AS SELECT column_format compressed FROM descriptions": "",
		"CREATE VIEW v AS SELECT column_format compressed FROM descriptions":  "",
	} {
		if got, why := FromExternalSource("s", text, sqltext.Mode{}); got != cmp.Or(want, text) || why != "" {
			t.Errorf("%s\n got %s (%s)\nwant %s", text, got, why, cmp.Or(want, text))
		}
	}
	for _, text := range []string{"CREATE COMPRESSION_DICTIONARY numbers ('onetwo')", "/*!50633 DROP COMPRESSION_DICTIONARY IF EXISTS numbers */"} {
		if _, why := FromExternalSource("s", text, sqltext.Mode{}); why != ReasonNoEffect {
			t.Errorf("%s is not skipped: %q", text, why)
		}
	}
}
