package operations

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/admin/config"
	"github.com/phxsql/phxsql/internal/harness/mysqltest"
	"github.com/phxsql/phxsql/internal/harness/testenv"
	"github.com/phxsql/phxsql/internal/lab/drill"
	"github.com/phxsql/phxsql/internal/platform/retry"
	"github.com/phxsql/phxsql/test/e2e/fixture"
)

var (
	scaleSize     = flag.String("scale-size", "", "run TestScale with this amount of data, such as 1GiB")
	scaleTables   = flag.Int("scale-tables", 4, "the number of tables among which TestScale divides the data")
	scaleRowBytes = flag.Int("scale-row-bytes", 1000, "the length of a row in TestScale, from 100 to 7000")
	scalePaced    = flag.Bool("scale-paced", false, "TestScale keeps the default rates of clones, backups and checks")
)

const (
	// scalePace is the upper limit of a client's random pause between writes. It gives each client
	// about 20 commits per second.
	scalePace = 100 * time.Millisecond
	// scaleOptions keep the log short, so that new members must clone, and so that the log takes
	// little disk space.
	scaleOptions = "[engine.options]\ninnodb_redo_log_capacity = \"256M\"\n[log]\nkeep = \"1MiB\"\n[audit]\nenabled = false\n"
	unthrottled  = "rate = 10000000\nprove_rate = 10000000\nmax_rate = 10000000\n[copy]\nrate = \"100GiB\"\n"
)

// scaleRun is a cluster that grows from one node to two data nodes and a witness.
type scaleRun struct {
	t      *testing.T
	ctx    context.Context
	c      *drill.Cluster
	load   *drill.Workload
	tables []string
	rows   int // number of rows in each table
	backup *fixture.Backup

	times  map[string]cost
	report strings.Builder
}

type cost struct{ wall, cpu time.Duration }

// TestScale is the benchmark for docs/deploy/capacity-planning.md. It runs each long operation
// under a light write load and prints its cost. It fails on an unplanned election, a lost write, or
// an agent that uses more memory than fixture.AgentMemory. It never fails because an operation is
// slow.
func TestScale(t *testing.T) {
	if *scaleSize == "" {
		testenv.RunBy(t, "bench-scale")
	}
	var bytes config.Size
	if err := bytes.UnmarshalText([]byte(*scaleSize)); err != nil || *scaleTables < 1 || *scaleRowBytes < 100 || *scaleRowBytes > 7000 {
		t.Fatalf("invalid -scale-size, -scale-tables or -scale-row-bytes: %v", err)
	}
	options := scaleOptions
	if !*scalePaced {
		options += unthrottled
	}
	s := &scaleRun{t: t, ctx: fixture.Timeout(t, 24*time.Hour), rows: max(1, int(bytes) / *scaleTables / *scaleRowBytes), times: map[string]cost{}}
	s.c = fixture.Start(t, drill.Options{Nodes: 1, BufferPool: "512MiB", Extra: options})
	s.fill()
	s.load = fixture.LoadAt(t, s.c, scalePace)
	defer s.print()

	s.measure("CHECKSUM TABLE", "", 0, s.checksumTables)
	recipient, clone := s.bareClone()
	s.measure("bare CLONE", "", 0, clone)
	recipient.Close()
	s.measure("join", "bare CLONE", 0, s.join)
	fixture.JoinNode(t, s.c, 3, "1 voter, 2 voter, 3 witness", "--role", "witness").Witness = true
	s.measure("only the load", "", 0, func() error { return retry.Sleep(s.ctx, 10*time.Second) })
	s.measure("check", "CHECKSUM TABLE", 0, s.check)
	s.measure("rebuild", "bare CLONE", 0, s.rebuild)
	s.measure("backup", "bare CLONE", 0, s.backUp)
	s.measure("restore", "bare CLONE", 0, s.restore)
	s.verifyLoad()
	s.must(s.c.Exec(s.ctx, "DROP DATABASE drill"))
	s.load = fixture.LoadAt(t, s.c, scalePace) // clients write through every node, because each node will be down at some point
	s.measure("rolling restart", "", 1, func() error { return s.run("rolling-restart", "--timeout", "1h") })
	s.verifyLoad()
}

func (s *scaleRun) verifyLoad() {
	s.load.Stop()
	s.must(errors.Join(s.c.WaitHealthy(s.ctx), s.load.Verify(s.ctx)))
}

func (s *scaleRun) must(err error) {
	s.t.Helper()
	if err != nil {
		s.t.Fatal(err)
	}
}

func (s *scaleRun) run(args ...string) error {
	_, err := s.c.Run(s.ctx, args...)
	return err
}

// await polls the members' status until the given condition holds for some member. The polls are
// infrequent, so that they do not add to the measured CPU time.
func (s *scaleRun) await(reached func(api.MemberStatus) bool) error {
	for {
		if st, err := s.c.Status(s.ctx); err == nil && slices.ContainsFunc(st.Members, reached) {
			return nil
		}
		if err := retry.Sleep(s.ctx, sampleEvery); err != nil {
			return err
		}
	}
}

func (s *scaleRun) epoch() uint64 {
	s.must(s.c.WaitServing(s.ctx))
	m, err := fixture.Master(s.t, s.c, s.ctx).Self(s.ctx)
	s.must(err)
	return m.Epoch
}

// measure runs an operation and adds a row for it to the report. The row compares the operation's
// cost with that of the earlier operation named by baseline. The test fails if the master changes
// more often than the parameter switchovers allows.
func (s *scaleRun) measure(name, baseline string, switchovers uint64, operation func() error) {
	before := s.epoch()
	began, stop := time.Now(), watchProcesses()
	err := operation()
	took := time.Since(began)
	pause := s.load.Pause(began)
	used := stop()
	s.must(err)
	s.times[name] = cost{took, used.cpu}
	ratio := "-"
	if base, ok := s.times[baseline]; ok {
		ratio = fmt.Sprintf("%.1f, CPU %.1f × %s", took.Seconds()/base.wall.Seconds(), used.cpu.Seconds()/base.cpu.Seconds(), baseline)
	}
	row := fmt.Sprintf("| %s | %.1f s | %.1f s | %s | %d MiB | %.2f s |\n", name,
		took.Seconds(), used.cpu.Seconds(), ratio, used.agentPeak>>20, pause.Seconds())
	s.report.WriteString(row)
	s.t.Log(began.Format(time.TimeOnly), row)
	if elections := s.epoch() - before; elections > switchovers {
		s.t.Errorf("%s: %d changes of master, of which %d were planned", name, elections, switchovers)
	}
	if used.agentPeak == 0 || used.agentPeak >= fixture.AgentMemory {
		s.t.Errorf("%s: an agent used %d MiB", name, used.agentPeak>>20)
	}
}

func (s *scaleRun) print() {
	fmt.Printf("\n%s in %d tables of %d rows\n\n", *scaleSize, len(s.tables), s.rows)
	fmt.Print("| operation | time | CPU time of all nodes | ratio | largest agent | longest write pause |\n| --- | --- | --- | --- | --- | --- |\n",
		s.report.String(), "\n")
}

// fill loads data into the single node with sql_log_bin = 0, so the rows are not in the replicated
// log. It then makes the node purge that log, which forces other nodes to get their data by
// cloning. The primary key is modeled on TPC-C's orders table with one warehouse.
func (s *scaleRun) fill() {
	const batch = 10_000
	db := fixture.OpenSocket(s.t, s.c.Nodes[0])
	defer db.Close()
	conn, err := db.Conn(s.ctx)
	s.must(err)
	defer conn.Close()
	exec := func(format string, args ...any) {
		_, err := conn.ExecContext(s.ctx, fmt.Sprintf(format, args...))
		s.must(err)
	}
	exec("SET sql_log_bin = 0")
	exec("CREATE DATABASE big")
	exec("CREATE TEMPORARY TABLE big.seed (PRIMARY KEY (i)) SELECT i, RPAD('', %d, SHA2(i, 256)) c FROM (%s) x",
		*scaleRowBytes-40, fixture.Sequence(batch/1000))
	for n := range *scaleTables {
		name := fmt.Sprintf("big.t%d", n)
		s.tables = append(s.tables, name)
		exec("CREATE TABLE %s (w INT, d INT, o INT, k INT NOT NULL, c VARCHAR(%d) NOT NULL, PRIMARY KEY (w, d, o))", name, *scaleRowBytes)
		for at := 0; at < s.rows; at += batch {
			exec("INSERT INTO %s SELECT 1, %d, i, i * 7919, c FROM big.seed WHERE i < %d", name, at/batch, s.rows-at)
		}
	}
	fixture.FillAndPurgeLog(s.t, s.c, 24)
}

func (s *scaleRun) checksumTables() error {
	db := fixture.OpenSocket(s.t, s.c.Nodes[0])
	defer db.Close()
	for _, name := range s.tables {
		var sum uint64
		if err := db.QueryRowContext(s.ctx, "CHECKSUM TABLE "+name).Scan(&name, &sum); err != nil {
			return err
		}
	}
	return nil
}

// bareClone prepares a plain CLONE INSTANCE without PhxSQL, as a baseline for the cost of cloning.
// It returns a stock MySQL server, and a function that makes this server clone the master over
// unencrypted TCP. The function does not restart the server on the cloned data.
func (s *scaleRun) bareClone() (*mysqltest.Server, func() error) {
	donor := filepath.Join(s.c.Nodes[0].Dir(), drill.DataPart)
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	s.must(err)
	s.t.Cleanup(func() { ln.Close() })
	go forward(ln, filepath.Join(donor, "mysqld.sock"))
	password, err := os.ReadFile(filepath.Join(donor, "agent.secret"))
	s.must(err)
	recipient := mysqltest.Start(s.t, mysqltest.Options{Args: []string{"--plugin-load-add=mysql_clone.so", "--plugin-load-add=semisync_source.so",
		"--clone-valid-donor-list=" + ln.Addr().String()}})
	return recipient, func() error {
		_, err := recipient.DB.ExecContext(s.ctx,
			fmt.Sprintf("CLONE INSTANCE FROM phxsql_agent@'127.0.0.1':%d IDENTIFIED BY '%s' DATA DIRECTORY = '%s' REQUIRE NO SSL",
				ln.Addr().(*net.TCPAddr).Port, strings.TrimSpace(string(password)), filepath.Join(recipient.Dir, "clone")))
		return err
	}
}

// forward connects the clients of ln to a Unix socket until ln is closed.
func forward(ln net.Listener, socket string) {
	for {
		client, err := ln.Accept()
		if err != nil {
			return
		}
		if server, err := net.Dial("unix", socket); err != nil {
			client.Close()
		} else {
			go api.Pipe(client, server, nil)
		}
	}
}

func (s *scaleRun) join() error {
	fixture.StartJoin(s.t, s.c, 2)
	return s.await(func(m api.MemberStatus) bool { return m.ID == 2 && m.Role == "voter" && m.State == api.StateFollower })
}

func (s *scaleRun) check() error {
	res, err := fixture.AuditNow(s.t, s.c, s.ctx)
	if err == nil && (res.Rows < uint64(s.rows*len(s.tables)) || res.Incomplete || len(res.Diverged) > 0 || len(res.Nodes) != 2) {
		err = fmt.Errorf("the check is incomplete or found differences: %+v", res)
	}
	return err
}

// rebuild deletes the follower's data and waits until it serves again.
func (s *scaleRun) rebuild() error {
	n := fixture.OtherNode(s.c, fixture.Master(s.t, s.c, s.ctx))
	before, err := n.Self(s.ctx)
	s.must(err)
	fixture.WipeData(s.t, n)
	return s.await(func(m api.MemberStatus) bool {
		return m.ID == before.ID && m.Boot != before.Boot && m.State == api.StateFollower
	})
}

func (s *scaleRun) backUp() error {
	s.must(s.run("config", "set", "backup.verify", "0s"))
	s.backup = fixture.EnableBackups(s.t, s.c, s.t.TempDir())
	return s.await(func(m api.MemberStatus) bool {
		return m.Backup != nil && m.Backup.FullBackups > 0 && !m.Backup.At.IsZero()
	})
}

func (s *scaleRun) restore() error {
	return s.run("restore", "--from", s.backup.Target, "--key-file", s.backup.Key, "--latest", "--dir", filepath.Join(mysqltest.Dir(s.t), "restored"))
}
