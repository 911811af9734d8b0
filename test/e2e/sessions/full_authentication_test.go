package sessions

import (
	"crypto/tls"
	"fmt"
	"net"
	"testing"
	"time"

	"github.com/phxsql/phxsql/internal/harness/testenv"
	"github.com/phxsql/phxsql/internal/lab/drill"
	"github.com/phxsql/phxsql/internal/mysql/client"
	"github.com/phxsql/phxsql/internal/mysql/wire"
	"github.com/phxsql/phxsql/test/e2e/fixture"
)

// logInWithWrongScramble logs in as version 0.8 of Rust's sqlx does. The server then asks for the password itself.
func logInWithWrongScramble(t *testing.T, addr, user string, secure bool) *client.Conn {
	socket, err := net.Dial("tcp", addr)
	fixture.NoError(t, err)
	t.Cleanup(func() { socket.Close() })
	fixture.NoError(t, socket.SetDeadline(time.Now().Add(5*time.Minute)))
	conn := client.New(socket, client.Options{SHA256Auth: true})
	greeting, err := conn.ReadGreeting()
	fixture.NoError(t, err)
	login := wire.Login{
		Capabilities: wire.CapProtocol41 | wire.CapTransactions | wire.CapSecureConnection | wire.CapPluginAuth,
		Charset:      45, // utf8mb4_general_ci
		User:         user,
		Plugin:       wire.CachingSHA2,
		AuthResponse: wire.Scramble("wrong", greeting.Nonce),
	}
	if secure {
		fixture.NoError(t, conn.StartTLS(&login, func() (net.Conn, error) {
			return tls.Client(socket, &tls.Config{InsecureSkipVerify: true}), nil
		}))
	}
	_, err = conn.Authenticate(&login, "secret", greeting.Nonce)
	fixture.NoError(t, err)
	return conn
}

// awaitFollowerRead waits until a node's splitting port has sent a query of the session to a follower.
func awaitFollowerRead(t *testing.T, n *drill.Node, conn *client.Conn) {
	reads := func() uint64 {
		m, err := n.Self(t.Context())
		fixture.NoError(t, err)
		if m.Split == nil {
			return 0
		}
		return m.Split.FollowerReads
	}
	before := reads()
	testenv.Eventually(t, "a read on a follower", func() bool {
		_, err := conn.QueryRow("SELECT COUNT(*) FROM shop.items")
		fixture.NoError(t, err)
		return reads() > before
	})
}

// Each node has its own RSA key, and a witness has none.
func TestSessionsMoveAfterFullAuthentication(t *testing.T) {
	testenv.OnlyFull(t)
	fixture.Parallel(t)
	ctx := fixture.Timeout(t, 5*time.Minute)
	c := fixture.Start(t, drill.Options{Nodes: 2, Split: true})
	fixture.JoinNode(t, c, 3, "1 voter, 2 voter, 3 witness", "--role", "witness").Witness = true
	fixture.NoError(t, c.Exec(ctx, "CREATE DATABASE shop", "CREATE TABLE shop.items (id INT PRIMARY KEY)",
		"CREATE USER caching IDENTIFIED BY 'secret', older IDENTIFIED WITH sha256_password BY 'secret'",
		"GRANT SELECT ON shop.* TO caching, older"))
	sessions := map[string]*client.Conn{}
	for _, n := range c.Nodes {
		for _, user := range []string{"caching", "older"} {
			for _, secure := range []bool{false, true} {
				name := fmt.Sprintf("%s at node %d, TLS %t", user, n.ID, secure)
				sessions[name] = logInWithWrongScramble(t, n.RW, user, secure)
				splitting := logInWithWrongScramble(t, n.Split, user, secure)
				awaitFollowerRead(t, n, splitting)
				sessions[name+", splitting port"] = splitting
			}
		}
	}
	for _, conn := range sessions {
		fixture.NoError(t, conn.Exec("SET @mine = 7"))
	}
	check := func(after string) {
		for name, conn := range sessions {
			if row, err := conn.QueryRow("SELECT @mine"); err != nil || row[0] != "7" {
				t.Errorf("%s, after the %s: got %v, %v", name, after, row, err)
			}
		}
	}
	fixture.MustRun(t, ctx, c, "switchover")
	check("switchover")
	fixture.AwaitServing(t, c)
	fixture.NoError(t, fixture.Master(t, c, ctx).KillServer())
	check("failover")
}
