package migration

import (
	"fmt"
	"net"
	"net/netip"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/harness/mysqltest"
	"github.com/phxsql/phxsql/internal/lab/netlab"
	"github.com/phxsql/phxsql/test/e2e/fixture"
)

// sourceServer is a MySQL server from which a cluster replicates. PHXSQL_OLD_MYSQLD selects the
// mysqld of another release; the default is the cluster's own release.
type sourceServer struct {
	*mysqltest.Server
	t    *testing.T
	port int
}

func (o *sourceServer) exec(statements ...string) {
	o.t.Helper()
	o.Exec(o.t, statements...)
}

func (o *sourceServer) start() {
	o.t.Helper()
	if err := o.Restart(o.t.Context()); err != nil {
		o.t.Fatal(err)
	}
}

func newSourceServer(t *testing.T, args ...string) *sourceServer {
	t.Helper()
	return newSource(t, mysqltest.Template{Program: os.Getenv("PHXSQL_OLD_MYSQLD")}, args...)
}

// newSource starts a server with a binary log and the account mover.
func newSource(t *testing.T, template mysqltest.Template, args ...string) *sourceServer {
	t.Helper()
	s := mysqltest.Start(t, mysqltest.Options{
		Template: template, TCP: true,
		Args: append([]string{
			"--server-id=77", "--log-bin=old", "--binlog-format=ROW", "--max-allowed-packet=1G", "--sync-binlog=1", "--innodb-flush-log-at-trx-commit=1",
		}, args...),
	})
	o := &sourceServer{Server: s, t: t, port: int(netip.MustParseAddrPort(s.Addr).Port())}
	o.exec("CREATE USER mover IDENTIFIED BY 'secret-1'", "GRANT ALL ON *.* TO mover")
	return o
}

func (o *sourceServer) isReadOnly(when string) {
	o.t.Helper()
	var is bool
	if err := o.DB.QueryRowContext(fixture.Timeout(o.t, time.Minute), "SELECT @@GLOBAL.super_read_only").Scan(&is); err != nil || !is {
		o.t.Errorf("the source server is writable %s: %v", when, err)
	}
}

// follow makes the source server replicate from the cluster after the cut-over. It needs the
// replication statements of MySQL 8.0.23 or later. For MySQL 5.x, it does nothing and returns
// false.
func (o *sourceServer) follow(port string, from api.FollowResult) bool {
	o.t.Helper()
	var version string
	if err := o.DB.QueryRow("SELECT VERSION()").Scan(&version); err != nil {
		o.t.Fatal(err)
	}
	if strings.HasPrefix(version, "5.") {
		return false
	}
	host, number, err := net.SplitHostPort(port)
	if err != nil {
		o.t.Fatal(err)
	}
	o.exec("SET GLOBAL gtid_mode = OFF_PERMISSIVE",
		fmt.Sprintf("CHANGE REPLICATION SOURCE TO SOURCE_HOST='%s', SOURCE_PORT=%s, SOURCE_USER='mover', SOURCE_PASSWORD='secret-1', "+
			"GET_SOURCE_PUBLIC_KEY=1, SOURCE_LOG_FILE='%s', SOURCE_LOG_POS=%d",
			host, number, from.File, from.Position), "START REPLICA")
	return true
}

// startRequest returns the request that makes a cluster replicate from the start of the server's
// first binary log file.
func (o *sourceServer) startRequest() api.FollowStart {
	return api.FollowStart{Host: netlab.Loopback(), Port: o.port, User: "mover", Password: "secret-1", File: "old.000001", Position: 4}
}
