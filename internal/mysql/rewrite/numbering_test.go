package rewrite

import (
	"testing"

	"github.com/phxsql/phxsql/internal/sql/sqltext"
)

func TestAddingAutoIncrementColumnForcesTableCopy(t *testing.T) {
	for _, c := range []struct{ in, out, table string }{
		{"ALTER TABLE t ADD id INT AUTO_INCREMENT PRIMARY KEY", "ALTER TABLE t ALGORITHM=COPY, ADD id INT AUTO_INCREMENT PRIMARY KEY", ".t"},
		{"alter table `s`. `t`add column id serial first", "alter table `s`. `t`ALGORITHM=COPY, add column id serial first", "s.t"},
		{"ALTER TABLE t ADD (a INT, id INT SERIAL DEFAULT VALUE), ALGORITHM INPLACE",
			"ALTER TABLE t ADD (a INT, id INT SERIAL DEFAULT VALUE), ALGORITHM COPY", ".t"},
		{"ALTER TABLE t ADD id SERIAL, ALGORITHM=INSTANT", "=", ".t"},
		{"ALTER TABLE t MODIFY id INT AUTO_INCREMENT PRIMARY KEY", "=", ".t"},
		{"ALTER TABLE t CHANGE serial id SERIAL", "=", ".t"},
		{"ALTER TABLE t CHANGE a serial INT", "=", ""},
		{"ALTER TABLE t ADD serial INT AFTER auto_increment, ADD INDEX serial (serial), AUTO_INCREMENT = 5", "=", ""},
		{"ALTER TABLE t ADD a INT COMMENT 'AUTO_INCREMENT'", "=", ""},
		{"CREATE TABLE t (id SERIAL)", "=", ""},
	} {
		play(t, []step{{c.in, c.out}})
		if c.out == "=" {
			c.out = c.in
		}
		if got, warnings := Prepared(c.in, sqltext.Mode{}); got != c.out || (len(warnings) > 0) != (got != c.in) {
			t.Errorf("%s is prepared as %s, with %q", c.in, got, warnings)
		}
		if n, ok := NumberingOf(c.out, sqltext.Mode{}); ok != (c.table != "") || (ok && n.Schema+"."+n.Table != c.table) {
			t.Errorf("%s numbers the table %+v, want %q", c.out, n, c.table)
		}
	}
}
