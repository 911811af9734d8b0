package proxy

import (
	"context"
	"database/sql"
	"net"
	"strings"
	"testing"

	"github.com/go-sql-driver/mysql"

	"github.com/phxsql/phxsql/internal/harness/testenv"
	"github.com/phxsql/phxsql/internal/mysql/account"
	"github.com/phxsql/phxsql/internal/mysql/credential"
	"github.com/phxsql/phxsql/internal/mysql/wire"
	"github.com/phxsql/phxsql/internal/proxy/protocol"
)

func (n *nodes) logInAs(t *testing.T, member int, user string, change func(*mysql.Config)) (*sql.Conn, error) {
	db := openDB(t, n.all[member].rw, user, change)
	db.SetMaxIdleConns(0)
	return db.Conn(t.Context())
}

func (n *nodes) obstacles() (list string) {
	for _, c := range n.all[n.master].Clients() {
		list += c.Obstacle
	}
	return list
}

// The server caches a valid password although it refuses the login, and then no longer asks for it.
func TestPasswordOfRefusedLoginIsKeptIfValid(t *testing.T) {
	s := realMysqld(t)
	n := startNodes(t, func(opt *Options) {
		opt.Credentials = func(ctx context.Context, user string) ([]credential.Account, error) {
			return account.Credentials(ctx, s.DB, user)
		}
	})
	for user, change := range map[string]func(*mysql.Config){
		"blank": func(c *mysql.Config) { c.User, c.Passwd = "sha2", "wrong" },
		"sha2":  func(c *mysql.Config) { c.DBName = "missing" },
		"tls":   nil,
	} {
		if _, err := n.logInAs(t, 1, user, change); err == nil {
			t.Fatalf("%s has logged in", user)
		}
	}
	_ = n.all[0].Close() // waits for the sessions
	for password, want := range map[string]bool{"sha2": true, "tls": true, "wrong": false} {
		nonce := make([]byte, wire.NonceSize)
		user := strings.Replace(password, "wrong", "sha2", 1)
		if _, got := n.all[0].opt.Passwords.Find(user, nonce, scramble(password, nonce)); got != want {
			t.Errorf("the password %q is cached: %v", password, got)
		}
	}
}

func TestPasswordThatOnlyTheServerHasCached(t *testing.T) {
	n := startNodes(t)
	if err := openDB(t, n.socket, "sha2", func(c *mysql.Config) { c.Net = "unix" }).Ping(); err != nil {
		t.Fatal(err)
	}
	plain := n.dialAs(t, 2, &testClient{noFullAuth: true}, "sha2")
	if got := n.obstacles(); !strings.Contains(got, "not cached") {
		t.Errorf("without TLS, the list says %q", got)
	}
	select {
	case <-n.all[2].opt.Passwords.Missed():
	default:
		t.Error("the other members are not asked")
	}
	secure, err := n.logInAs(t, 1, "sha2", func(c *mysql.Config) { c.TLSConfig = "skip-verify" })
	if err != nil || n.obstacles() != "" {
		t.Fatalf("with TLS: %v, and the list says %q", err, n.obstacles())
	}
	n.switchOver(t)
	connectionID(t, secure)
	plain.query("SELECT 1")
}

func (n *nodes) dialAs(t *testing.T, member int, c *testClient, user string) *testClient {
	conn, err := net.Dial("tcp", n.all[member].rw)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { conn.Close() })
	c.tb, c.conn = t, conn
	c.logIn(user, user)
	return c
}

func TestInterruptedChangeOfUserCompletes(t *testing.T) {
	n := startClaimingNodes(t)
	for role := range 3 {
		for user, password := range map[string]string{"sha2": "sha2", "blank": ""} {
			member := (n.master + role) % len(n.all)
			c := n.dialAs(t, member, new(testClient), "sha2")
			c.query("SELECT @old := GET_LOCK('old', 60)")
			n.serving.Store(0) // the master withholds its responses
			changed := make(chan struct{})
			go func() {
				defer close(changed)
				c.changeUser(user, password)
			}()
			testenv.Eventually(t, "the command", n.all[n.master].authenticates)
			n.failOver()
			<-changed
			if got := c.query("SELECT CONCAT_WS(' ', CURRENT_USER(), DATABASE(), @old, RELEASE_ALL_LOCKS())"); got[1:] != user+"@localhost t 0" {
				t.Errorf("role %d: got %q", role, got)
			}
			c.conn.Close()
		}
	}
}

func (n *node) authenticates() (found bool) {
	for _, s := range n.Proxy.rw.all() {
		s.mu.Lock()
		found = found || (s.handshake.Phase == protocol.PhaseAuth && !s.handshake.Connecting())
		s.mu.Unlock()
	}
	return found
}
