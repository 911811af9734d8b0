package proxy

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"net/netip"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/go-sql-driver/mysql"

	"github.com/phxsql/phxsql/internal/harness/testenv"
	"github.com/phxsql/phxsql/internal/mysql/wire"
	"github.com/phxsql/phxsql/internal/proxy/header"
)

// readNodes are three members whose read-only ports are open, and whose staleness a test sets.
type readNodes struct {
	*nodes
	staleness [3]atomic.Int64
}

func startReadNodes(t *testing.T) *readNodes {
	t.Helper()
	r, next := &readNodes{}, 0
	r.nodes = startNodes(t, func(o *Options) {
		staleness := &r.staleness[next]
		next++
		o.Staleness = func() time.Duration { return time.Duration(staleness.Load()) }
		o.Fresh = func(context.Context, time.Duration) error { return errors.New("no master") }
		o.DialLimit = testLimit
	})
	for _, n := range r.all {
		n.SetLocal(true, "")
		n.SetMaxStaleness(DefaultMaxStaleness)
	}
	return r
}

// open opens a session on a member's read-only port, and checks which member serves it.
func (r *readNodes) open(t *testing.T, through, servedBy int, change func(*mysql.Config)) *sql.Conn {
	t.Helper()
	conn, err := openDB(t, r.all[through].ro, "sha2", change).Conn(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	id := connectionID(t, conn)
	for _, c := range r.all[servedBy].Clients() {
		if c.Connection == id && c.Via == r.all[through].opt.Node {
			return conn
		}
	}
	t.Fatalf("member %d does not serve a session of member %d", servedBy, through)
	return nil
}

func TestReadOnlyPortForwardsNewSessions(t *testing.T) {
	r := startReadNodes(t)
	a := r.all[0]
	b := r.all[1]
	c := r.all[2]
	local := r.open(t, 0, 0, nil)
	a.ForwardReads(b.ro)
	var forwarded []*sql.Conn
	for _, change := range []func(*mysql.Config){nil, withTLS, func(c *mysql.Config) { _ = c.Apply(mysql.EnableCompression(true)) }} {
		forwarded = append(forwarded, r.open(t, 0, 1, change))
	}
	connectionID(t, local)

	// The forwarding member's own data and server are irrelevant to a forwarded session.
	r.staleness[0].Store(int64(time.Hour))
	a.SetLocal(false, "it is being rebuilt")
	testenv.Eventually(t, "the local session ends", func() bool { return local.PingContext(t.Context()) != nil })
	forwarded = append(forwarded, r.open(t, 0, 1, nil))
	r.staleness[0].Store(0)
	a.SetLocal(true, "")
	r.open(t, 0, 0, nil)
	for _, conn := range forwarded {
		var v string
		if err := conn.QueryRowContext(t.Context(), "SELECT v FROM k WHERE id = ?", 1).Scan(&v); err != nil {
			t.Error(err)
		}
	}
	a.CutForwardedReads(b.ro, "it is unreachable")
	testenv.Eventually(t, "the forwarded session ends", func() bool { return forwarded[0].PingContext(t.Context()) != nil })

	// A session is never forwarded twice. If the target member refuses a session, the session uses
	// the local server.
	a.ForwardReads(b.ro)
	b.ForwardReads(c.ro)
	conn, err := openDB(t, a.ro, "sha2", nil).Conn(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	if id := connectionID(t, conn); slices.ContainsFunc(c.Clients(), func(c Client) bool { return c.Connection == id }) {
		t.Error("the session was forwarded twice")
	}
	b.ForwardReads("")
	for _, unfit := range []func(){
		func() { r.staleness[1].Store(int64(DefaultMaxStaleness / 2)) },
		func() { r.staleness[1].Store(0); b.SetLocal(false, "it is being rebuilt") },
	} {
		unfit()
		if a.ProbeReads(t.Context(), b.ro) == nil {
			t.Error("the probe of an unfit member has succeeded")
		}
		r.open(t, 0, 0, nil)
	}
	if err := a.ProbeReads(t.Context(), c.ro); err != nil {
		t.Error(err)
	}
}

// A pool reconnects as soon as the local server is lost, before the node has chosen another member.
func TestNewSessionWaitsForForwardingTarget(t *testing.T) {
	r := startReadNodes(t)
	a := r.all[0]
	a.SetLocal(false, "the server does not respond")
	a.changeReadRoute(func(r *readRoute) { r.closed = time.Now().Add(testLimit) }) // so that the grace period outlasts a slow test
	c := &testClient{tb: t, conn: dial(t, a.ro)}
	testenv.Eventually(t, "the session has begun", func() bool { return len(a.Proxy.ro.all()) == 1 })
	a.ForwardReads(r.all[1].ro)
	c.logIn("sha2", "sha2")
}

func TestLoginThatWaitsForHungServerIsForwarded(t *testing.T) {
	r := startReadNodes(t)
	hung := listen(t, "unix", filepath.Join(t.TempDir(), "s"))
	opt := r.all[0].opt
	opt.Socket = hung.Addr().String()
	a := startNode(t, opt)
	a.SetLocal(true, "")
	c := &testClient{tb: t, conn: dial(t, a.ro)}
	waiting, err := hung.Accept()
	if err != nil {
		t.Fatal(err)
	}
	defer waiting.Close()
	a.ForwardReads(r.all[1].ro)
	a.SetLocal(false, "the server does not respond")
	c.logIn("sha2", "sha2")
}

// A driver cancels a statement with the ID from the handshake, through a connection that can reach any member.
func TestKillFindsForwardedReadOnlySession(t *testing.T) {
	r := startReadNodes(t)
	r.open(t, 1, 1, nil)
	r.all[0].ForwardReads(r.all[1].ro)
	late := dial(t, r.all[1].ro) // the connection of a member whose header arrives after the greeting
	readPacket(t, late)
	hop := header.AppendHop(nil, hopSecret, header.Hop{Client: netip.MustParseAddrPort("192.0.2.7:40000"), Node: 1, Version: header.Markers})
	write(t, late, hop)
	readPacket(t, late) // the marker
	for _, c := range []*testClient{{tb: t, conn: dial(t, r.all[0].ro)}, {tb: t, conn: late}} {
		c.logIn("sha2", "sha2")
		if c.id < firstHandshakeID {
			t.Errorf("the handshake has the server's ID %d", c.id)
		}
		for _, through := range r.all {
			condition := fmt.Sprintf("SLEEP(89) = %d + %d", c.id, through.opt.Node) // the text is unique
			write(t, c.conn, command(wire.ComQuery, "SET @n = (SELECT COUNT(*) FROM t.k WHERE "+condition+")"))
			r.running(t, condition)
			if _, err := openDB(t, through.ro, "sha2", nil).ExecContext(t.Context(), fmt.Sprint("KILL QUERY ", c.id)); err != nil {
				t.Fatal(err)
			}
			if _, p := readPacket(t, c.conn); errorOf(t, p) != errInterruptedQuery {
				t.Errorf("got %q", p)
			}
		}
	}
}

func TestReadsAreRefusedBeyondStalenessLimit(t *testing.T) {
	r := startReadNodes(t)
	const read = "SELECT * FROM k"
	for _, c := range []struct {
		before, after []string // statements that succeed before and after the data becomes stale
		refused       bool     // the result of a further read
	}{
		{before: []string{read}, after: []string{"SET @x = 1"}, refused: true},
		{after: []string{"SET @phxsql_reads = 'any'"}},
		{after: []string{"SET @phxsql_reads = '1h'"}},
		{after: []string{"SET @phxsql_reads = 'any'", read, "SET @phxsql_reads = NULL"}, refused: true},
		{before: []string{"START TRANSACTION WITH CONSISTENT SNAPSHOT"}, after: []string{read, "COMMIT"}, refused: true},
		{before: []string{"SET autocommit = 0"}, refused: true},
		{before: []string{"SET autocommit = 0", read}},
		{before: []string{"LOCK TABLES k READ"}, after: []string{read, "UNLOCK TABLES"}},
	} {
		r.staleness[0].Store(int64(DefaultMaxStaleness - time.Second))
		conn := r.open(t, 0, 0, nil)
		for _, statements := range [][]string{c.before, c.after} {
			for _, q := range statements {
				if _, err := conn.ExecContext(t.Context(), q); err != nil {
					t.Errorf("%+v: %s: %v", c, q, err)
				}
			}
			r.staleness[0].Store(int64(time.Minute))
		}
		for range 2 { // a refusal must not count as the start of a transaction
			_, err := conn.ExecContext(t.Context(), read)
			if c.refused != (err != nil) ||
				(err != nil && (!wire.HasCode(err, wire.CodeQueryTimeout) || !strings.Contains(err.Error(), "SET @phxsql_reads = 'any'"))) {
				t.Errorf("%+v: %v", c, err)
			}
		}
		_, _ = conn.ExecContext(t.Context(), "ROLLBACK")
	}

	// If a session's server is too stale and a new connection would reach another member, the proxy
	// must end the session so that the client reconnects. This applies to both local and forwarded
	// sessions.
	r.staleness[0].Store(0)
	local, pinned := r.open(t, 0, 0, nil), r.open(t, 0, 0, nil)
	if _, err := pinned.ExecContext(t.Context(), "CREATE TEMPORARY TABLE scratch (a INT)"); err != nil {
		t.Fatal(err)
	}
	r.all[0].ForwardReads(r.all[1].ro)
	for i, conn := range []*sql.Conn{local, r.open(t, 0, 1, nil)} {
		r.staleness[i].Store(int64(time.Minute))
		if _, err := conn.ExecContext(t.Context(), read); !wire.HasCode(err, wire.CodeShutdown) || conn.PingContext(t.Context()) == nil {
			t.Errorf("session %d: %v", i, err)
		}
	}
	if _, err := pinned.ExecContext(t.Context(), read); !wire.HasCode(err, wire.CodeQueryTimeout) || pinned.PingContext(t.Context()) != nil {
		t.Errorf("a session with a temporary table: %v", err)
	}
}
