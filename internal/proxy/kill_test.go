package proxy

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"
	"testing"

	"github.com/go-sql-driver/mysql"

	"github.com/phxsql/phxsql/internal/harness/testenv"
	"github.com/phxsql/phxsql/internal/mysql/rewrite"
	"github.com/phxsql/phxsql/internal/mysql/wire"
	"github.com/phxsql/phxsql/internal/proxy/statement"
	"github.com/phxsql/phxsql/internal/sql/sqltext"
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
		if _, err := openDB(t, n.all[1].rw, "blank", nil).ExecContext(t.Context(), fmt.Sprint("KILL ", login[2])); !wire.HasCode(err, wire.CodeKillDenied) {
			t.Errorf("another user's KILL: %v", err)
		}
		if s := n.all[2].Proxy.rw.ids.find(login[2]); s != nil {
			s.mu.Lock()
			if s.kill.endsSession() {
				t.Error("a denied KILL would end the session at a change of master")
			}
			s.mu.Unlock()
		}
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

// testMembers implements Members for one of the nodes.
type testMembers struct {
	*nodes
	self uint64
}

func (m testMembers) others() []*node {
	return slices.DeleteFunc(slices.Clone(m.all), func(n *node) bool { return n.opt.Node == m.self })
}

func (m testMembers) ExpectKill(_ context.Context, k Kill) (known []Client) {
	for _, n := range m.others() {
		known = append(known, n.ExpectKill(k)...)
	}
	return known
}

func (m testMembers) HeldIDs(_ context.Context, add func(uint64, []uint32)) {
	for _, n := range m.others() {
		add(n.opt.Node, n.HeldIDs())
	}
}

func (m testMembers) Detached(_ context.Context, add func(Detached)) {
	for _, n := range m.others() {
		add(n.Detached())
	}
}

func (m testMembers) Kill(ctx context.Context, member uint64, k Kill) error {
	text := "KILL "
	if k.Query {
		m.all[member-1].KillWaitingCommand(k.ID)
		text = "KILL QUERY "
	}
	_, err := m.DB.ExecContext(ctx, fmt.Sprint(text, k.ID))
	return err
}

// A new master skips the connection IDs that the clients of any node know from earlier masters.
func TestConnectionIDsHeldByClientsAreNotReused(t *testing.T) {
	n := startNodes(t)
	first, err := openDB(t, n.all[0].rw, "sha2", nil).Conn(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	const held = 200
	ids, last := &n.all[2].Proxy.rw.ids, connectionID(t, first)
	ids.mu.Lock()
	for i := range uint32(held) {
		ids.add(&session{}, last+1+i) // a session from an earlier server, which assigned higher IDs
	}
	ids.mu.Unlock()
	n.switchOver(t)
	if got := connectionID(t, first); got <= last+held {
		t.Errorf("a migrated session has ID %d, which belongs to another client", got)
	}
}

// A slow member can report the connection ID of a closed session after the new master has already
// given that ID to another session. A KILL of that ID could then end the wrong session, and must be
// refused.
func TestKillOfReusedConnectionIDIsRefused(t *testing.T) {
	n := startNodes(t)
	ids := &n.all[0].Proxy.rw.ids
	for reporter, want := range map[uint64]bool{2: false, 3: true} { // member 2 forwards the session
		conn, err := openDB(t, n.all[1].rw, "sha2", nil).Conn(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		id := connectionID(t, conn)
		ids.hold(ids.heldBefore(n.all[0].Proxy, 0), reporter, []uint32{id})
		_, err = openDB(t, n.all[0].rw, "sha2", nil).ExecContext(t.Context(), fmt.Sprint("KILL QUERY ", id))
		if (err != nil) != want || (want && !strings.Contains(err.Error(), "can mean several sessions")) {
			t.Errorf("reported by member %d: %v", reporter, err)
		}
	}
}

// A client of the read-only port can cancel its query through any node, with the connection ID that
// it received in the handshake.
func TestReadOnlyQueryCanBeKilledThroughAnotherNode(t *testing.T) {
	n := startNodes(t)
	for _, node := range n.all {
		node.SetLocal(true, "")
	}
	conn, err := openDB(t, n.all[1].ro, "sha2", nil).Conn(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	ids := &n.all[1].Proxy.ro.ids
	ids.mu.Lock()
	cancel := fmt.Sprint("KILL QUERY ", slices.Collect(maps.Keys(ids.byID))[0])
	ids.mu.Unlock()
	for _, through := range n.all {
		ended := make(chan error, 1)
		go func() {
			ended <- conn.QueryRowContext(t.Context(), "SELECT COUNT(*) FROM t.k WHERE SLEEP(89) = 0").Scan(new(int))
		}()
		n.running(t, "SLEEP(89) = 0")
		if _, err := openDB(t, through.ro, "blank", nil).ExecContext(t.Context(), cancel); !wire.HasCode(err, wire.CodeKillDenied) {
			t.Errorf("another user's KILL: %v", err)
		}
		if _, err := openDB(t, through.ro, "sha2", nil).ExecContext(t.Context(), cancel); err != nil {
			t.Fatal(err)
		}
		if err := <-ended; !wire.HasCode(err, errInterruptedQuery) {
			t.Errorf("the canceled statement: %v", err)
		}
	}
}

// If a statement is killed shortly before its master is lost or replaced, the proxy must not retry
// the statement on the next master. This holds even if the proxy has not seen the KILL, as for a
// KILL in a stored program.
func TestKilledStatementIsNotRepeated(t *testing.T) {
	const statement = "SELECT COUNT(*) FROM k WHERE id = 1 AND SLEEP(4) = 0"
	for name, kill := range map[string]func(l *failoverFixture, id uint32){
		"KILL QUERY":                     func(l *failoverFixture, id uint32) { l.other.ExpectKill(Kill{ID: id, Query: true}) },
		"KILL QUERY in a stored program": func(l *failoverFixture, _ uint32) { l.other.ExpectKill(Kill{Indirect: true}) },
		"KILL in a stored program": func(l *failoverFixture, id uint32) {
			l.master.Proxy.rw.startDrain(&drain{stop: func() {}})
			l.exec(t, fmt.Sprint("KILL ", id))
			testenv.Eventually(t, "the master's session ends", func() bool { return l.master.Proxy.rw.countLocal() == 0 })
		},
	} {
		l := startFailoverFixture(t)
		id, done := connectionID(t, l.conn), make(chan error)
		go func() {
			_, err := l.conn.ExecContext(t.Context(), statement)
			done <- err
		}()
		l.awaitRunning(t, statement)
		kill(l, id)
		l.loseMaster()
		if err := <-done; err == nil {
			t.Errorf("%s: the statement was repeated", name)
		}
	}
}

func TestKillIsExecutedOnlyIfItsTargetIsUnambiguous(t *testing.T) {
	client := func(via uint64, addr, user string, now uint32) Client {
		return Client{Connection: now, Port: "rw", Addr: netip.MustParseAddrPort(addr), Via: via, User: user}
	}
	readOnly := func(c Client) Client { c.Port = "ro"; return c }
	app := client(1, "10.0.0.1:100", "app", 63)
	app2 := client(2, "10.0.0.1:101", "app", 57)
	root := client(3, "10.0.0.9:100", "root", 57)
	moved, dba := client(2, "10.0.0.2:100", "app", 64), client(1, "10.0.0.7:1", "dba", 99)
	reader, elsewhere := readOnly(app2), readOnly(client(3, "10.0.0.1:102", "app", 57))
	asked := func(c Client) Client { c.KnowsID = true; return c }
	for _, c := range []struct {
		name        string
		caller      Client
		listed      bool
		known, here []Client
		want        uint32 // 0 if KILL reaches no session of this server
	}{
		{"no session has migrated", app, false, nil, []Client{root}, 57},
		{"no session has the ID", app, false, nil, nil, 57},
		{"a former ID", app, false, []Client{app}, []Client{app}, 63},
		{"a former ID that another user has now", app, false, []Client{app}, []Client{app, root}, 63},
		{"a former ID that a read-only session has now", app, false, []Client{app}, []Client{app, reader}, 63},
		{"the same after a process list", app, true, []Client{app}, []Client{app, reader}, 0},
		{"a third user cannot be told apart", dba, false, []Client{app}, []Client{app, root}, 0},
		{"an administrator names a former ID", dba, true, []Client{app}, []Client{app}, 63},
		{"two sessions of one application", app, false, []Client{app}, []Client{app, app2}, 0},
		{"the caller has the former ID", app2, false, []Client{app}, []Client{app, app2}, 63},
		{"two former IDs", dba, false, []Client{app, moved}, []Client{app, moved}, 0},
		{"two former IDs, one of the caller's host", app, false, []Client{app, moved}, []Client{app, moved}, 63},
		{"the session is migrating", app, false, []Client{app}, []Client{root}, 0},
		{"the same address at another node", app, false, []Client{app}, []Client{client(2, "10.0.0.1:100", "app", 70)}, 0},
		{"a follower's session has reported the ID", app, false, []Client{asked(elsewhere)}, []Client{app2}, 0},
		{"the same after a process list", app, true, []Client{asked(elsewhere)}, []Client{app2}, 57},
		{"the master's session has reported the ID", readOnly(app), false, []Client{asked(app2)}, []Client{elsewhere}, 0},
		{"two read-only ports have the ID", readOnly(app), false, []Client{elsewhere}, []Client{reader}, 0},
		{"the same after a process list", readOnly(app), true, []Client{elsewhere}, []Client{reader}, 57},
	} {
		k := Kill{ID: 57, Query: true, ReadOnly: c.caller.Port == "ro"}
		got, local, ok := resolveKillTarget(killCaller{c.caller, c.listed}, k, c.known, c.here)
		if reached := local && ok; reached != (c.want != 0) || (reached && got.Connection != c.want) {
			t.Errorf("%s: %d, %v, %v, want %d", c.name, got.Connection, local, ok, c.want)
		}
	}
}

func TestOnlyKillStatementsWithSimpleOperandAreIntercepted(t *testing.T) {
	k := Killer{}
	for text, want := range map[string]bool{
		"KILL 1": true, "  /* x */ kill query 1": true, "KILL @a": true, "KILL CONNECTION_ID()": false, "SELECT 1": false, "": false,
	} {
		if got := k.Handles(wire.ComQuery, nil, rewrite.ScriptOf(text, sqltext.Mode{})); got != want {
			t.Errorf("%q: %v", text, got)
		}
	}
	if !k.Handles(wire.ComKill, []byte{1, 0, 0, 0}, nil) || k.Handles(wire.ComKill, nil, nil) || k.Handles(wire.ComPing, nil, nil) {
		t.Error("wrong result for COM_KILL or COM_PING")
	}
}

// After a migration, every form of KILL accepts the connection ID from the login, except a KILL in
// a stored routine, which fails. A read-only session may have the same ID on the new master. No
// form of KILL may end that read-only session.
func TestAllFormsOfKillFindMigratedSession(t *testing.T) {
	realMysqld(t).exec(t, "CREATE PROCEDURE IF NOT EXISTS t.cancel(id INT) KILL QUERY id")
	realMysqld(t).exec(t, "CREATE FUNCTION IF NOT EXISTS t.canceled(id INT) RETURNS INT NO SQL BEGIN KILL QUERY id; RETURN 1; END")
	n := startNodes(t)
	open := func(address string) *sql.Conn {
		conn, err := openDB(t, address, "sha2", nil).Conn(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		return conn
	}
	n.all[1].SetLocal(true, "")
	reader := open(n.all[1].ro)
	victim := open(n.all[2].rw)
	killer := open(n.all[2].rw)
	id := uint32(0)
	for _, c := range n.all[1].Clients() {
		if c.Port == "ro" {
			id = c.Connection
		}
	}
	// The test's nodes share one server, so IDs never collide. Simulate a collision by recording
	// the reader's ID as a former ID of the victim.
	ids, current := &n.all[2].Proxy.rw.ids, connectionID(t, victim)
	session := ids.find(current)
	ids.mu.Lock()
	ids.add(session, id)
	ids.mu.Unlock()
	n.switchOver(t)
	exec := func(statements ...string) (err error) {
		for _, text := range statements {
			if _, err = killer.ExecContext(t.Context(), strings.ReplaceAll(text, "ID", fmt.Sprint(id))); err != nil {
				break
			}
		}
		return err
	}
	for name, kill := range map[string]func() error{
		"string":   func() error { return exec("KILL QUERY 'ID'") },
		"variable": func() error { return exec("SET @v = ID", "KILL QUERY @v") },
		"PREPARE":  func() error { return exec("PREPARE s FROM 'KILL QUERY ID'", "EXECUTE s") },
		"COM_STMT_PREPARE": func() error {
			s, err := killer.PrepareContext(t.Context(), fmt.Sprint("KILL QUERY ", id))
			if err == nil {
				defer s.Close()
				_, err = s.ExecContext(t.Context())
			}
			return err
		},
	} {
		ended := make(chan error, 1)
		go func() {
			ended <- victim.QueryRowContext(t.Context(), "SELECT COUNT(*) FROM t.k WHERE SLEEP(8) = 0").Scan(new(int))
		}()
		n.running(t, "SLEEP(8) = 0")
		if err := kill(); err != nil {
			t.Errorf("%s: %v", name, err)
		}
		if err := <-ended; !wire.HasCode(err, errInterruptedQuery) {
			t.Errorf("%s: the victim got %v", name, err)
		}
	}
	if _, err := n.all[2].opt.Programs.EffectsSince(t.Context(), new(statement.NameSet), past); err != nil {
		t.Fatal(err)
	}
	for _, text := range []string{"CALL t.cancel(ID)", "CALL t.cancel(@v)", "KILL QUERY @v + 0", "DO t.canceled(@v)"} {
		if err := exec("SET @v = ID", text); !wire.HasCode(err, wire.CodeNoSuchThread) {
			t.Errorf("%s, with an ambiguous ID: %v", text, err)
		}
	}
	if _, err := openDB(t, n.all[0].rw, "sha2", nil).ExecContext(t.Context(), fmt.Sprint("KILL ", connectionID(t, victim))); err != nil {
		t.Fatal(err)
	}
	testenv.Eventually(t, "the victim ends", func() bool { return victim.PingContext(t.Context()) != nil && ids.find(id) == nil })
	if err := exec("KILL ID"); !wire.HasCode(err, wire.CodeNoSuchThread) {
		t.Errorf("the ID of a closed session: %v", err)
	}
	connectionID(t, reader) // the reader is still connected, and an administrator may now know its ID
	if known := n.all[1].ExpectKill(Kill{ID: id, Query: true, Failed: true}); len(known) != 1 || !known[0].KnowsID {
		t.Errorf("a KILL on the read-write port is told of these read-only sessions: %v", known)
	}
}

func (m testMembers) At(addr string) uint64 {
	return uint64(slices.IndexFunc(m.all, func(n *node) bool { return n.rw == addr }) + 1)
}

func TestProcessListIsRecognizedInAnyCase(t *testing.T) {
	for text, want := range map[string][2]bool{
		"SHOW ProcessList": {true, false}, "show processlist": {true, false}, "SELECT Connection_Id()": {false, true}, "SELECT process, list": {},
	} {
		var k killRecord
		k.commandArrived([]byte(text), 0, true)
		if got := [2]bool{k.listed, k.knowsID}; got != want {
			t.Errorf("%s: listed and knowsID are %v", text, got)
		}
	}
}
