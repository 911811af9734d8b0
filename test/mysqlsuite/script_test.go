package mysqlsuite

import (
	"os"
	"path/filepath"
	"slices"
	"testing"
)

func TestStatementsOmitCommandsOfMysqltest(t *testing.T) {
	const script = `# a comment
--error 1064
CREATE TABLE t (k INT) ENGINE = MyISAM;
let $table = t;
while ($n)
{
  dec $n;
}
delimiter |;
CREATE PROCEDURE p()
BEGIN
  SELECT 1;
END|
CALL p(); DO 1|
delimiter ;|
SET GLOBAL max_connections = 1;
eval DROP TABLE $table;
`
	test := Test{file: filepath.Join(t.TempDir(), "a.test"), scripts: &scripts{}}
	if err := os.WriteFile(test.file, []byte(script), 0o600); err != nil {
		t.Fatal(err)
	}
	want := []string{"CREATE TABLE t (k INT) ENGINE = InnoDB", "CREATE PROCEDURE p()\nBEGIN\n  SELECT 1;\nEND", "CALL p(); DO 1", "DROP TABLE t"}
	if got, err := test.Statements(); err != nil || !slices.Equal(got, want) {
		t.Errorf("got %q, %v", got, err)
	}
}
