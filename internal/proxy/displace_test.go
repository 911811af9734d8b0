package proxy

import (
	"context"
	"database/sql"
	"net"
	"sync"
	"testing"

	"github.com/go-sql-driver/mysql"

	"github.com/phxsql/phxsql/internal/mysql/account"
	"github.com/phxsql/phxsql/internal/mysql/credential"
	"github.com/phxsql/phxsql/internal/mysql/sqladmin"
	"github.com/phxsql/phxsql/internal/mysql/wire"
)

func TestWritersDisplaceReadersAtSessionLimit(t *testing.T) {
	const limit = 12
	master, other, _ := tlsNodes(t, func(o *Options) { o.ServerSessions = func() int { return limit } })
	master.SetLocal(true, "")
	var readers []*sql.Conn
	for range limit {
		conn, err := openDB(t, master.ro, "blank", nil).Conn(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		defer conn.Close()
		readers = append(readers, conn)
	}
	if _, err := readers[0].ExecContext(t.Context(), "BEGIN"); err != nil {
		t.Fatal(err)
	}
	requireRefusal := func(addr string) {
		t.Helper()
		if err := openDB(t, addr, "blank", nil).Ping(); !wire.HasCode(err, wire.CodeTooManyConnections) {
			t.Fatalf("a session beyond the limit has got %v", err)
		}
	}
	addWriters := func(n int) {
		var logins sync.WaitGroup
		for i := range n {
			db := openDB(t, []string{master.rw, other.rw}[i%2], "blank", nil)
			logins.Go(func() {
				if err := db.Ping(); err != nil {
					t.Errorf("a writer has got %v", err)
				}
			})
		}
		logins.Wait()
	}
	requireRefusal(master.ro)
	addWriters(limit - 1)
	if err := readers[0].PingContext(t.Context()); err != nil {
		t.Errorf("the reader in a transaction has got %v", err)
	}
	addWriters(1)
	requireRefusal(master.rw)
	for _, conn := range readers {
		if _, err := conn.ExecContext(t.Context(), "DO 1"); !wire.HasCode(err, wire.CodeConnectionAborted) {
			t.Errorf("a displaced reader has got %v", err)
		}
	}
}

// limitedNodes are a master and a follower at which the account "limited" can have one session.
type limitedNodes struct {
	t             *testing.T
	master, other *node
	server        *realServer
}

// startLimitedNodes creates the account with the given clauses, and applies the change to both proxies.
func startLimitedNodes(t *testing.T, clauses string, change func(*Options)) limitedNodes {
	s := realMysqld(t)
	defineObject(t, "USER limited@localhost", clauses)
	s.exec(t, "GRANT SELECT ON t.* TO limited@localhost")
	admin := openDB(t, s.socket, "root", func(c *mysql.Config) {
		c.Net, c.Passwd = "unix", ""
		c.InterpolateParams = true // as in a node; the server cannot prepare a KILL with a parameter
	})
	master, other, _ := tlsNodes(t, func(o *Options) {
		o.SpareSessions = 4
		o.EndSession = sqladmin.SessionsOf(admin).EndAndWait
		o.UserSessions = func(context.Context, string) int { return 1 }
		o.LocalCredentials = func(ctx context.Context, user string) ([]credential.Account, error) {
			return account.Credentials(ctx, s.DB, user)
		}
	}, change)
	return limitedNodes{t, master, other, s}
}

// openReader takes the only place.
func (n limitedNodes) openReader() *sql.Conn {
	n.t.Helper()
	conn, err := openDB(n.t, n.master.ro, "limited", withTLS).Conn(n.t.Context())
	if err != nil {
		n.t.Fatal(err)
	}
	n.t.Cleanup(func() { conn.Close() })
	return conn
}

// requireReader checks whether the reader's session has survived an event.
func (n limitedNodes) requireReader(reader *sql.Conn, survives bool, event string) {
	n.t.Helper()
	if _, err := reader.ExecContext(n.t.Context(), "DO 1"); (err == nil) != survives {
		n.t.Fatalf("after %s, the reader has got %v", event, err)
	}
}

// refuse attempts logins that the server must deny, at both nodes.
func (n limitedNodes) refuse(change func(*mysql.Config)) {
	n.t.Helper()
	for _, addr := range []string{n.master.rw, n.other.rw} {
		if err := openDB(n.t, addr, "limited", change).Ping(); !wire.HasCode(err, wire.CodeAccessDenied) {
			n.t.Fatalf("a login that must be denied has got %v", err)
		}
	}
}

func withWrongPassword(c *mysql.Config) {
	withTLS(c)
	c.Passwd = "wrong"
}

func TestOnlyAuthenticatedWriterDisplacesReader(t *testing.T) {
	const clauses = "IDENTIFIED BY 'limited' REQUIRE SSL"
	for name, c := range map[string]struct {
		clauses string
		change  func(*Options)
	}{
		"account": {clauses + " WITH MAX_USER_CONNECTIONS 1", func(*Options) {}},
		"server": {clauses, func(o *Options) {
			o.UserSessions = nil
			o.ServerSessions = func() int { return 1 }
		}},
	} {
		t.Run(name, func(t *testing.T) {
			n := startLimitedNodes(t, c.clauses, c.change)
			reader := n.openReader()
			n.refuse(withWrongPassword)
			n.requireReader(reader, true, "a wrong password")
			n.refuse(nil)
			n.requireReader(reader, true, "a login without the required TLS")
			if err := openDB(t, n.other.rw, "limited", withTLS).Ping(); err != nil {
				t.Fatalf("the writer has got %v", err)
			}
			n.requireReader(reader, false, "a correct login")
		})
	}
}

func TestSilentConnectionDisplacesNoReader(t *testing.T) {
	n := startLimitedNodes(t, "IDENTIFIED BY 'limited'", func(o *Options) {
		o.UserSessions = nil
		o.ServerSessions = func() int { return 2 }
	})
	first, second := n.openReader(), n.openReader()
	silent, err := net.Dial("tcp", n.master.rw)
	if err != nil {
		t.Fatal(err)
	}
	defer silent.Close()
	if _, err := silent.Read(make([]byte, 1)); err != nil {
		t.Fatal(err)
	}
	n.requireReader(first, true, "a connection without a login")
	n.requireReader(second, true, "a connection without a login")
	if err := openDB(t, n.master.rw, "limited", withTLS).Ping(); err != nil {
		t.Fatalf("the writer has got %v", err)
	}
	n.requireReader(first, false, "a correct login")
	n.requireReader(second, true, "one correct login")
}

// Without stored passwords, the proxy can verify only a full authentication.
func TestWriterDisplacesReaderWithoutStoredPasswords(t *testing.T) {
	for name, full := range map[string]bool{"full authentication": true, "fast authentication": false} {
		t.Run(name, func(t *testing.T) {
			n := startLimitedNodes(t, "IDENTIFIED BY 'limited' WITH MAX_USER_CONNECTIONS 1", func(o *Options) { o.Passwords = nil })
			reader := n.openReader()
			n.refuse(withWrongPassword)
			n.requireReader(reader, true, "a wrong password")
			writer := openDB(t, n.master.rw, "limited", withTLS)
			if full {
				n.server.flushAuthCache(t)
			} else if err := writer.Ping(); !wire.HasCode(err, wire.CodeUserLimit) {
				t.Fatalf("the first attempt has got %v", err)
			}
			if err := writer.Ping(); err != nil {
				t.Fatalf("the writer has got %v", err)
			}
			n.requireReader(reader, false, "a correct login")
		})
	}
}
