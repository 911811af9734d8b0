package failover

import (
	"context"
	"database/sql"
	"errors"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/phxsql/phxsql/internal/lab/drill"
	"github.com/phxsql/phxsql/internal/mysql/table"
	"github.com/phxsql/phxsql/internal/mysql/wire"
	"github.com/phxsql/phxsql/test/e2e/fixture"
)

// precedence runs readers and writers on the master. The writers connect through a follower.
type precedence struct {
	*testing.T
	ctx    context.Context
	c      *drill.Cluster
	ro, rw string
}

// writersGoBeforeReaders checks that each kind of lock of the read-only port yields to a writer, and that other readers stay.
func writersGoBeforeReaders(t *testing.T, c *drill.Cluster) {
	ctx := fixture.Timeout(t, 3*time.Minute)
	fixture.NoError(t, c.Exec(ctx, "CREATE DATABASE p", "CREATE TABLE p.t (id INT PRIMARY KEY, v INT)", "CREATE TABLE p.other LIKE p.t",
		"INSERT INTO p.t VALUES (1, 0)"))
	fixture.RequireConverged(t, c)
	old := fixture.Master(t, c, ctx)
	relayed, m := relayedReader(t, ctx, c, old)
	fixture.NoError(t, table.Exec(ctx, relayed, "LOCK TABLES p.t READ"))
	p := precedence{t, ctx, c, m.RO, old.RW}
	const (
		update = "UPDATE p.t SET v = v + 1"
		alter  = "ALTER TABLE p.t COMMENT 'altered'"
		begin  = "START TRANSACTION READ ONLY"
	)
	bystander := p.open(p.ro, begin, "SELECT * FROM p.other FOR SHARE")
	dump := p.open(p.ro, "LOCK TABLES p.t READ")
	readers := make(chan *sql.Conn, 10) // opened in advance, because each ended session delays new ones
	for range cap(readers) {
		readers <- p.open(p.ro)
	}
	nextReader := func(statements ...string) *sql.Conn {
		conn := <-readers
		fixture.NoError(t, table.Exec(ctx, conn, statements...))
		return conn
	}
	fixture.MustRun(t, ctx, c, "switchover", "--to", strconv.Itoa(m.ID))
	p.write(update)
	p.requireEnded(table.Exec(ctx, dump, "DO 1"))
	p.requireEnded(table.Exec(ctx, relayed, "DO 1"))

	for _, x := range []struct{ lock, write string }{
		{"FLUSH TABLES WITH READ LOCK", update},
		{"FLUSH TABLES p.t FOR EXPORT", update},
		{begin + ";SELECT * FROM p.t FOR SHARE", update},
		{begin + ";SELECT * FROM p.t", alter},
		{"HANDLER p.t OPEN", alter},
		{"LOCK INSTANCE FOR BACKUP", alter},
		{"SET @phxsql_reads = 'any';DO GET_LOCK('p', 100)", "DO GET_LOCK('p', 100), RELEASE_LOCK('p')"},
	} {
		t.Log(x.lock)
		reader := nextReader(strings.Split(x.lock, ";")...)
		p.write(x.write)
		p.requireEnded(table.Exec(ctx, reader, "DO 1"))
	}

	report := p.start(nextReader(), "SELECT SLEEP(200) FROM p.t", "User sleep")
	flush := p.start(nextReader(), "FLUSH LOCAL TABLES p.t", "Waiting for table flush")
	p.write(update)
	p.requireEnded(<-report)
	fixture.NoError(t, <-flush)

	// A reader that only waits in the same queue as a writer stays.
	owner := p.open(p.rw, "BEGIN", "INSERT INTO p.t VALUES (2, 0)")
	queued := p.start(nextReader(begin), "SELECT * FROM p.t WHERE id = 2 FOR SHARE", "statistics")
	rival := p.open(p.rw, "SET innodb_lock_wait_timeout = 1")
	if err := table.Exec(ctx, rival, update); !wire.HasCode(err, wire.CodeLockWaitTimeout) {
		t.Errorf("the second writer has got %v", err)
	}
	fixture.NoError(t, table.Exec(ctx, owner, "COMMIT"))
	fixture.NoError(t, <-queued)
	fixture.NoError(t, table.Exec(ctx, bystander, "COMMIT"))
	p.displaceWithinAccount()
}

// relayedReader returns a session that the master's read-only port has forwarded, and the follower that serves it.
func relayedReader(t *testing.T, ctx context.Context, c *drill.Cluster, master *drill.Node) (conn *sql.Conn, follower *drill.Node) {
	fixture.MustRun(t, ctx, c, "config", "set", "read_port.forward", "master")
	defer fixture.MustRun(t, ctx, c, "config", "unset", "read_port.forward")
	fixture.NoError(t, drill.Eventually(ctx, func() error {
		conn = holdSession(t, ctx, c, master.RO)
		var dir string
		fixture.NoError(t, conn.QueryRowContext(ctx, "SELECT @@datadir").Scan(&dir))
		for _, follower = range c.Nodes {
			if follower != master && strings.HasPrefix(dir, follower.DataDir) {
				return nil
			}
		}
		return errors.Join(errors.New("the session is not forwarded"), conn.Close())
	}))
	return conn, follower
}

// displaceWithinAccount uses up an account's connections. The idle reader must yield, although it is the newer one.
func (p precedence) displaceWithinAccount() {
	p.write("CREATE USER limited IDENTIFIED BY 'Limited-12345' WITH MAX_USER_CONNECTIONS 2")
	logIn := func(addr, statement string) *sql.Conn {
		conn, err := fixture.OpenAs(p.T, addr, "limited", "Limited-12345").Conn(p.ctx)
		fixture.NoError(p.T, err)
		p.Cleanup(func() { conn.Close() })
		fixture.NoError(p.T, table.Exec(p.ctx, conn, statement))
		return conn
	}
	working, idle := logIn(p.ro, "BEGIN"), logIn(p.ro, "DO 1")
	logIn(p.rw, "DO 1")
	p.requireEnded(table.Exec(p.ctx, idle, "DO 1"))
	fixture.NoError(p.T, table.Exec(p.ctx, working, "COMMIT"))
}

func (p precedence) open(addr string, statements ...string) *sql.Conn {
	p.Helper()
	conn := holdSession(p.T, p.ctx, p.c, addr, statements...)
	p.Cleanup(func() { go conn.Close() }) // after a failure, it can still be in use
	return conn
}

// start runs a statement until it is in the given state, and returns a channel for its result.
func (p precedence) start(conn *sql.Conn, statement, state string) <-chan error {
	p.Helper()
	done := make(chan error, 1)
	go func() { done <- table.Exec(p.ctx, conn, statement) }()
	awaitRows(p.T, p.ctx, p.c, p.rw, "information_schema.processlist WHERE info = '"+statement+"' AND state = '"+state+"'", statement+" does not wait")
	return done
}

func (p precedence) write(statement string) {
	p.Helper()
	conn := p.open(p.rw)
	began := time.Now()
	fixture.NoError(p.T, table.Exec(withTimeout(p.T, p.ctx, 40*time.Second), conn, statement))
	p.Logf("%s took %v", statement, time.Since(began).Round(time.Millisecond))
}

func (p precedence) requireEnded(err error) {
	p.Helper()
	if !wire.HasCode(err, wire.CodeConnectionAborted) || !strings.Contains(err.Error(), "the master") {
		p.Fatalf("the reader has got %v", err)
	}
}
