package incidents

import (
	"context"
	"database/sql"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"sync"
	"testing"
	"time"

	"github.com/phxsql/phxsql/internal/harness/mysqltest"
	"github.com/phxsql/phxsql/internal/lab/drill"
	"github.com/phxsql/phxsql/internal/platform/retry"
	"github.com/phxsql/phxsql/test/e2e/fixture"
)

const (
	maxConnections = 60
	password       = "Drill-password-1"
	offender       = "offender" // the user whose statements cause the faults
)

// system is a cluster or a stock server.
type system struct {
	machines []*machine
	ports    []string // read-write
	owner    *sql.DB
}

// load creates the tables and accounts of the drill.
func (s *system) load(t *testing.T) {
	s.exec(t, "CREATE DATABASE shop CHARACTER SET latin1",
		"CREATE TABLE shop.orders (id INT PRIMARY KEY, note VARCHAR(4000), n INT DEFAULT 0 INVISIBLE)",
		"INSERT INTO shop.orders WITH RECURSIVE n (i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < 1000) SELECT i, REPEAT(SHA2(i, 512), 30) FROM n",
		"CREATE TABLE shop.counters (id INT PRIMARY KEY, n INT) SELECT id, 0 n FROM shop.orders WHERE id <= 10",
		"CREATE TABLE shop.stock (id INT PRIMARY KEY, n INT) SELECT 1 id, 0 n",
		"CREATE TABLE shop.copies (id INT AUTO_INCREMENT PRIMARY KEY, note TEXT)",
		"CREATE TABLE shop.labels (id INT PRIMARY KEY)",
		"INSERT INTO shop.labels (id) SELECT a.id * 1000 + b.id FROM shop.orders a, shop.orders b WHERE a.id <= 100",
		"ALTER TABLE shop.labels ADD label VARCHAR(3000) AS (CONCAT(id, SPACE(2990), 'x'))")
	for _, user := range []string{offender, "bystander"} {
		s.exec(t, "CREATE USER "+user+" IDENTIFIED BY '"+password+"'", "GRANT ALL ON shop.* TO "+user)
	}
	s.exec(t, "GRANT RELOAD ON *.* TO "+offender)
}

func (s *system) exec(t *testing.T, statements ...string) {
	t.Helper()
	for _, statement := range statements {
		_, err := s.owner.ExecContext(fixture.Timeout(t, 2*time.Minute), statement)
		must(t, err)
	}
}

// inCgroup is a script that runs a program in the cgroup that its environment names.
const inCgroup = "#!/bin/sh\n[ -z \"$DRILL_CGROUP\" ] || echo $$ >\"$DRILL_CGROUP/cgroup.procs\" || exit\nexec %q \"$@\"\n"

// startCluster starts three nodes, each on a machine of its own.
func startCluster(t *testing.T, limitsMemory bool, prepare ...func(*testing.T, *drill.Node)) (*drill.Cluster, *system) {
	dir := fixture.TempDir(t)
	program := filepath.Join(dir, "phxsql")
	must(t, os.WriteFile(program, fmt.Appendf(nil, inCgroup, fixture.Program), 0o700))
	opt := drill.Options{Dir: dir, Program: program, Nodes: 3, SkipTimeZones: true, MaxConnections: maxConnections, Logf: t.Logf}
	if *faultCount+*killCount == 0 { // other tests are running too
		opt.Extra = fixture.LongLease
	}
	c, err := drill.New(opt)
	must(t, err)
	s := &system{}
	for _, n := range c.Nodes {
		m := newMachine(t, n.Dir(), "mysqld/error.log", limitsMemory)
		m.pidFile = filepath.Join(fixture.MysqldDir(n), "mysqld.pid")
		n.Env = []string{"DRILL_CGROUP=" + m.cgroup}
		fixture.SeedData(t, n, fixture.Engine)
		for _, f := range prepare {
			f(t, n)
		}
		s.machines, s.ports = append(s.machines, m), append(s.ports, n.RW)
	}
	t.Cleanup(c.Close)
	must(t, c.Start(fixture.Timeout(t, 2*time.Minute)))
	for i, n := range c.Nodes {
		s.machines[i].admin = fixture.OpenSocket(t, n)
		t.Cleanup(func() { s.machines[i].admin.Close() })
	}
	s.owner = fixture.OpenAs(t, s.ports[0], c.User, c.Password)
	s.owner.SetMaxIdleConns(0)
	s.load(t)
	must(t, c.WaitHealthy(fixture.Timeout(t, 2*time.Minute)))
	return c, s
}

// startStock starts a server under a supervisor that restarts it without delay.
func startStock(t *testing.T, limitsMemory bool) *system {
	m := newMachine(t, filepath.Join(fixture.TempDir(t), "stock"), "server/error.log", limitsMemory)
	server, err := mysqltest.Launch(t.Context(), mysqltest.Options{
		Dir: filepath.Join(m.volume, "server"), TCP: true,
		Args: []string{"--performance-schema=ON", "--skip-name-resolve", fmt.Sprint("--max-connections=", maxConnections)},
		Wrap: func(cmd *exec.Cmd) func() {
			return func() {
				if cmd.Process == nil {
					return
				}
				if err := m.control("cgroup.procs", int64(cmd.Process.Pid)); err != nil {
					t.Error(err)
				}
			}
		},
	})
	must(t, err)
	t.Cleanup(server.Close)
	m.admin, m.pidFile = server.DB, filepath.Join(server.Dir, "pid")
	t.Cleanup(every(t.Context(), 50*time.Millisecond, func(ctx context.Context) {
		if m.signal(0, 0) != nil {
			server.Restart(ctx) // a failed start is repeated
		}
	}))
	s := &system{machines: []*machine{m}, ports: []string{server.Addr}, owner: server.DB}
	s.load(t)
	return s
}

// every calls f periodically in the background, until stop is called.
func every(ctx context.Context, period time.Duration, f func(context.Context)) (stop func()) {
	ctx, cancel := context.WithCancel(ctx)
	var wg sync.WaitGroup
	wg.Go(func() {
		for range retry.Every(ctx, period) {
			f(ctx)
		}
	})
	return func() {
		cancel()
		wg.Wait()
	}
}
