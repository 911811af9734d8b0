package proxy

import (
	"bytes"
	"cmp"
	"context"
	"crypto/tls"
	"database/sql"
	"encoding/binary"
	"fmt"
	"net"
	"os"
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/go-sql-driver/mysql"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/harness/testenv"
	"github.com/phxsql/phxsql/internal/lab/drill"
	"github.com/phxsql/phxsql/internal/mysql/client"
	"github.com/phxsql/phxsql/internal/mysql/wire"
	"github.com/phxsql/phxsql/test/e2e/fixture"
)

const (
	markedUser      = "marked_user"
	markedPassword  = "marked-password-7"
	markedRow       = "marked-row"
	markedStatement = "marked-statement"
	markedQuery     = "SELECT MAX(v) FROM wire.t WHERE v <> '" + markedStatement + "'"
)

// TestNothingCrossesBetweenNodesInPlainText captures all traffic between the nodes, during a join, a
// switchover, and the work of clients with and without TLS on every port.
func TestNothingCrossesBetweenNodesInPlainText(t *testing.T) {
	testenv.OnlyLong(t)
	fixture.Parallel(t)
	ctx := fixture.Timeout(t, 5*time.Minute)
	c := fixture.Prepare(t, drill.Options{Namespaces: true, Split: true, SkipTimeZones: true, Extra: fixture.LongLease + fixture.SmallLog}, fixture.Engine)
	markers := []string{markedUser, markedPassword, markedRow, markedStatement}
	traffic := startCapture(t, c.Nodes, markers...)
	late := c.Nodes[2] // joins later, in the same namespace
	fixture.NoError(t, c.Forget(late))
	fixture.NoError(t, os.RemoveAll(late.DataDir))
	fixture.NoError(t, c.Start(ctx))
	follower := fixture.OtherNode(c, fixture.Master(t, c, ctx))
	_, err := fixture.OpenAs(t, follower.RW, c.User, c.Password).ExecContext(ctx, fmt.Sprintf(`
		CREATE DATABASE wire; CREATE TABLE wire.t (k INT AUTO_INCREMENT PRIMARY KEY, v VARCHAR(40)); INSERT INTO wire.t (v) VALUES ('%s');
		CREATE USER %s IDENTIFIED BY '%s'; GRANT SELECT, INSERT, REPLICATION SLAVE, REPLICATION CLIENT ON *.* TO %[2]s`,
		markedRow, markedUser, markedPassword))
	fixture.NoError(t, err)
	fixture.FillAndPurgeLog(t, c, 24) // so that the new node must clone
	fixture.JoinNode(t, c, late.ID, "1 voter, 2 voter, 3 voter")
	fixture.MustRun(t, ctx, c, "config", "set", "read_port.forward", "master")
	fixture.RequireConverged(t, c)

	var sessions []markedSession
	for _, n := range c.Nodes {
		for _, secure := range []bool{false, true} {
			sessions = append(sessions, openMarked(t, n.RW, secure), openMarked(t, n.Split, secure))
		}
	}
	for round := range 2 {
		if round > 0 {
			fixture.MustRun(t, ctx, c, "switchover")
		}
		for _, s := range sessions {
			s.write()
			s.read()
		}
		master := fixture.Master(t, c, ctx)
		for _, secure := range []bool{false, true} {
			readOnFollower(t, ctx, c, openMarked(t, master.Split, secure))
			readForwarded(t, master, secure)
			killThrough(t, master, fixture.OtherNode(c, master), secure)
		}
		readLogThrough(t, fixture.OtherNode(c, master), sessions[0])
	}
	for _, command := range [][]string{{"session", "list"}, {"log", "find", "--table", "wire.t", "--rows"}} {
		fixture.MustRun(t, ctx, c, command...)
	}

	traffic.stop(t)
	t.Logf("bytes between the nodes: %v", traffic.crossed)
	for leak := range traffic.leaks {
		t.Errorf("%s has crossed between two nodes in plain text", leak)
	}
	for _, marker := range markers {
		if !traffic.fromClients[marker] {
			t.Errorf("the capture has missed %s, which a client has sent in plain text", marker)
		}
	}
	for port, least := range map[string]int{"rw": 10_000, "ro": 10_000, "peer": 10_000, "admin": 1 << 20} { // the clone uses the admin port
		if traffic.crossed[port] < least {
			t.Errorf("the capture has only %d bytes of the port %s", traffic.crossed[port], port)
		}
	}
}

// markedSession is a session of markedUser.
type markedSession struct {
	*sql.Conn
	t *testing.T
}

func openMarked(t *testing.T, addr string, secure bool) markedSession {
	config := mysql.NewConfig()
	config.Net, config.Addr = "tcp", addr
	config.User, config.Passwd = markedUser, markedPassword
	config.Logger = &mysql.NopLogger{}
	if secure {
		config.TLS = &tls.Config{InsecureSkipVerify: true}
	}
	connector, err := mysql.NewConnector(config)
	fixture.NoError(t, err)
	db := sql.OpenDB(connector)
	conn, err := db.Conn(t.Context())
	fixture.NoError(t, err)
	t.Cleanup(func() {
		_ = conn.Close()
		_ = db.Close()
	})
	return markedSession{conn, t}
}

func (s markedSession) write() {
	_, err := s.ExecContext(s.t.Context(), "INSERT INTO wire.t (v) VALUES (?)", markedRow)
	fixture.NoError(s.t, err)
}

func (s markedSession) value(query string) (value string) {
	fixture.NoError(s.t, s.QueryRowContext(s.t.Context(), query).Scan(&value))
	return value
}

func (s markedSession) read() {
	if got := s.value(markedQuery); got != markedRow {
		s.t.Errorf("the row is %q", got)
	}
}

// readOnFollower reads on a splitting port until a follower has run the query.
func readOnFollower(t *testing.T, ctx context.Context, c *drill.Cluster, s markedSession) {
	count := func() uint64 {
		self, err := fixture.Master(t, c, ctx).Self(ctx)
		fixture.NoError(t, err)
		return cmp.Or(self.Split, &api.SplitReads{}).FollowerReads
	}
	before := count()
	testenv.Eventually(t, "a query on a follower", func() bool {
		s.read()
		return count() > before
	})
}

// readForwarded reads on the master's read-only port until another member has served the session.
func readForwarded(t *testing.T, master *drill.Node, secure bool) {
	testenv.Eventually(t, "a forwarded session", func() bool {
		s := openMarked(t, master.RO, secure)
		defer s.Close()
		s.read()
		return s.value("SELECT @@super_read_only") == "1"
	})
}

// killThrough ends a session of one node through another.
func killThrough(t *testing.T, own, other *drill.Node, secure bool) {
	victim := openMarked(t, own.RW, secure)
	_, err := openMarked(t, other.RW, secure).ExecContext(t.Context(), "KILL "+victim.value("SELECT CONNECTION_ID()"))
	fixture.NoError(t, err)
}

// readLogThrough reads a new row from the binary log. The named lock makes the master serve the stream.
func readLogThrough(t *testing.T, follower *drill.Node, writer markedSession) {
	socket, err := net.Dial("tcp", follower.RW)
	fixture.NoError(t, err)
	defer socket.Close()
	fixture.NoError(t, socket.SetDeadline(time.Now().Add(time.Minute)))
	conn := client.New(socket, client.Options{})
	fixture.NoError(t, conn.Handshake(client.Config{User: markedUser, Password: markedPassword, Collation: wire.CharsetUTF8MB4}))
	fixture.NoError(t, conn.Exec("SET @source_binlog_checksum = 'CRC32'"))
	fixture.NoError(t, conn.Exec("DO GET_LOCK(UUID(), 0)"))
	status, err := conn.QueryRow("SHOW BINARY LOG STATUS")
	fixture.NoError(t, err)
	position, err := strconv.ParseUint(status[1], 10, 32)
	fixture.NoError(t, err)
	request := binary.LittleEndian.AppendUint32([]byte{wire.ComBinlogDump}, uint32(position))
	fixture.NoError(t, conn.Send(slices.Concat(request, []byte{0, 0, 7, 0, 0, 0}, []byte(status[0])))) // no flags, and the server ID 7
	writer.write()
	for packet := []byte(nil); !bytes.Contains(packet, []byte(markedRow)); {
		packet, err = conn.ReadPacket()
		fixture.NoError(t, err)
	}
}
