package proxy

import (
	"database/sql"
	"errors"
	"fmt"
	"net/netip"
	"testing"

	"github.com/go-sql-driver/mysql"

	"github.com/phxsql/phxsql/internal/harness/testenv"
	"github.com/phxsql/phxsql/internal/mysql/wire"
)

// errInterruptedQuery is the server's error for a statement that KILL QUERY has interrupted.
const errInterruptedQuery = 1317

// connectionID returns the session's current connection ID on the server.
func connectionID(t *testing.T, conn *sql.Conn) (id uint32) {
	t.Helper()
	if err := conn.QueryRowContext(t.Context(), "SELECT CONNECTION_ID()").Scan(&id); err != nil {
		t.Fatal(err)
	}
	return id
}

// Drivers can cancel a statement through any node with the connection ID from the login, even after
// the session has migrated.
func TestKillAcceptsOriginalConnectionIDAfterSessionMigration(t *testing.T) {
	n := startNodes(t)
	var login []uint32
	var clients []*sql.Conn
	for _, node := range n.all {
		conn, err := openDB(t, node.rw, "sha2", nil).Conn(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		clients, login = append(clients, conn), append(login, connectionID(t, conn))
	}
	for range 2 {
		n.switchOver(t)
		for i, conn := range clients {
			for _, through := range n.all {
				ended := make(chan error, 1)
				go func() {
					ended <- conn.QueryRowContext(t.Context(), "SELECT COUNT(*) FROM t.k WHERE SLEEP(90) = 0").Scan(new(int))
				}()
				now := n.running(t, "SLEEP(90) = 0")
				if now == login[i] {
					t.Error("the session has not migrated")
				}
				if _, err := openDB(t, through.rw, "sha2", nil).ExecContext(t.Context(), fmt.Sprint("KILL QUERY ", login[i])); err != nil {
					t.Errorf("client %d: %v", i, err)
					n.exec(t, fmt.Sprint("KILL QUERY ", now))
				}
				var serverErr *mysql.MySQLError
				if err := <-ended; !errors.As(err, &serverErr) || serverErr.Number != errInterruptedQuery {
					t.Errorf("client %d: %v", i, err)
				}
			}
		}
	}
	// KILL also works with the current connection ID.
	if _, err := openDB(t, n.all[0].rw, "sha2", nil).ExecContext(t.Context(), fmt.Sprint("KILL ", connectionID(t, clients[1]))); err != nil {
		t.Error(err)
	}
	testenv.Eventually(t, "the client notices", func() bool { return clients[1].PingContext(t.Context()) != nil })
	if err := clients[0].PingContext(t.Context()); err != nil {
		t.Error(err)
	}
}

// running returns the connection ID of the session whose statement contains text.
func (s *realServer) running(t *testing.T, text string) (id uint32) {
	t.Helper()
	db, err := sql.Open("mysql", "root@unix("+s.socket+")/")
	if err != nil {
		t.Fatal(err)
	}
	defer db.Close()
	testenv.Eventually(t, text+" runs", func() bool {
		return db.QueryRow("SELECT id FROM information_schema.processlist WHERE info LIKE ? AND id <> CONNECTION_ID()", "%"+text+"%").Scan(&id) == nil
	})
	return id
}

// A session never gets a connection ID that another connected client received at login. This holds
// both when the session logs in and when it migrates.
func TestConnectionIDsHeldByClientsAreNotReused(t *testing.T) {
	n := startNodes(t)
	first, err := openDB(t, n.all[0].rw, "sha2", nil).Conn(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	logins, mine := &n.all[0].Proxy.rw.logins, connectionID(t, first)
	other := &session{} // a session that logged in at an earlier server, which assigned higher connection IDs
	logins.mu.Lock()
	for i := range uint32(20) {
		logins.byID[mine+1+i] = other
	}
	logins.mu.Unlock()
	second, err := openDB(t, n.all[0].rw, "sha2", nil).Conn(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	if got := connectionID(t, second); got <= mine+20 {
		t.Errorf("a new client has ID %d, which belongs to another client", got)
	}
	last := connectionID(t, second)
	logins.mu.Lock()
	for i := range uint32(20) {
		logins.byID[last+1+i] = other
	}
	logins.mu.Unlock()
	n.switchOver(t)
	if got := connectionID(t, first); got <= last+20 {
		t.Errorf("a migrated session has ID %d, which belongs to another client", got)
	}
}

func TestResolveKillTarget(t *testing.T) {
	client := func(via uint64, addr, user string, now uint32) Client {
		return Client{Connection: now, Port: "rw", Addr: netip.MustParseAddrPort(addr), Via: via, User: user}
	}
	app, app2, root := client(1, "10.0.0.1:100", "app", 63), client(2, "10.0.0.1:101", "app", 57), client(3, "10.0.0.9:100", "root", 57)
	moved := client(2, "10.0.0.2:100", "app", 64)
	for _, c := range []struct {
		name        string
		caller      Client
		known, here []Client
		want        uint32 // 0 if KILL is rejected
	}{
		{"nobody has moved", app, nil, []Client{root}, 57},
		{"nobody has it", app, nil, nil, 57},
		{"the asker's own of before", app, []Client{app}, []Client{app}, 63},
		{"the asker's own, and a stranger has it now", app, []Client{app}, []Client{app, root}, 63},
		{"the stranger's client asks", root, []Client{app}, []Client{app, root}, 57},
		{"somebody who reads the server's list asks", client(1, "10.0.0.7:1", "dba", 99), []Client{app}, []Client{app, root}, 57},
		{"an administrator asks for one of before", root, []Client{app}, []Client{app}, 63},
		{"two of one application", app, []Client{app}, []Client{app, app2}, 0},
		{"the asker has got the number of another one of its client", app2, []Client{app}, []Client{app, app2}, 63},
		{"two of before", root, []Client{app, moved}, []Client{app, moved}, 0},
		{"two of before, one of the asker's", app, []Client{app, moved}, []Client{app, moved}, 63},
		{"it is on its way", app, []Client{app}, []Client{root}, 0},
		{"the same address at another node", app, []Client{app}, []Client{client(2, "10.0.0.1:100", "app", 70)}, 0},
	} {
		got, ok := resolveKillTarget(c.caller, 57, c.known, c.here)
		if ok != (c.want != 0) || ok && got != c.want {
			t.Errorf("%s: %d, %v, want %d", c.name, got, ok, c.want)
		}
	}
}

func TestOnlyKillStatementsWithLiteralIDAreIntercepted(t *testing.T) {
	k := &Killer{}
	for text, want := range map[string]bool{"KILL 1": true, "  /* x */ kill query 1": true, "KILL @a": false, "SELECT 1": false, "": false} {
		if got := k.Takes(wire.ComQuery, []byte(text)); got != want {
			t.Errorf("%q: %v", text, got)
		}
	}
	if !k.Takes(wire.ComKill, []byte{1, 0, 0, 0}) || k.Takes(wire.ComKill, nil) || k.Takes(wire.ComPing, nil) {
		t.Error("wrong result for COM_KILL or COM_PING")
	}
}
