// Package sqltest runs SQL on a mysqld.Server in tests.
//
// It does not import the packages mysqld, sqladmin and account, so the internal tests of all three
// can use it without an import cycle.
package sqltest

import (
	"context"
	"database/sql"
	"database/sql/driver"
	"io"
	"net"
	"testing"
	"time"

	"github.com/go-sql-driver/mysql"

	"github.com/phxsql/phxsql/internal/mysql/table"
)

// Server is the part of a mysqld.Server that the functions of this package use.
type Server interface {
	Start(context.Context) error
	DB() *sql.DB
	Socket() string
	Agent() (user, password string)
	GTIDExecuted(context.Context) (string, error)
}

// Process is the part of a mysqld.Server that controls its process.
type Process interface {
	Start(context.Context) error
	Shutdown(context.Context) error
	Kill() error
	PID() int
	AdoptPrepared(context.Context) (restarted bool, err error)
}

// Config holds fields of mysqld.Config. A zero field selects the default for tests.
type Config struct {
	ServerID   uint32
	BufferPool int64
	Options    map[string]string
}

// Components holds the fields of a running mysqld.Server. Most fields have the type any, because
// importing their real types would create an import cycle.
type Components struct {
	Process                                   Process
	Admin, Controls, Accounts, Agents, Copies any
}

// StartComponents starts a server. It is for the internal tests of packages that cannot import
// package mysqld, because mysqld imports them. Before use, the TestMain of the external test
// package must set this variable to managed.StartComponents.
var StartComponents func(*testing.T, Config) Components

// Timeout limits every wait of a test.
const Timeout = 3 * time.Minute

// Start starts a stopped server.
func Start(t *testing.T, s Server) {
	t.Helper()
	if err := s.Start(Context(t)); err != nil {
		t.Fatal(err)
	}
}

// Context returns a context that ends after Timeout, or with the test.
func Context(t *testing.T) context.Context {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), Timeout)
	t.Cleanup(cancel)
	return ctx
}

// Exec executes a statement as the agent.
func Exec(t *testing.T, s Server, query string, args ...any) {
	t.Helper()
	if _, err := s.DB().ExecContext(Context(t), query, args...); err != nil {
		t.Fatalf("%s: %v", query, err)
	}
}

// Scan runs a query and returns its single value.
func Scan[T any](t *testing.T, s Server, query string, args ...any) T {
	t.Helper()
	var v T
	if err := s.DB().QueryRowContext(Context(t), query, args...).Scan(&v); err != nil {
		t.Fatalf("%s: %v", query, err)
	}
	return v
}

// Executed returns the executed GTID set.
func Executed(t *testing.T, s Server) string {
	t.Helper()
	set, err := s.GTIDExecuted(Context(t))
	if err != nil {
		t.Fatal(err)
	}
	return set
}

// SetWritable makes the server accept writes. If ack is true, commits count as acknowledged at
// once: SetWritable disables semi-sync replication, so that they do not wait for a replica.
func SetWritable(t *testing.T, s Server, ack bool) {
	t.Helper()
	if ack {
		Exec(t, s, "SET GLOBAL rpl_semi_sync_source_enabled = OFF")
	}
	Exec(t, s, "SET GLOBAL read_only = OFF")
}

// ExecInBackground runs a statement that will block in its commit, and ignores its result.
func ExecInBackground(t *testing.T, s Server, query string) {
	t.Helper()
	db := sql.OpenDB(Connector(t, s))
	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan struct{})
	go func() {
		defer close(done)
		_, _ = db.ExecContext(ctx, query)
	}()
	t.Cleanup(func() {
		cancel()
		<-done
		_ = db.Close()
	})
}

// Connector returns a driver connector that logs in as the agent, with the default session
// variables.
func Connector(t *testing.T, s Server) driver.Connector {
	t.Helper()
	c := mysql.NewConfig()
	c.User, c.Passwd = s.Agent()
	c.Net = "unix"
	c.Addr = s.Socket()
	c.Logger = &mysql.NopLogger{}
	con, err := mysql.NewConnector(c)
	if err != nil {
		t.Fatal(err)
	}
	return con
}

// Connect connects with a client account.
func Connect(t *testing.T, s Server, user, password string) *sql.DB {
	t.Helper()
	c := mysql.NewConfig()
	c.User = user
	c.Passwd = password
	c.Net = "unix"
	c.Addr = s.Socket()
	c.Logger = &mysql.NopLogger{}
	con, err := mysql.NewConnector(c)
	if err != nil {
		t.Fatal(err)
	}
	db := sql.OpenDB(con)
	t.Cleanup(func() { _ = db.Close() })
	return db
}

// ListenTCP forwards a TCP port to the server's Unix socket, because replication and cloning
// require TCP.
func ListenTCP(t *testing.T, s Server) (port int) {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = l.Close() })
	go func() {
		for {
			c, err := l.Accept()
			if err != nil {
				return
			}
			up, err := net.Dial("unix", s.Socket())
			if err != nil {
				_ = c.Close()
				continue
			}
			go pipe(up, c)
			go pipe(c, up)
		}
	}()
	return l.Addr().(*net.TCPAddr).Port
}

func pipe(dst, src net.Conn) {
	_, _ = io.Copy(dst, src)
	_ = dst.Close()
}

// Row returns the first row of a query, keyed by lowercase column name.
func Row(t *testing.T, s Server, query string) map[string]string {
	t.Helper()
	rows, err := table.Records[map[string]string](Context(t), s.DB(), query)
	if err != nil || len(rows) == 0 {
		t.Fatalf("%s: %d rows, %v", query, len(rows), err)
	}
	return rows[0]
}
