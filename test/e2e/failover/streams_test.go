package failover

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"regexp"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/phxsql/phxsql/internal/harness/testenv"
	"github.com/phxsql/phxsql/internal/lab/drill"
	"github.com/phxsql/phxsql/internal/mysql/client"
	"github.com/phxsql/phxsql/internal/mysql/wire"
	"github.com/phxsql/phxsql/test/e2e/fixture"
)

// stream is a connection that reads the binary log, and never reconnects.
type stream struct {
	*client.Conn
	port, id string
	file     string
	position uint32
}

// openStream begins a stream at the end of the log.
func openStream(t *testing.T, port string) stream {
	s := prepareStream(t, port)
	s.request(t, 7)
	return s
}

// prepareStream opens a session for a stream that begins at the current end of the log.
func prepareStream(t *testing.T, port string) stream {
	socket, err := net.Dial("tcp", port)
	fixture.NoError(t, err)
	t.Cleanup(func() { socket.Close() })
	fixture.NoError(t, socket.SetDeadline(time.Now().Add(5*time.Minute)))
	conn := client.New(socket, client.Options{})
	fixture.NoError(t, conn.Handshake(client.Config{User: "outside", Password: "secret-1", Collation: wire.CharsetUTF8MB4}))
	fixture.NoError(t, conn.Exec("SET @source_binlog_checksum = 'CRC32'"))
	id, err := conn.QueryRow("SELECT CONNECTION_ID()")
	fixture.NoError(t, err)
	status, err := conn.QueryRow("SHOW BINARY LOG STATUS")
	fixture.NoError(t, err)
	position, err := strconv.ParseUint(status[1], 10, 32)
	fixture.NoError(t, err)
	return stream{conn, port, id[0], status[0], uint32(position)}
}

// request asks for the stream. With the server ID 0, it stops at the end of the log.
func (s stream) request(t *testing.T, serverID uint32) {
	request := binary.LittleEndian.AppendUint32([]byte{wire.ComBinlogDump}, s.position)
	request = binary.LittleEndian.AppendUint32(append(request, 0, 0), serverID)
	fixture.NoError(t, s.Send(append(request, s.file...)))
}

// readUntil reads up to the packet that contains a text, and returns the error if the stream ends before or with it.
func (s stream) readUntil(text string) error {
	for {
		p, err := s.ReadPacket()
		if refusal, ok := wire.ParseError(p); ok {
			return refusal
		}
		if err != nil || bytes.Contains(p, []byte(text)) {
			return err
		}
		if wire.IsEOF(p) {
			return io.EOF
		}
	}
}

func (s stream) requireInterruption(t *testing.T, reason string) {
	t.Helper()
	err := s.readUntil(reason)
	if e, ok := errors.AsType[*wire.Error](err); !ok || e.Code != wire.CodeServerLost || !strings.Contains(e.Message, reason) {
		t.Fatalf("the stream of %s ends with %v, want %q", s.port, err, reason)
	}
}

func TestStreamsSurviveChangesOfMaster(t *testing.T) {
	testenv.OnlyFull(t)
	fixture.Parallel(t)
	ctx := fixture.Timeout(t, 5*time.Minute)
	c := fixture.Start(t, drill.Options{Extra: "[replication]\nmax_reader_delay = \"0s\"\n"})
	fixture.NoError(t, c.Exec(ctx, "CREATE DATABASE shop", "CREATE TABLE shop.t (v VARCHAR(100) PRIMARY KEY)", "CREATE TABLE shop.locked (id INT PRIMARY KEY)",
		"CREATE ROLE reads_log", "GRANT SELECT, REPLICATION SLAVE, REPLICATION CLIENT ON *.* TO reads_log",
		"CREATE USER outside IDENTIFIED BY 'secret-1' DEFAULT ROLE reads_log", "CREATE USER plain IDENTIFIED BY 'secret-2'"))
	fixture.RequireConverged(t, c)
	var streams []stream
	for _, port := range ports(c) {
		streams = append(streams, openStream(t, port))
	}
	for _, f := range []drill.Fault{drill.Switchover, drill.KillMasterServer} {
		fixture.InjectAndHeal(t, ctx, c, f)
		fixture.NoError(t, c.WaitHealthy(ctx))
		fixture.NoError(t, c.Exec(ctx, fmt.Sprintf("INSERT INTO shop.t VALUES (%q)", f.Name)))
		for _, s := range streams {
			if err := s.readUntil(f.Name); err != nil {
				t.Fatalf("%s: the stream of %s ends: %v", f.Name, s.port, err)
			}
		}
	}
	readerGetsNoStaleRows(t, ctx, c)

	kill := "KILL " + streams[0].id
	if _, err := fixture.OpenAs(t, c.Nodes[1].RW, "plain", "secret-2").ExecContext(ctx, kill); err == nil || !strings.Contains(err.Error(), "not owner") {
		t.Errorf("a KILL without privileges: %v", err)
	}
	fixture.NoError(t, c.Exec(ctx, kill, "REVOKE reads_log FROM outside"))
	streams[0].requireInterruption(t, "killed")
	for _, s := range streams[1:] {
		s.requireInterruption(t, "privilege")
	}
	replicaReconnects(t, ctx, c)
	laggingNodeSendsWholeLog(t, ctx, c)
}

// laggingNodeSendsWholeLog checks that a stream of the read-write port does not stop before a commit that preceded its request.
func laggingNodeSendsWholeLog(t *testing.T, ctx context.Context, c *drill.Cluster) {
	fixture.NoError(t, c.Exec(ctx, "GRANT reads_log TO outside", "SET DEFAULT ROLE reads_log TO outside",
		"CREATE TABLE shop.large (id INT PRIMARY KEY, b LONGBLOB)"))
	master, err := c.Master(ctx)
	fixture.NoError(t, err)
	follower := fixture.OtherNode(c, master)
	s := prepareStream(t, follower.RW)
	fixture.NoError(t, follower.Pause())
	fixture.MySQLClient(t, ctx, c, master.RW, "INSERT INTO shop.large VALUES (1, REPEAT('x', 15000000)), (2, REPEAT('y', 15000000)); "+
		"INSERT INTO shop.t VALUES ('the last commit')")
	s.request(t, 0)
	fixture.NoError(t, follower.Resume())
	if err := s.readUntil("the last commit"); err != nil {
		t.Errorf("the stream ends before the last commit: %v", err)
	}
}

// replicaReconnects checks that a MySQL replica does not stop at the error with which a stream is interrupted.
func replicaReconnects(t *testing.T, ctx context.Context, c *drill.Cluster) {
	replica := newExternalReplica(t, c, c.Nodes[1].RW)
	replica.verify(t)
	list, err := c.Run(ctx, "reader", "list")
	fixture.NoError(t, err)
	out, err := c.Run(ctx, "session", "end", regexp.MustCompile(`(?m)^\d+:\d+`).FindString(list))
	if err != nil {
		t.Fatal(err, list, out)
	}
	fixture.NoError(t, c.Exec(ctx, "INSERT INTO shop.t VALUES ('after the interruption')"))
	replica.verify(t)
}

// readerGetsNoStaleRows lets a follower lag. A session can ask for its old rows, and the reader's account does not get them.
func readerGetsNoStaleRows(t *testing.T, ctx context.Context, c *drill.Cluster) {
	master, err := c.Master(ctx)
	fixture.NoError(t, err)
	port := fixture.OtherNode(c, master).RO
	db, err := c.Open(port, "shop")
	fixture.NoError(t, err)
	defer db.Close()
	db.SetMaxOpenConns(1)
	_, err = db.ExecContext(ctx, "LOCK TABLES locked READ")
	fixture.NoError(t, err)
	fixture.NoError(t, c.Exec(ctx, "INSERT INTO shop.locked VALUES (1)"))
	if got := strings.TrimSpace(fixture.MySQLClient(t, ctx, c, port, "SET @phxsql_reads = 'any'; SELECT COUNT(*) FROM shop.locked")); got != "0" {
		t.Errorf("an administrator counts %s rows on a follower that is blocked", got)
	}
	reader, rows := fixture.OpenAs(t, port, "outside", "secret-1"), 0
	err = reader.QueryRowContext(ctx, "SELECT /*+ MAX_EXECUTION_TIME(300) */ COUNT(*) FROM shop.locked").Scan(&rows)
	if err == nil || !strings.Contains(err.Error(), "Error 3024") {
		t.Errorf("the reader's account counts %d rows on a follower that is blocked: %v", rows, err)
	}
	_, err = db.ExecContext(ctx, "UNLOCK TABLES")
	fixture.NoError(t, err)
	if err := reader.QueryRowContext(ctx, "SELECT COUNT(*) FROM shop.locked").Scan(&rows); err != nil || rows != 1 {
		t.Errorf("the reader's account counts %d rows: %v", rows, err)
	}
}
