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

// errInterruptedQuery is what the server tells a session whose statement KILL QUERY has ended.
const errInterruptedQuery = 1317

// numberOf returns the number that a client knows its session by, at its login.
func numberOf(t *testing.T, conn *sql.Conn) (id uint32) {
	t.Helper()
	if err := conn.QueryRowContext(t.Context(), "SELECT CONNECTION_ID()").Scan(&id); err != nil {
		t.Fatal(err)
	}
	return id
}

// TestKillKnowsTheNumberOfTheLogin: drivers cancel a statement with it through any node, wherever the
// session is by now.
func TestKillKnowsTheNumberOfTheLogin(t *testing.T) {
	n := startNodes(t)
	var login []uint32
	var clients []*sql.Conn
	for _, node := range n.all {
		conn, err := openDB(t, node.rw, "sha2", nil).Conn(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		clients, login = append(clients, conn), append(login, numberOf(t, conn))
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
					t.Error("the session has not moved")
				}
				if _, err := openDB(t, through.rw, "sha2", nil).ExecContext(t.Context(), fmt.Sprint("KILL QUERY ", login[i])); err != nil {
					t.Errorf("client %d: %v", i, err)
					n.exec(t, fmt.Sprint("KILL QUERY ", now))
				}
				var told *mysql.MySQLError
				if err := <-ended; !errors.As(err, &told) || told.Number != errInterruptedQuery {
					t.Errorf("client %d: %v", i, err)
				}
			}
		}
	}
	// The number of now is known as well, and ends the session.
	if _, err := openDB(t, n.all[0].rw, "sha2", nil).ExecContext(t.Context(), fmt.Sprint("KILL ", numberOf(t, clients[1]))); err != nil {
		t.Error(err)
	}
	testenv.Eventually(t, "the client notices", func() bool { return clients[1].PingContext(t.Context()) != nil })
	if err := clients[0].PingContext(t.Context()); err != nil {
		t.Error(err)
	}
}

// running returns the number of the session that runs a statement with a text.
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

// TestNumbersStayAClientsOwn: nobody gets a number by which another living client knows its session,
// neither at a login nor when a session moves.
func TestNumbersStayAClientsOwn(t *testing.T) {
	n := startNodes(t)
	first, err := openDB(t, n.all[0].rw, "sha2", nil).Conn(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	logins, mine := &n.all[0].Proxy.rw.logins, numberOf(t, first)
	other := &session{} // whose server was another one, with higher numbers
	logins.mu.Lock()
	for i := range uint32(20) {
		logins.of[mine+1+i] = other
	}
	logins.mu.Unlock()
	second, err := openDB(t, n.all[0].rw, "sha2", nil).Conn(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	if got := numberOf(t, second); got <= mine+20 {
		t.Errorf("a new client has the number %d, which is another's", got)
	}
	last := numberOf(t, second)
	logins.mu.Lock()
	for i := range uint32(20) {
		logins.of[last+1+i] = other
	}
	logins.mu.Unlock()
	n.switchOver(t)
	if got := numberOf(t, first); got <= last+20 {
		t.Errorf("a session that has moved has the number %d, which is another's", got)
	}
}

func TestWhoIsMeant(t *testing.T) {
	client := func(via uint64, addr, user string, now uint32) Client {
		return Client{Connection: now, Port: "rw", Addr: netip.MustParseAddrPort(addr), Via: via, User: user}
	}
	app, app2, root := client(1, "10.0.0.1:100", "app", 63), client(2, "10.0.0.1:101", "app", 57), client(3, "10.0.0.9:100", "root", 57)
	moved := client(2, "10.0.0.2:100", "app", 64)
	for _, c := range []struct {
		name        string
		asker       Client
		known, here []Client
		want        uint32 // 0: it is refused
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
		got, ok := meant(c.asker, 57, c.known, c.here)
		if ok != (c.want != 0) || ok && got != c.want {
			t.Errorf("%s: %d, %v, want %d", c.name, got, ok, c.want)
		}
	}
}

func TestWhatAKillerTakes(t *testing.T) {
	k := &Killer{}
	for text, want := range map[string]bool{"KILL 1": true, "  /* x */ kill query 1": true, "KILL @a": false, "SELECT 1": false, "": false} {
		if got := k.Takes(wire.ComQuery, []byte(text)); got != want {
			t.Errorf("%q: %v", text, got)
		}
	}
	if !k.Takes(wire.ComKill, []byte{1, 0, 0, 0}) || k.Takes(wire.ComKill, nil) || k.Takes(wire.ComPing, nil) {
		t.Error("commands are taken for others")
	}
}
