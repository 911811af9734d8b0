package source

import (
	"database/sql"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/phxsql/phxsql/internal/harness/memlog"
	"github.com/phxsql/phxsql/internal/harness/mysqltest"
	"github.com/phxsql/phxsql/internal/harness/testenv"
	"github.com/phxsql/phxsql/internal/mysql/binlog"
	"github.com/phxsql/phxsql/internal/mysql/gtid"
)

// deadline bounds every wait of these tests.
const deadline = 3 * time.Minute

const agentUser, agentPassword = "phxsql_agent", "s3cret'; -- word"

const driverParams = "interpolateParams=true&maxAllowedPacket=0"

// server is a real mysqld that a test has started.
type server struct {
	*mysqltest.Server
	t testing.TB
}

func newServer(t testing.TB, id int, args ...string) *server {
	t.Helper()
	release, runs := mysqltest.Engine(t).Version.Release(), 0
	s := mysqltest.Start(t, mysqltest.Options{
		Params: driverParams,
		Args: append([]string{
			fmt.Sprintf("--server-id=%d", id), "--gtid-mode=ON", "--enforce-gtid-consistency=ON", "--log-bin=binlog",
			"--log-replica-updates=OFF", "--replicate-same-server-id=1", "--skip-replica-start=ON", "--relay-log-recovery=ON",
			"--innodb-redo-log-capacity=64M", "--max-allowed-packet=1G",
		}, args...),
		BeforeStart: func(s *mysqltest.Server) error {
			runs++
			return replaceBinlog(s.DataDir, runs, binlog.RestartFile(release, uint32(id), time.Now()))
		},
	})
	s.DB.SetMaxOpenConns(1) // session variables persist between statements
	s.Exec(t, "SET sql_log_bin = 0",
		"CREATE USER "+agentUser+"@localhost IDENTIFIED BY "+quote(agentPassword),
		"GRANT ALL ON *.* TO "+agentUser+"@localhost WITH GRANT OPTION",
		"SET sql_log_bin = 1")
	return &server{Server: s, t: t}
}

// replaceBinlog replaces all binary logs with one new file, so that crash recovery rolls back the
// transactions that were never acknowledged.
func replaceBinlog(data string, number int, content []byte) error {
	old, err := filepath.Glob(filepath.Join(data, "binlog.*"))
	for _, f := range old {
		err = errors.Join(err, os.Remove(f))
	}
	name := fmt.Sprintf("binlog.%06d", number)
	return errors.Join(err,
		os.WriteFile(filepath.Join(data, name), content, 0o640),
		os.WriteFile(filepath.Join(data, "binlog.index"), []byte("./"+name+"\n"), 0o640))
}

// start restarts the server with a fresh binary log.
func (s *server) start() {
	s.t.Helper()
	if err := s.Restart(s.t.Context()); err != nil {
		s.t.Fatal(err)
	}
}

// semisyncArgs are the settings of a server that may be master.
func semisyncArgs() []string {
	return []string{
		"--plugin-load-add=semisync_source.so", "--rpl-semi-sync-source-enabled=ON",
		"--rpl-semi-sync-source-timeout=18446744073709551615", "--rpl-semi-sync-source-wait-point=AFTER_SYNC",
		"--rpl-semi-sync-source-wait-no-replica=ON", "--binlog-row-metadata=FULL",
	}
}

func (s *server) exec(q string) {
	s.t.Helper()
	if _, err := s.DB.Exec(q); err != nil {
		s.t.Fatalf("%s: %v", q, err)
	}
}

// conns returns a pool of n connections.
func (s *server) conns(n int) *sql.DB {
	s.t.Helper()
	db, err := s.Open(driverParams)
	if err != nil {
		s.t.Fatal(err)
	}
	db.SetMaxOpenConns(n)
	db.SetMaxIdleConns(n)
	s.t.Cleanup(func() { _ = db.Close() })
	return db
}

func (s *server) one(q string) string {
	s.t.Helper()
	var v sql.NullString
	if err := s.DB.QueryRow(q).Scan(&v); err != nil {
		s.t.Fatalf("%s: %v", q, err)
	}
	return v.String
}

func (s *server) executed() *gtid.Set {
	s.t.Helper()
	return memlog.Set(s.t, s.one("SELECT @@GLOBAL.gtid_executed"))
}

// replicate makes the server a replica of the source at addr.
func (s *server) replicate(addr net.Addr) {
	s.t.Helper()
	s.exec(replicateStatement(addr.(*net.TCPAddr), "repl", "relay-secret", 200*time.Millisecond))
	s.exec("START REPLICA")
}

// status is one column of SHOW REPLICA STATUS.
func (s *server) status(column string) string {
	s.t.Helper()
	rows, err := s.DB.Query("SHOW REPLICA STATUS")
	if err != nil {
		s.t.Fatal(err)
	}
	defer rows.Close()
	names, _ := rows.Columns()
	values := make([]sql.NullString, len(names))
	into := make([]any, len(names))
	for i := range values {
		into[i] = &values[i]
	}
	if !rows.Next() {
		if err := rows.Err(); err != nil {
			s.t.Fatal(err)
		}
		return ""
	}
	if err := rows.Scan(into...); err != nil {
		s.t.Fatal(err)
	}
	for i, n := range names {
		if n == column {
			return values[i].String
		}
	}
	s.t.Fatalf("no column %s", column)
	return ""
}

// waitFor waits until the server has executed everything in the set.
func (s *server) waitFor(set *gtid.Set) {
	s.t.Helper()
	complaint := ""
	testenv.Eventually(s.t, "replica has everything", func() bool {
		if e := s.status("Last_IO_Error") + s.status("Last_SQL_Error"); e != "" && e != complaint {
			s.t.Log("replica: " + e)
			complaint = e
		}
		return s.executed().ContainsSet(set)
	})
}

// sameTables compares the checksums of tables on two servers.
func sameTables(t testing.TB, a, b *server, tables ...string) {
	t.Helper()
	for _, table := range tables {
		sum := func(s *server) (sum string) {
			var name string
			if err := s.DB.QueryRow("CHECKSUM TABLE "+table).Scan(&name, &sum); err != nil {
				t.Fatal(err)
			}
			return sum
		}
		if x, y := sum(a), sum(b); x != y {
			t.Errorf("table %s differs: %s, %s", table, x, y)
		}
		count := "SELECT COUNT(*) FROM " + table
		if x, y := a.one(count), b.one(count); x != y {
			t.Errorf("table %s has %s and %s rows", table, x, y)
		}
	}
}

// replicateStatement returns the statement that makes a server a replica of the Source at addr,
// with the settings that a real node uses.
func replicateStatement(addr *net.TCPAddr, user, password string, heartbeat time.Duration) string {
	return fmt.Sprintf("CHANGE REPLICATION SOURCE TO SOURCE_HOST = '%s', SOURCE_PORT = %d, SOURCE_USER = %s, "+
		"SOURCE_PASSWORD = %s, SOURCE_AUTO_POSITION = 1, REQUIRE_ROW_FORMAT = 1, GTID_ONLY = 1, "+
		"SOURCE_SSL = 0, SOURCE_CONNECT_RETRY = 1, SOURCE_RETRY_COUNT = 0, "+
		"SOURCE_HEARTBEAT_PERIOD = %.3f", addr.IP, addr.Port, quote(user), quote(password), heartbeat.Seconds())
}

// quote returns a string literal that is valid under every sql_mode, provided that s has no
// backslash.
func quote(s string) string { return "'" + strings.ReplaceAll(s, "'", "''") + "'" }
