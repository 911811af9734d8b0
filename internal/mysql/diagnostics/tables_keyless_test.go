package diagnostics

import (
	"database/sql"
	"reflect"
	"slices"
	"testing"

	"github.com/phxsql/phxsql/internal/harness/mysqltest/sqltest"
	"github.com/phxsql/phxsql/internal/mysql/table"
)

// The queries that inspect tables for the node's status must not wait for locked tables.
func TestKeylessTablesAreFoundWithoutOpeningThem(t *testing.T) {
	s := startServer(t, sqltest.Config{})
	client := sql.OpenDB(sqltest.Connector(t, s))
	defer client.Close()
	client.SetMaxOpenConns(1)
	statements := []string{"SET GLOBAL read_only = OFF", "SET sql_log_bin = 0", "CREATE DATABASE `d-é`", "USE `d-é`"}
	for name, definition := range map[string]string{
		"`no key é`":    "(a INT, KEY (a))",
		"nullable":      "(a INT, UNIQUE (a))",
		"partitioned":   "(a INT) PARTITION BY HASH (a) PARTITIONS 2",
		"with_primary":  "(a INT PRIMARY KEY)",
		"with_not_null": "(a INT NOT NULL, UNIQUE (a))",
	} {
		statements = append(statements, "CREATE TABLE "+name+definition, "INSERT INTO "+name+" VALUES (1), (2), (3), (4)", "ANALYZE TABLE "+name)
	}
	statements = append(statements, "CREATE DATABASE e",
		"CREATE TABLE e.tree (a INT PRIMARY KEY, b INT, FOREIGN KEY (b) REFERENCES e.tree (a) ON DELETE CASCADE)",
		"CREATE TABLE tree (a INT AUTO_INCREMENT PRIMARY KEY, b INT, FOREIGN KEY (b) REFERENCES e.tree (a) ON UPDATE SET NULL)")
	statements = append(statements, "CREATE TABLE e.sets (id SERIAL, paid INT)", "CREATE TABLE e.keeps LIKE e.sets",
		"CREATE TRIGGER e.s BEFORE INSERT ON e.sets FOR EACH ROW SET NEW . `ID` = 1",
		"CREATE TRIGGER e.k BEFORE INSERT ON e.keeps FOR EACH ROW SET NEW.paid = 1")
	statements = append(statements, "CREATE TABLE small (a INT)", "LOCK TABLES nullable WRITE, partitioned WRITE")
	if err := table.Exec(t.Context(), client, statements...); err != nil {
		t.Fatal(err)
	}
	tables := Tables{s.Client}
	var want []TableRows
	for _, name := range []string{"no key é", "nullable", "partitioned"} {
		want = append(want, TableRows{table.Name{Schema: "d-é", Name: name}, 4})
	}
	if got, err := tables.Keyless(t.Context(), 3); err != nil || !slices.Equal(got, want) {
		t.Errorf("got %v, %v; want %v", got, err, want)
	}
	if got, err := tables.Traits(t.Context(), table.Name{Schema: "e", Name: "tree"}); err != nil || !got.SelfCascades {
		t.Errorf("self-referencing foreign key: %+v, %v", got, err)
	}
	for name, keeps := range map[string]bool{"sets": false, "keeps": true} {
		if got, err := tables.Traits(t.Context(), table.Name{Schema: "e", Name: name}); err != nil || got.TriggersKeepID != keeps {
			t.Errorf("a trigger that %s the ID: %+v, %v", name, got, err)
		}
	}
	traits := Traits{Exists: true, AutoIncrement: "a", Keys: []map[string]string{{"a": "int"}}, Cascades: true}
	if got, err := tables.Traits(t.Context(), table.Name{Schema: "d-é", Name: "tree"}); err != nil || !reflect.DeepEqual(got, traits) {
		t.Errorf("foreign key to a table of the same name in another schema: %+v, %v", got, err)
	}
}
