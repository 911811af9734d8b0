package binlogserver_test

import (
	"bytes"
	"context"
	"crypto/rsa"
	"crypto/sha256"
	"crypto/x509"
	"database/sql"
	"encoding/pem"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	_ "github.com/go-sql-driver/mysql"

	"github.com/phxsql/phxsql/internal/mysql/binlog"
	"github.com/phxsql/phxsql/internal/mysql/gtid"
	"github.com/phxsql/phxsql/internal/mysql/install"
	"github.com/phxsql/phxsql/internal/mysql/wire"
	"github.com/phxsql/phxsql/internal/platform/pki"
	"github.com/phxsql/phxsql/internal/proxy"
	"github.com/phxsql/phxsql/internal/replication/binlogserver"
	"github.com/phxsql/phxsql/internal/replication/entry"
	"github.com/phxsql/phxsql/internal/replication/journal"
	"github.com/phxsql/phxsql/paxos"
)

// testLimit bounds every wait of these tests, on a busy machine.
const testLimit = 3 * time.Minute

// server is a real MySQL.
type server struct {
	in     install.Install
	dir    string
	socket string
	db     *sql.DB
}

// blank makes the data of a server without anything in it.
func blank(t *testing.T, in install.Install) string {
	t.Helper()
	data := filepath.Join(t.TempDir(), "data")
	args := append([]string{"--no-defaults", "--datadir=" + data, "--initialize-insecure", "--innodb-redo-log-capacity=16M"}, asRoot()...)
	if out, err := in.Command(t.Context(), "mysqld", args...).CombinedOutput(); err != nil {
		t.Fatalf("initialise: %v: %s", err, out)
	}
	if err := os.Remove(filepath.Join(data, "auto.cnf")); err != nil { // each server makes its own UUID
		t.Fatal(err)
	}
	return data
}

func asRoot() []string {
	if os.Getuid() == 0 {
		return []string{"--user=root"}
	}
	return nil
}

func startServer(t *testing.T, in install.Install, data string, args ...string) *server {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), testLimit)
	defer cancel()
	dir, err := os.MkdirTemp("", "phxbs") // short: it holds a socket
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = os.RemoveAll(dir) })
	s := &server{in: in, dir: dir, socket: filepath.Join(dir, "s")}
	if err := os.CopyFS(filepath.Join(dir, "data"), os.DirFS(data)); err != nil {
		t.Fatal(err)
	}
	args = append(append([]string{
		"--no-defaults", "--datadir=" + filepath.Join(dir, "data"), "--log-error=" + filepath.Join(dir, "log.err"),
		"--socket=" + s.socket, "--pid-file=" + filepath.Join(dir, "pid"), "--skip-networking", "--mysqlx=OFF", "--secure-file-priv=NULL",
		"--gtid-mode=ON", "--enforce-gtid-consistency=ON", "--performance-schema=OFF", "--innodb-buffer-pool-size=32M",
		"--innodb-flush-log-at-trx-commit=0", "--sync-binlog=0", "--log-bin=binlog", "--max-allowed-packet=1G",
	}, args...), asRoot()...)
	cmd := in.Command(context.Background(), "mysqld", args...)
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL} // no orphan when a test panics
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		_ = cmd.Process.Kill()
		_ = cmd.Wait()
		if t.Failed() {
			t.Log(s.log())
		}
	})
	if s.db, err = sql.Open("mysql", "root@unix("+s.socket+")/?multiStatements=true"); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = s.db.Close() })
	for err = s.db.PingContext(ctx); err != nil; err = s.db.PingContext(ctx) {
		select {
		case <-time.After(20 * time.Millisecond):
		case <-ctx.Done():
			t.Fatal(err, s.log())
		}
	}
	return s
}

func (s *server) log() string {
	b, _ := os.ReadFile(filepath.Join(s.dir, "log.err"))
	return string(b)
}

func (s *server) exec(t *testing.T, q string) {
	t.Helper()
	if _, err := s.db.ExecContext(t.Context(), q); err != nil {
		t.Fatalf("%s: %v", q, err)
	}
}

// key is the one that clients without TLS encrypt their passwords with.
func (s *server) key() (*rsa.PrivateKey, error) {
	b, err := os.ReadFile(filepath.Join(s.dir, "data", "private_key.pem"))
	if err != nil {
		return nil, err
	}
	block, _ := pem.Decode(b)
	if block == nil {
		return nil, errors.New("no PEM")
	}
	k, err := x509.ParsePKCS8PrivateKey(block.Bytes)
	if err != nil {
		return nil, err
	}
	return k.(*rsa.PrivateKey), nil
}

// transactions reads those that the server has written to its first binary log.
func (s *server) transactions(t *testing.T) (list []entry.Txn, events [][]byte) {
	t.Helper()
	b, err := os.ReadFile(filepath.Join(s.dir, "data", "binlog.000002"))
	if err != nil {
		t.Fatal(err)
	}
	for b = b[binlog.MagicSize:]; len(b) > 0; {
		h, err := binlog.ParseHeader(b)
		if err != nil {
			t.Fatal(err)
		}
		event := b[:h.Size]
		b = b[h.Size:]
		switch h.Type {
		case binlog.FormatDescription, binlog.PreviousGTIDs, binlog.Rotate:
			continue
		case binlog.GTID, binlog.GTIDTagged:
			tx, err := binlog.ParseGTID(event)
			if err != nil {
				t.Fatal(err)
			}
			list, events = append(list, entry.Txn{GTID: tx.GTID}), append(events, nil)
		}
		n := len(list) - 1
		list[n].Size += uint64(h.Size)
		events[n] = append(events[n], event...)
	}
	return list, events
}

// front serves the port of a node that leads to another one, whose server is s, and whose log has
// the server's transactions.
func front(t *testing.T, s *server, l *binlogserver.Chosen, beats *atomic.Int64) string {
	t.Helper()
	j := journal.New(l, journal.Base{}, slog.New(slog.DiscardHandler))
	go func() { _ = j.Follow(t.Context()) }()
	master := startNode(t, proxy.Local(), proxy.Options{
		Node: 1, Socket: s.socket, Key: s.key, Aside: aside{binlogserver.New(binlogserver.Options{
			Journal: j, ServerVersion: s.in.Version.Release(), ServerID: 4242, Agent: "phxsql_agent", Logger: slog.New(slog.DiscardHandler),
			CaughtUp: func() (paxos.Instance, bool) { return l.Chosen(), true },
		}), beats},
	})
	return startNode(t, proxy.Remote(master), proxy.Options{Socket: s.socket, Node: 2})
}

// startNode serves a port that leads somewhere.
func startNode(t *testing.T, to proxy.Route, o proxy.Options) string {
	t.Helper()
	tls, err := pki.New(pki.Options{Derive: func(label string) []byte { b := sha256.Sum256([]byte(label)); return b[:] }, Cluster: "test"})
	if err != nil {
		t.Fatal(err)
	}
	o.TLS, o.NeedsTLS = tls, func(context.Context, string) bool { return false }
	o.ProofFor, o.ProofsOf = func(string) []byte { return []byte("secret") }, func(uint64) [][]byte { return [][]byte{[]byte("secret")} }
	o.HoldLimit, o.LoginLimit, o.Logger = testLimit, testLimit, slog.New(slog.DiscardHandler)
	p, err := proxy.New(o)
	if err != nil {
		t.Fatal(err)
	}
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	var done sync.WaitGroup
	done.Go(func() { _ = p.ServeRW(ln) })
	t.Cleanup(func() { _ = p.Close(); done.Wait() })
	p.SetRoute(to)
	return ln.Addr().String()
}

// aside counts the heartbeats that it sends.
type aside struct {
	*binlogserver.Server
	beats *atomic.Int64
}

func (a aside) Answer(ctx context.Context, x *proxy.Exchange) error {
	return a.Server.Answer(ctx, counting{x, a.beats}, x.Command, x.Argument)
}

type counting struct {
	*proxy.Exchange
	beats *atomic.Int64
}

func (c counting) Write(b []byte) (int, error) {
	const kind = wire.HeaderSize + 1 + 4
	if len(b) > kind && (binlog.Type(b[kind]) == binlog.Heartbeat || binlog.Type(b[kind]) == binlog.HeartbeatV2) {
		c.beats.Add(1)
	}
	return c.Exchange.Write(b)
}

// hear waits until more heartbeats have been sent.
func hear(t *testing.T, beats *atomic.Int64, n int64) {
	t.Helper()
	tick, limit := time.NewTicker(time.Millisecond), time.After(testLimit)
	defer tick.Stop()
	for n += beats.Load(); beats.Load() < n; {
		select {
		case <-tick.C:
		case <-limit:
			t.Fatal("no heartbeat comes")
		}
	}
}

// A MySQL server and mysqlbinlog read the log as they would read that of a MySQL server.
func TestRealReaders(t *testing.T) {
	in, err := install.Ensure(t.Context(), install.Options{})
	if err != nil {
		t.Fatal(err)
	}
	data := blank(t, in)
	source := startServer(t, in, data, "--server-id=1", "--binlog-row-metadata=FULL", "--partial-revokes=ON")
	source.exec(t, "CREATE USER reader@localhost IDENTIFIED BY 'secret-1'; GRANT REPLICATION CLIENT, GROUP_REPLICATION_STREAM ON *.* TO reader@localhost; FLUSH LOGS")
	source.exec(t, "SET sql_log_bin = 0; CREATE USER phxsql_agent@localhost IDENTIFIED BY ''; GRANT ALL ON *.* TO phxsql_agent@localhost WITH GRANT OPTION; SET sql_log_bin = 1")
	agent := *source
	if agent.db, err = sql.Open("mysql", "phxsql_agent@unix("+source.socket+")/?multiStatements=true"); err != nil {
		t.Fatal(err)
	}
	defer agent.db.Close()
	agent.exec(t, "CREATE USER first IDENTIFIED BY 'secret-2'; GRANT SELECT, INSERT ON *.* TO first WITH GRANT OPTION; REVOKE INSERT ON mysql.* FROM first")
	source.exec(t, "CREATE DATABASE d; CREATE TABLE d.t (a INT PRIMARY KEY, b LONGTEXT); INSERT INTO d.t VALUES (1, 'one'), (2, 'two'), (3, REPEAT('x', 20000000))")
	source.exec(t, "BEGIN; UPDATE d.t SET b = 'zwei' WHERE a = 2; DELETE FROM d.t WHERE a = 1; COMMIT; ALTER TABLE d.t ADD c INT DEFAULT 7")
	l := binlogserver.NewLog()
	l.Master()
	list, events := source.transactions(t)
	commit := func(from, to int) {
		for i := from; i < to; i++ {
			l.Commit(list[i], events[i], 1<<20*(i%2))
		}
	}
	n := len(list) - 5
	commit(0, n)
	var beats atomic.Int64
	addr := front(t, source, l, &beats)
	host, port, _ := strings.Cut(addr, ":")

	t.Run("a MySQL replica", func(t *testing.T) {
		replica := startServer(t, in, data, "--server-id=2", "--skip-log-bin", "--partial-revokes=ON")
		replica.exec(t, fmt.Sprintf("CHANGE REPLICATION SOURCE TO SOURCE_HOST='%s', SOURCE_PORT=%s, SOURCE_USER='reader', SOURCE_PASSWORD='secret-1', GET_SOURCE_PUBLIC_KEY=1,"+
			" SOURCE_AUTO_POSITION=1, SOURCE_HEARTBEAT_PERIOD=0.05; START REPLICA", host, port))
		for i := n; i < len(list); i++ { // it hears that nothing is new, and then that something is
			hear(t, &beats, 2)
			switch i {
			case n + 1:
				l.Master()
			case n + 2:
				replica.exec(t, "STOP REPLICA; CHANGE REPLICATION SOURCE TO SOURCE_AUTO_POSITION=0; START REPLICA") // from where it is
			case n + 3:
				replica.exec(t, "STOP REPLICA; CHANGE REPLICATION SOURCE TO SOURCE_AUTO_POSITION=1; START REPLICA")
			}
			commit(i, i+1)
		}
		var late sql.NullInt64
		all := &gtid.Set{}
		for _, x := range list {
			all.Add(x.GTID)
		}
		if err := replica.db.QueryRowContext(t.Context(), "SELECT WAIT_FOR_EXECUTED_GTID_SET(?, 100)", all.String()).Scan(&late); err != nil || late.Int64 != 0 || !late.Valid {
			t.Fatalf("it waits for %v: %v, %v\n%s", all, late, err, replica.log())
		}
		var here, there int64
		if err := errors.Join(replica.db.QueryRow("CHECKSUM TABLE d.t").Scan(new(string), &here), source.db.QueryRow("CHECKSUM TABLE d.t").Scan(new(string), &there)); err != nil || here != there {
			t.Errorf("the rows differ: %d, %d, %v", here, there, err)
		}
	})
	t.Run("mysqlbinlog", func(t *testing.T) {
		dir := t.TempDir()
		cmd := source.in.Command(t.Context(), "mysqlbinlog", "--no-defaults", "--host="+host, "--port="+port, "--user=reader", "--password=secret-1", "--get-server-public-key", "--compression-algorithms=zstd",
			"--read-from-remote-server", "--raw", "--to-last-log", "--result-file="+dir+"/", "binlog.000001")
		if out, err := cmd.CombinedOutput(); err != nil {
			t.Fatalf("%v: %s", err, out)
		}
		var text bytes.Buffer
		for _, name := range []string{"binlog.000001", "binlog.000002"} {
			out, err := source.in.Command(t.Context(), "mysqlbinlog", "--verify-binlog-checksum", "-v", filepath.Join(dir, name)).CombinedOutput()
			if err != nil {
				t.Fatalf("%v: %.2000s", err, out)
			}
			text.Write(out)
		}
		for _, x := range list {
			if n := strings.Count(text.String(), "GTID_NEXT= '"+x.GTID.String()+"'"); n != 1 {
				t.Errorf("%v is there %d times", x.GTID, n)
			}
		}
	})
}
