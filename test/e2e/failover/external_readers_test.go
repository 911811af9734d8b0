package failover

import (
	"bytes"
	"context"
	"database/sql"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/harness/mysqltest"
	"github.com/phxsql/phxsql/internal/lab/drill"
	"github.com/phxsql/phxsql/test/e2e/fixture"
)

// externalReplica is a MySQL server that is not a member. It replicates from the cluster as it
// would from any other source.
type externalReplica struct {
	*mysqltest.Server
	c *drill.Cluster
}

const readerAccount = `CREATE USER IF NOT EXISTS outside IDENTIFIED BY 'secret-1'; GRANT REPLICATION SLAVE, REPLICATION CLIENT ON *.* TO outside`

// newExternalReplica starts an empty server that replicates from a port of the cluster.
func newExternalReplica(t testing.TB, c *drill.Cluster, port string) *externalReplica {
	t.Helper()
	ctx := fixture.Timeout(t, time.Minute)
	if err := c.Exec(ctx, strings.Split(readerAccount, "; ")...); err != nil {
		t.Fatal(err)
	}
	o := &externalReplica{c: c, Server: mysqltest.Start(t, mysqltest.Options{Args: []string{
		"--server-id=777", "--gtid-mode=ON", "--enforce-gtid-consistency=ON", "--skip-log-bin", "--sync-relay-log=0",
		"--innodb-flush-log-at-trx-commit=0", "--replica-net-timeout=4", "--max-allowed-packet=1G",
	}})}
	o.follow(t, port, "SOURCE_AUTO_POSITION=1")
	return o
}

// follow makes the server replicate from a port of the cluster, starting at the given position.
func (o *externalReplica) follow(t testing.TB, port, position string) {
	t.Helper()
	host, number, err := net.SplitHostPort(port)
	if err != nil {
		t.Fatal(err)
	}
	o.Exec(t, "STOP REPLICA")
	o.Exec(t, fmt.Sprintf("CHANGE REPLICATION SOURCE TO SOURCE_HOST='%s', SOURCE_PORT=%s, SOURCE_USER='outside', SOURCE_PASSWORD='secret-1',"+
		" GET_SOURCE_PUBLIC_KEY=1, SOURCE_CONNECT_RETRY=1, SOURCE_RETRY_COUNT=1000, %s", host, number, position))
	o.Exec(t, "START REPLICA")
}

// status returns the result of SHOW REPLICA STATUS.
func (o *externalReplica) status(t *testing.T) map[string]string {
	t.Helper()
	rows, err := o.DB.QueryContext(fixture.Timeout(t, time.Minute), "SHOW REPLICA STATUS")
	if err != nil {
		t.Fatal(err)
	}
	defer rows.Close()
	names, err := rows.Columns()
	if err != nil || !rows.Next() {
		t.Fatal("no status of the replica: ", err)
	}
	fields, to := make([]sql.NullString, len(names)), make([]any, len(names))
	for i := range fields {
		to[i] = &fields[i]
	}
	if err := errors.Join(rows.Scan(to...), rows.Err()); err != nil {
		t.Fatal(err)
	}
	all := map[string]string{}
	for i, name := range names {
		all[name] = fields[i].String
	}
	return all
}

// verify waits until the replica has caught up with the cluster, and compares all rows. There must
// be no concurrent writes.
func (o *externalReplica) verify(t *testing.T) {
	t.Helper()
	ctx := fixture.Timeout(t, 2*time.Minute)
	source, err := o.c.Open(o.c.Nodes[0].RW, "")
	if err != nil {
		t.Fatal(err)
	}
	defer source.Close()
	var executed string
	if err := source.QueryRowContext(ctx, "SELECT @@GLOBAL.gtid_executed").Scan(&executed); err != nil {
		t.Fatal(err)
	}
	var late sql.NullInt64
	if err := o.DB.QueryRowContext(ctx, "SELECT WAIT_FOR_EXECUTED_GTID_SET(?, 60)", executed).Scan(&late); err != nil || late.Int64 != 0 || !late.Valid {
		t.Fatalf("the external replica has not caught up: %v, %v\n%s", err, o.status(t), o.Log())
	}
	var tables []string
	rows, err := source.QueryContext(ctx, "SELECT CONCAT('`', table_schema, '`.`', table_name, '`') FROM information_schema.tables"+
		" WHERE table_type = 'BASE TABLE' AND table_schema NOT IN ('mysql', 'sys', 'information_schema', 'performance_schema') ORDER BY 1")
	if err != nil {
		t.Fatal(err)
	}
	for rows.Next() {
		var name string
		if err := rows.Scan(&name); err != nil {
			t.Fatal(err)
		}
		tables = append(tables, name)
	}
	if err := rows.Err(); err != nil || len(tables) == 0 {
		t.Fatalf("the tables are %v, %v", tables, err)
	}
	for _, name := range tables {
		var there, here sql.NullInt64
		if err := source.QueryRowContext(ctx, "CHECKSUM TABLE "+name).Scan(new(string), &there); err != nil {
			t.Fatal(err)
		}
		if err := o.DB.QueryRowContext(ctx, "CHECKSUM TABLE "+name).Scan(new(string), &here); err != nil || here != there || !here.Valid {
			t.Errorf("%s has checksum %v in the cluster, %v on the replica, %v", name, there, here, err)
		}
	}
}

// binlogReaders checks the clients that have read the cluster's binary log during the injected
// faults. The external replica must have received every transaction, and must be able to resume on
// another node by file and position. mysqlbinlog must show each transaction once.
func binlogReaders(t *testing.T, c *drill.Cluster, o *externalReplica, r *logReader) {
	ctx := fixture.Timeout(t, 3*time.Minute)
	o.verify(t)
	awaitListed(t, ctx, c, "outside@%") // a replica that has caught up may be reconnecting
	if err := c.Exec(ctx, "CREATE DATABASE positions", "CREATE TABLE positions.t (a INT PRIMARY KEY)"); err != nil {
		t.Fatal(err)
	}
	for _, n := range c.Nodes {
		o.verify(t)
		o.Exec(t, "STOP REPLICA")
		if err := c.Exec(ctx, fmt.Sprintf("INSERT INTO positions.t VALUES (%d)", n.ID)); err != nil {
			t.Fatal(err)
		}
		s := o.status(t)
		o.follow(t, n.RO, fmt.Sprintf("SOURCE_AUTO_POSITION=0, SOURCE_LOG_FILE='%s', SOURCE_LOG_POS=%s", s["Relay_Source_Log_File"], s["Exec_Source_Log_Pos"]))
	}
	o.verify(t)
	fixture.RequireConverged(t, c)
	r.verify(t, ctx, readByMysqlbinlog(t, ctx, c))
	retainLogForReader(t, c, o) // runs last, because it purges the log
}

// awaitListed waits until the output of phxsql reader list contains a text.
func awaitListed(t *testing.T, ctx context.Context, c *drill.Cluster, text string) {
	t.Helper()
	fixture.NoError(t, drill.Eventually(ctx, func() error {
		out, err := c.Run(ctx, "readers")
		if err == nil && !strings.Contains(out, text) {
			err = fmt.Errorf("phxsql reader list does not print %q:\n%s", text, out)
		}
		return err
	}))
}

// retainLogForReader tests 'phxsql reader keep'. It stops an external replica. Every node must
// then retain the log entries that the replica still needs, and must stop retaining them after the
// replica has resumed.
func retainLogForReader(t *testing.T, c *drill.Cluster, o *externalReplica) {
	t.Helper()
	ctx := fixture.Timeout(t, 3*time.Minute)
	if out, err := c.Run(ctx, "config", "set", "log.keep", "4MiB"); err != nil {
		t.Fatal(err, out)
	}
	if out, err := c.Run(ctx, "reader", "keep", "outside"); err != nil {
		t.Fatal(err, out)
	}
	await := func(what string, ok func(m api.MemberStatus) bool) {
		t.Helper()
		if err := drill.Eventually(ctx, func() error {
			for _, n := range c.Nodes {
				if m, err := n.Self(ctx); err != nil || !ok(m) {
					return fmt.Errorf("%s: node %d: %+v, %v", what, n.ID, m.Log, err) //nolint:errorlint // err may be nil
				}
			}
			return nil
		}); err != nil {
			t.Fatal(err)
		}
	}
	awaitListed(t, ctx, c, "is connected to member")
	o.Exec(t, "STOP REPLICA")
	if err := c.Exec(ctx, append([]string{"CREATE TABLE positions.large (a INT PRIMARY KEY, b LONGTEXT)"}, largeInserts(5)...)...); err != nil {
		t.Fatal(err)
	}
	await("the log waits", func(m api.MemberStatus) bool { return slices.Contains(m.Log.RetainedForReaders, "outside") })
	o.follow(t, c.Nodes[0].RO, "SOURCE_AUTO_POSITION=1")
	await("it is back", func(m api.MemberStatus) bool { return len(m.Log.RetainedForReaders) == 0 })
	o.verify(t)
	for _, undo := range []string{"readers forget outside", "config unset log.keep"} {
		if out, err := c.Run(ctx, strings.Fields(undo)...); err != nil {
			t.Fatal(err, out)
		}
	}
}

func largeInserts(n int) (inserts []string) {
	for i := range n {
		inserts = append(inserts, fmt.Sprintf("INSERT INTO positions.large VALUES (%d, REPEAT('x', 5000000))", i))
	}
	return inserts
}

// readByMysqlbinlog reads the binary log of every node with mysqlbinlog. All nodes must serve
// identical files, which contain each transaction once. It returns the GTIDs in log order.
func readByMysqlbinlog(t *testing.T, ctx context.Context, c *drill.Cluster) (all []string) {
	t.Helper()
	gtids := regexp.MustCompile(`(?m)^SET @@SESSION.GTID_NEXT= '([^']+:\d+)'`)
	var first []byte
	for _, n := range c.Nodes {
		logs := strings.Fields(fixture.MySQLClient(t, ctx, c, n.RO, "SHOW BINARY LOGS", "--user=outside", "--password=secret-1"))
		dir := t.TempDir()
		conf := fixture.ClientArgs(t, c, n.RO)[0]
		cmd := fixture.Engine.Command(ctx, "mysqlbinlog", conf, "--user=outside", "--password=secret-1", "--read-from-remote-server", "--raw", "--to-last-log",
			"--result-file="+dir+"/", logs[0])
		if out, err := cmd.CombinedOutput(); err != nil {
			t.Fatalf("mysqlbinlog: %v: %s", err, out)
		}
		var content []byte
		var files []string
		for i := 0; i < len(logs); i += 3 {
			file := filepath.Join(dir, logs[i])
			b, err := os.ReadFile(file)
			if err != nil || fmt.Sprint(len(b)) != logs[i+1] {
				t.Errorf("%s of node %d has %d bytes, SHOW BINARY LOGS says %s, %v", logs[i], n.ID, len(b), logs[i+1], err)
			}
			content, files = append(content, b...), append(files, file)
		}
		if first == nil {
			first = content
			text := fixture.RunWithInput(t, fixture.Engine.Command(ctx, "mysqlbinlog",
				append([]string{"--verify-binlog-checksum", "--base64-output=DECODE-ROWS"}, files...)...), "")
			for _, m := range gtids.FindAllStringSubmatch(text, -1) {
				all = append(all, m[1])
			}
			different := slices.Compact(slices.Sorted(slices.Values(all)))
			if len(all) < 100 || len(different) != len(all) {
				t.Fatalf("of %d transactions %d are distinct", len(all), len(different))
			}
		}
		if !bytes.Equal(content, first) {
			t.Errorf("node %d serves different files than node %d", n.ID, c.Nodes[0].ID)
		}
	}
	return all
}
