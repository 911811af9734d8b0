package rewrite

import (
	"strings"
	"testing"

	"github.com/phxsql/phxsql/internal/sql/sqltext"
)

func TestTablespaceAndDirectoryOptionsAreRemoved(t *testing.T) {
	for text, want := range map[string]string{
		"CREATE TABLE t (a int) /*!50100 TABLESPACE `x``y` */ ENGINE=InnoDB DATA DIRECTORY='/a''b/' COMMENT='c CONNECTION=''x'''": "" +
			"CREATE TABLE t (a int) /*!50100 */ ENGINE=InnoDB COMMENT='c CONNECTION=''x'''",

		"CREATE TABLE t (a INT) TABLESPACE = cold STORAGE DISK": "CREATE TABLE t (a INT)",
		"CREATE TABLE t (a INT) COMMENT 'a', INDEX DIRECTORY '/d'": "" +
			"CREATE TABLE t (a INT) COMMENT 'a', TABLESPACE innodb_file_per_table",
		"ALTER TABLE t TABLESPACE cold, ADD tablespace INT":                              "ALTER TABLE t TABLESPACE innodb_file_per_table, ADD tablespace INT",
		"ALTER TABLE t ADD PARTITION (PARTITION p VALUES IN (1) DATA DIRECTORY '/d')":    "ALTER TABLE t ADD PARTITION (PARTITION p VALUES IN (1))",
		"ALTER TABLE t PARTITION BY KEY (a) (PARTITION tablespace TABLESPACE = `x` )":    "ALTER TABLE t PARTITION BY KEY (a) (PARTITION tablespace )",
		"CREATE TABLE tablespace (tablespace INT, CHECK (connection = 'x')) COMMENT 'c'": "",
		"ALTER TABLE t CHANGE tablespace b INT, DISCARD TABLESPACE":                      "",
		"CREATE VIEW v AS SELECT tablespace x, connection = 'y' FROM t":                  "",
	} {
		if want == "" {
			want = text
		}
		got := WithoutLocations(text, sqltext.Mode{})
		if strings.ReplaceAll(got, " ", "") != strings.ReplaceAll(want, " ", "") {
			t.Errorf("%s\n got %s\nwant %s", text, got, want)
		}
	}
}
