package migration

import (
	"fmt"
	"testing"

	"github.com/phxsql/phxsql/internal/harness/testenv"
	"github.com/phxsql/phxsql/internal/lab/drill"
	"github.com/phxsql/phxsql/internal/lab/netlab"
	"github.com/phxsql/phxsql/test/e2e/fixture"
)

// The source server is a replica, and its binary log has neither the rows that cascades change nor
// the flag that marks the statements on a parent table. The cluster must execute the cascades itself.
// The triggers add a table without a key to each statement, which makes a follower rewrite it.
func TestImportFromReplicaKeepsUnloggedCascades(t *testing.T) {
	testenv.OnlyFull(t)
	fixture.Parallel(t)
	args := []string{"--gtid-mode=ON", "--enforce-gtid-consistency=ON", "--binlog-row-metadata=FULL", "--loose-innodb-native-foreign-keys=ON"}
	origin := newSourceServer(t, append(args, "--server-id=76")...)
	source := newSourceServer(t, append(args, "--replicate-wild-ignore-table=mysql.%")...)
	source.exec(fmt.Sprintf("CHANGE REPLICATION SOURCE TO SOURCE_HOST = '%s', SOURCE_PORT = %d, SOURCE_USER = 'mover', SOURCE_PASSWORD = 'secret-1', "+
		"GET_SOURCE_PUBLIC_KEY = 1, SOURCE_AUTO_POSITION = 1", netlab.Loopback(), origin.port), "START REPLICA")
	write := func(statements ...string) {
		t.Helper()
		origin.exec(statements...)
		var executed string
		if err := origin.DB.QueryRow("SELECT @@GLOBAL.gtid_executed").Scan(&executed); err != nil {
			t.Fatal(err)
		}
		var late bool
		if err := source.DB.QueryRow("SELECT WAIT_FOR_EXECUTED_GTID_SET(?, 60)", executed).Scan(&late); err != nil || late {
			t.Fatalf("the source server does not replicate: %v", err)
		}
	}
	write("CREATE DATABASE shop", "CREATE TABLE shop.parent (id INT PRIMARY KEY)", "CREATE TABLE shop.history (id INT)",
		"CREATE TABLE shop.child (id INT PRIMARY KEY, parent INT, FOREIGN KEY (parent) REFERENCES shop.parent (id) ON DELETE CASCADE ON UPDATE CASCADE)",
		"CREATE DEFINER = mover TRIGGER shop.deleted AFTER DELETE ON shop.parent FOR EACH ROW INSERT INTO shop.history VALUES (OLD.id)",
		"CREATE DEFINER = mover TRIGGER shop.updated AFTER UPDATE ON shop.parent FOR EACH ROW INSERT INTO shop.history VALUES (OLD.id)",
		"INSERT INTO shop.parent VALUES (1), (2), (3)", "INSERT INTO shop.child VALUES (1, 1), (2, 2), (3, 3)")
	m := importFixture{t, fixture.Start(t, drill.Options{Nodes: 1, Extra: fixture.LongLease}), source}
	fixture.ImportPassword(m.c, "secret-1")
	m.run("import", "--source", "mover@"+source.Addr)

	write("DELETE FROM shop.parent WHERE id = 1", "UPDATE shop.parent SET id = 20 WHERE id = 2")
	source.exec("STOP REPLICA", "RESET REPLICA ALL")
	m.run("import", "finish") // compares the rows with those of the source server
}
