package activity

import (
	"database/sql"
	"encoding/json"
	"fmt"
	"math"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/consensus/transport"
	"github.com/phxsql/phxsql/internal/harness/mysqltest"
	"github.com/phxsql/phxsql/internal/harness/testenv"
	"github.com/phxsql/phxsql/internal/mysql/diagnostics"
	"github.com/phxsql/phxsql/internal/mysql/sqladmin"
	"github.com/phxsql/phxsql/paxos"
)

// reference holds the same counters as the meter, but read through different interfaces of the
// kernel and the server.
type reference struct{ cpu, memory, read, written, misses, poolUsed, poolSize float64 }

func readReference(t *testing.T, db *sql.DB, pid int) (r reference) {
	field := func(file, name string) float64 {
		b, _ := os.ReadFile(file) // a thread may have exited
		_, rest, _ := strings.Cut(string(b), "\n"+name)
		var n float64
		fmt.Sscan(rest, &n)
		return n
	}
	for _, id := range []int{pid, os.Getpid()} {
		var used unix.Timespec
		clock := ^id<<3 | 2 // the process's CPU-time clock, as in clock_getcpuclockid(3)
		if err := unix.ClockGettime(int32(clock), &used); err != nil {
			t.Fatal(err)
		}
		r.cpu += time.Duration(used.Nano()).Seconds()
		r.memory += 1024 * field(fmt.Sprintf("/proc/%d/smaps_rollup", id), "Rss:")
		threads, _ := filepath.Glob(fmt.Sprintf("/proc/%d/task/*/io", id))
		for _, file := range threads {
			r.read, r.written = r.read+field(file, "read_bytes:"), r.written+field(file, "write_bytes:")
		}
	}
	status, err := (&diagnostics.Queries{Sessions: sqladmin.SessionsOf(db)}).Counters(t.Context(),
		"Innodb_buffer_pool_reads", "Innodb_buffer_pool_pages_total", "Innodb_buffer_pool_pages_free", "Innodb_page_size")
	if err != nil {
		t.Fatal(err)
	}
	r.misses, r.poolSize = status["Innodb_buffer_pool_reads"], status["Innodb_buffer_pool_pages_total"]*status["Innodb_page_size"]
	r.poolUsed = r.poolSize - status["Innodb_buffer_pool_pages_free"]*status["Innodb_page_size"]
	return r
}

// The meter's values must match those that the test reads by other means. Values that cannot be
// measured, for example while mysqld hangs, must be reported as unknown.
func TestResourceUsageMatchesIndependentMeasurements(t *testing.T) {
	testenv.NotShort(t)
	disk, err := os.MkdirTemp("/var/tmp", "phxsql-") // not TMPDIR, because files on tmpfs cause no disk I/O
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { os.RemoveAll(disk) })
	s := mysqltest.Start(t, mysqltest.Options{Args: []string{"--innodb-buffer-pool-size=8M", "--innodb-directories=" + disk, "--innodb-flush-method=O_DIRECT"}})
	db, err := s.Open("interpolateParams=true")
	if err != nil {
		t.Fatal(err)
	}
	defer db.Close()
	var pidFile string
	if err := db.QueryRow("SELECT @@pid_file").Scan(&pidFile); err != nil {
		t.Fatal(err)
	}
	text, _ := os.ReadFile(pidFile)
	pid, _ := strconv.Atoi(strings.TrimSpace(string(text)))
	m := NewResourceMeter(&diagnostics.Queries{Sessions: sqladmin.SessionsOf(db)}, func() int { return pid })
	measure := func() *api.Resources {
		m.measure(t.Context())
		return m.AddTo(&api.Load{}).Resources
	}
	// measured returns a measurement that includes the buffer pool counters. It also returns values
	// that the test reads independently just before and just after, for comparison.
	measured := func() (before, after reference, r *api.Resources) {
		testenv.Eventually(t, "the counters of the buffer pool", func() bool {
			before, r = readReference(t, db, pid), measure()
			return r.BufferPoolSize != nil
		})
		return before, readReference(t, db, pid), r
	}
	if r := measure(); r.CPUs != nil || r.DiskRead != nil || r.BufferPoolMisses != nil || r.Memory == nil {
		t.Errorf("the first measurement has rates, or no memory: %+v", r)
	}

	a0, a1, _ := measured()
	began := m.last.at
	s.Exec(t, "CREATE DATABASE d", "CREATE TABLE d.t (id INT PRIMARY KEY AUTO_INCREMENT, c VARCHAR(4000)) DATA DIRECTORY '"+disk+"'",
		"INSERT INTO d.t (c) WITH RECURSIVE n (i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < 900) "+
			"SELECT REPEAT('x', 3000) FROM n, (VALUES ROW(1), ROW(2), ROW(3), ROW(4), ROW(5), ROW(6)) m",
		"CHECKSUM TABLE d.t", "DO BENCHMARK(500000, SHA2('x', 256))")
	b0, b1, r := measured()
	took := m.last.at.Sub(began).Seconds()
	for _, c := range []struct {
		name                  string
		got, low, high, slack float64
	}{
		{"CPU time", *r.CPUs * took, b0.cpu - a1.cpu, b1.cpu - a0.cpu, 0.05}, // the meter adds four counters with a resolution of 10 ms
		{"bytes read", *r.DiskRead * took, b0.read - a1.read, b1.read - a0.read, 1 << 18},
		{"bytes written", *r.DiskWritten * took, b0.written - a1.written, b1.written - a0.written, 1 << 18},
		{"misses", *r.BufferPoolMisses * took, b0.misses - a1.misses, b1.misses - a0.misses, 1},
		{"memory", *r.Memory, min(b0.memory, b1.memory), max(b0.memory, b1.memory), 0.05 * b0.memory},
		{"buffer pool", *r.BufferPoolSize, b0.poolSize, b1.poolSize, 0},
		{"used buffer pool", *r.BufferPoolUsed, min(b0.poolUsed, b1.poolUsed), max(b0.poolUsed, b1.poolUsed), 0.1 * b0.poolSize},
	} {
		t.Logf("%s: %.2f; reference: %.2f to %.2f", c.name, c.got, c.low, c.high)
		if c.got < c.low-c.slack || c.got > c.high+c.slack {
			t.Errorf("%s differs from the reference", c.name)
		}
	}

	if err := s.Signal(syscall.SIGSTOP); err != nil {
		t.Fatal(err)
	}
	testenv.Eventually(t, "mysqld to stop", func() bool { r = measure(); return r.BufferPoolSize == nil })
	if r.CPUs == nil || r.Memory == nil || r.BufferPoolUsed != nil || r.BufferPoolMisses != nil {
		t.Errorf("while mysqld hangs: %+v", r)
	}
	m.latest.Load().at = time.Now().Add(-resourcesValidFor - time.Second)
	if r := m.AddTo(&api.Load{}).Resources; r != nil {
		t.Errorf("an old measurement is announced: %+v", r)
	}
	s.Kill()
	if r := measure(); r != nil {
		t.Errorf("without mysqld: %+v", r)
	}
}

func TestResourceAveragesIgnoreMissingSamples(t *testing.T) {
	var h history
	at := time.Unix(6000, 0)
	for i, r := range []*api.Resources{nil, {CPUs: new(1.0), DiskRead: new(0.0)}, {Memory: new(8.0)}, {CPUs: new(2.0)}} {
		h.add(at.Add(time.Duration(i)*sampleEvery), []api.MemberLoad{{ID: 1, Load: api.Load{Resources: r}}, {ID: 2}})
	}
	var copied history // as a restarted member receives it
	if b, err := json.Marshal(&h); err != nil || json.Unmarshal(b, &copied) != nil {
		t.Fatal(err)
	}
	now := at.Add(10 * time.Minute)
	members := copied.read(api.TimeRange{From: at, To: now}, now).Points[0].Members
	got, _ := json.Marshal([]*api.Resources{members[0].Resources, members[1].Resources})
	if want := `[{"cpus":1.5,"memory_bytes":8,"disk_read_bytes_per_second":0},null]`; string(got) != want {
		t.Errorf("%s, want %s", got, want)
	}
}

func TestEachLoadSeriesOfNineMembersFitsInOneMessage(t *testing.T) {
	rng := rand.New(rand.NewPCG(1, 1))
	members := make([]api.MemberLoad, 9)
	for i := range members {
		r := new(api.Resources)
		for _, metric := range metrics(r) {
			*metric = new(math.Ldexp(1+rng.Float64(), 38))
		}
		members[i] = api.MemberLoad{ID: paxos.NodeID(1000 + i), Lag: api.Seconds(time.Hour), DiskFree: 1 << 44,
			Load: api.Load{Queries: 1e5 / 3, Connections: 4000, CommitMS: 100.0 / 3, Resources: r}}
		members[i].Statements = &api.StatementLoad{LatencyMS: 12345.678, Errors: 12345.678}
		members[i].Sessions = &api.SessionLoad{Running: 4000, Waiting: 4000, OldestTransaction: new(int64(1e7)), HistoryLength: 1e10, Deadlocks: 123.456}
	}
	var h history
	for now := time.Unix(0, 0); now.Unix() < 25*3600; now = now.Add(sampleEvery) {
		h.add(now, members)
	}
	for _, r := range loadResolutions {
		b, err := json.Marshal(h.part(historyQuery{r.step}))
		t.Log(len(b), "bytes")
		if err != nil || len(b) > transport.MaxCall {
			t.Errorf("the limit is %d bytes: %v", transport.MaxCall, err)
		}
	}
}
