package clientaddr

import (
	"context"
	"database/sql"
	"fmt"
	"io"
	"net"
	"net/netip"
	"os"
	"runtime"
	"strings"
	"testing"
	"time"

	"github.com/go-sql-driver/mysql"
	"golang.org/x/sys/unix"

	"github.com/phxsql/phxsql/internal/harness/mysqltest"
	"github.com/phxsql/phxsql/internal/harness/testenv"
)

// Lock the main goroutine to the main thread, so that the goroutine in which TestMain calls Launch
// runs on a different thread.
func init() { runtime.LockOSThread() } // only init is certain to run on the main thread

// oldKernel is the environment variable that makes the launcher see an old version of Linux.
const oldKernel = "CLIENTADDR_TEST_OLD_KERNEL"

func TestMain(m *testing.M) {
	launched := make(chan struct{})
	// Call Launch on another thread than the main thread. This is the harder case, because exec
	// then replaces the main thread, and the process briefly appears to have exited.
	go func() {
		if os.Getenv(oldKernel) != "" {
			const uname26 = 0x20000
			runtime.LockOSThread()
			_, _, _ = unix.RawSyscall(unix.SYS_PERSONALITY, uname26, 0, 0)
		}
		Launch()
		close(launched)
	}()
	<-launched
	if len(os.Args) == 3 && os.Args[1] == "small-server" {
		smallServer(os.Args[2])
	}
	os.Exit(m.Run())
}

// start starts a real server, and returns the Addresses through which clients connect to it.
func start(t *testing.T) *Addresses {
	t.Helper()
	testenv.NotShort(t)
	testenv.NeedsClientAddresses(t)
	a, err := New()
	if err != nil {
		t.Fatal(err)
	}
	s := mysqltest.Start(t, mysqltest.Options{
		Args: []string{"--skip-log-bin", "--skip-name-resolve"}, Addr: a.Server().String(), Wrap: a.Wrap, Params: "multiStatements=true",
	})
	testenv.EventuallyNil(t, "client addresses to be available", a.Err)
	s.Exec(t, "CREATE USER app@'203.0.113.%' IDENTIFIED BY ''; CREATE USER app@'2001:db8::7' IDENTIFIED BY ''; "+
		"CREATE USER app@localhost IDENTIFIED BY ''; GRANT PROCESS ON *.* TO app@'203.0.113.%'")
	return a
}

// Accounts are matched against the client's real address, and direct connections from other local
// processes are refused.
func TestServerSeesClientAddress(t *testing.T) {
	t.Parallel()
	a := start(t)
	ask := func(client, query string) (string, error) {
		db := openFor(t, a, client, "", nil)
		var got string
		err := db.QueryRow(query).Scan(&got)
		return got, err
	}
	for client, want := range map[string]string{"203.0.113.9:51234": "app@203.0.113.9", "[2001:db8::7]:4000": "app@2001:db8::7",
		"[::ffff:203.0.113.9]:1": "app@203.0.113.9"} {
		if got, err := ask(client, "SELECT USER()"); got != want {
			t.Errorf("%s: %q, %v, want %q", client, got, err, want)
		}
	}
	if got, err := ask("203.0.113.9:51234", "SELECT host FROM information_schema.processlist WHERE id = CONNECTION_ID()"); got != "203.0.113.9:51234" {
		t.Errorf("process list: %q, %v", got, err)
	}
	for _, client := range []string{"198.51.100.1:5", "127.0.0.1:5", "[::1]:5"} {
		if got, err := ask(client, "SELECT USER()"); err == nil || !strings.Contains(err.Error(), "1130") {
			t.Errorf("%s: %q, %v", client, got, err)
		}
	}
	c := dialDirectly(t, a)
	b := make([]byte, 256)
	n, _ := c.Read(b)
	if n > 5 && b[4] == 10 {
		t.Errorf("a direct connection received a greeting: %q", b[:n])
	}
}

// openFor opens a connection pool that appears to come from the given client address. If dialed is
// not nil, each new connection is stored in it.
func openFor(t *testing.T, a *Addresses, client, tls string, dialed *net.Conn) *sql.DB {
	t.Helper()
	cfg := mysql.NewConfig()
	cfg.User = "app"
	cfg.Net = "tcp"
	cfg.Addr = "server"
	cfg.TLSConfig = tls
	cfg.Logger = &mysql.NopLogger{}
	cfg.DialFunc = func(context.Context, string, string) (net.Conn, error) {
		c, err := a.Dial(netip.MustParseAddrPort(client), testLoops())
		if dialed != nil {
			*dialed = c
		}
		return c, err
	}
	c, err := mysql.NewConnector(cfg)
	if err != nil {
		t.Fatal(err)
	}
	db := sql.OpenDB(c)
	t.Cleanup(func() { _ = db.Close() })
	return db
}

// TestConnectionWithClientAddressBehavesLikeTCP exercises the features that depend on the
// transport: TLS, large packets, timeouts and KILL.
func TestConnectionWithClientAddressBehavesLikeTCP(t *testing.T) {
	t.Parallel()
	a := start(t)
	for _, tls := range []string{"false", "skip-verify"} {
		t.Run("tls="+tls, func(t *testing.T) {
			var conn net.Conn
			db := openFor(t, a, "203.0.113.9:51234", tls, &conn)
			session := func() *sql.Conn {
				c, err := db.Conn(t.Context())
				if err != nil {
					t.Fatal(err)
				}
				return c
			}
			c := session()
			sent, got := strings.Repeat("0123456789", 2<<20), ""
			if err := c.QueryRowContext(t.Context(), "SELECT ?", sent).Scan(&got); err != nil || got != sent {
				t.Errorf("%d bytes of %d came back: %v", len(got), len(sent), err)
			}
			if _, err := c.ExecContext(t.Context(), "SET wait_timeout = 1"); err != nil {
				t.Fatal(err)
			}
			_ = conn.SetReadDeadline(time.Now().Add(time.Minute))
			if _, err := io.Copy(io.Discard, conn); err != nil {
				t.Errorf("after wait_timeout: %v", err)
			}
			c, id := session(), 0
			if err := c.QueryRowContext(t.Context(), "SELECT CONNECTION_ID()").Scan(&id); err != nil {
				t.Fatal(err)
			}
			if _, err := db.ExecContext(t.Context(), fmt.Sprintf("KILL %d", id)); err != nil {
				t.Fatal(err)
			}
			if err := c.PingContext(t.Context()); err == nil {
				t.Error("the session continues after KILL")
			}
		})
	}
}
