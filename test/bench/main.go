// Command bench compares a PhxSQL cluster with the alternatives on the same machine: a single MySQL
// server, semi-synchronous replication, Group Replication and Galera.
//
// It runs sysbench and TPC-C against each system in turn, for several rounds, and prints medians and
// ratios. Only the ratios within one run are meaningful.
//
//	make bench BENCH_FLAGS="-preset distant"
//	make bench BENCH_FLAGS="-tests tpcc -systems phxsql,witness,semisync-lax,galera"
//
// Eight flags select other benchmarks. -paired compares programs, or the proxy and HAProxy, in
// alternating slices, which resolves differences of a few percent. -takeover measures the throughput
// after a switchover. -backup compares backup and restore with mysqldump and mydumper. -door
// compares the proxy with HAProxy. -split compares reads on the splitting port with reads on the
// read-write port. -overload measures a normal workload while an expensive query floods the cluster.
// -latency measures the slowest statements at a fixed rate. -logins measures new connections of PHP.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/signal"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/phxsql/phxsql/internal/admin/config"
	"github.com/phxsql/phxsql/internal/harness/testtools"
	"github.com/phxsql/phxsql/internal/mysql/install"
)

type settings struct {
	program    string
	dataCache  string
	threads    []int
	tests      []string
	names      []string // names of the systems to compare
	time       time.Duration
	rounds     int
	tables     int
	rows       int
	warehouses int
	tpccKeys   bool
	bufferPool config.Size
	memory     config.Size
	readIOPS   int
	backup     config.Size
	takeover   bool
	door       bool
	sessions   int
	split      bool
	overload   bool
	haproxy    bool
	syncDelay  time.Duration
	roundTrip  time.Duration
	cores      float64
	backlog    int
	pairedRows []row
	slice      time.Duration

	latencyCells []latencyCell
	statements   int
	loginClients []string
}

// environment holds the state that all systems of a run share.
type environment struct {
	settings
	dir     string // temporary directory of the run
	install install.Install
	tool    testtools.Tool // sysbench

	mysqlData, mariaData string // data directories with the data set

	started int                // number of systems started so far
	limits  map[string]cgroups // cgroups of each system, by system name
}

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	if err := run(ctx); err != nil {
		fmt.Fprintln(os.Stderr, "error:", err)
		os.Exit(1)
	}
}

func run(ctx context.Context) (err error) {
	e := &environment{limits: map[string]cgroups{}}
	if e.settings, err = readFlags(); err != nil {
		return err
	}
	if e.dir, err = os.MkdirTemp("", "phxbench"); err != nil {
		return err
	}
	defer e.cleanUp()
	if err := e.writeScripts(); err != nil {
		return err
	}
	if e.install, err = install.Ensure(ctx, install.Options{Progress: func(l string) { fmt.Println(l) }}); err != nil {
		return err
	}
	if e.tool, err = testtools.FetchTool(ctx, "sysbench"); err != nil {
		return err
	}
	fmt.Printf("engine: %s; sysbench: %s\n", e.install, e.tool.Path)
	benchmark := runComparison
	switch {
	case e.pairedRows != nil:
		benchmark, e.tests = runPaired, dataSetsOf(e.pairedRows)
	case e.latencyCells != nil:
		benchmark, e.tests = runLatency, []string{writeTest}
	case e.loginClients != nil:
		benchmark, e.tests = runLogins, []string{proxyTest}
	case e.backup > 0:
		benchmark, e.tests = runBackups, nil
	case e.sessions > 0:
		benchmark, e.tests = runMemory, nil
	case e.door:
		benchmark, e.tests = runProxyComparison, []string{proxyTest, writeTest}
	case e.split:
		benchmark, e.tests = runSplitComparison, []string{proxyTest}
	case e.overload:
		benchmark, e.tests = runOverload, []string{proxyTest}
	case e.takeover:
		benchmark, e.tests = runTakeover, []string{takeoverTest}
	}
	if err := e.prepareData(ctx); err != nil {
		return err
	}
	if e.syncDelay > 0 {
		if err := delaySyncs(e.syncDelay); err != nil {
			return err
		}
	}
	return benchmark(ctx, e)
}

func (e *environment) cleanUp() {
	for _, limits := range e.limits {
		limits.remove()
	}
	os.RemoveAll(e.dir)
}

func readFlags() (settings, error) {
	var s settings
	threads := flag.String("threads", "1,16,64,200", "numbers of client threads")
	tests := flag.String("tests", "oltp_insert,oltp_write_only,oltp_read_write,oltp_point_select,tpcc",
		"workloads: tpcc, cascades, and sysbench scripts, which can be followed by :OPTION=VALUE for each option")
	systems := flag.String("systems", "phxsql,witness,standalone,semisync-lax", systemsHelp)
	flag.StringVar(&s.program, "program", "bin/phxsql", "the phxsql binary")
	flag.StringVar(&s.dataCache, "data", "", "directory in which loaded data sets are kept for later runs")
	flag.DurationVar(&s.time, "time", 7*time.Second, "length of one measurement, in whole seconds")
	flag.IntVar(&s.rounds, "rounds", 3, "rounds; medians are printed")
	flag.IntVar(&s.tables, "tables", 8, "sysbench tables")
	flag.IntVar(&s.rows, "rows", 20000, "rows of each sysbench table")
	flag.IntVar(&s.warehouses, "warehouses", 3, "TPC-C warehouses")
	flag.BoolVar(&s.tpccKeys, "tpcc-foreign-keys", false, "give the TPC-C tables the foreign keys of the specification")
	flag.TextVar(&s.bufferPool, "buffer-pool", config.Size(512<<20), "buffer pool of each server")
	flag.TextVar(&s.memory, "memory", config.Size(0), "limit each system to this much memory per server, including the page cache; needs root and cgroup v1")
	flag.IntVar(&s.readIOPS, "read-iops", 0, "limit each system to this many disk reads per second and server; needs root and cgroup v1")
	flag.BoolVar(&s.haproxy, "haproxy", false, "reach all but PhxSQL through HAProxy: clients of the others need something like it to find the master")
	flag.BoolVar(&s.takeover, "takeover", false, "only measure the throughput of PhxSQL after a switchover and after a restart")
	flag.TextVar(&s.backup, "backup", config.Size(0), "only compare backups of this much data, such as 1GiB; needs six times as much disk space")
	flag.IntVar(&s.sessions, "sessions", 0, "only measure the memory of an agent with this many sessions")
	flag.BoolVar(&s.door, "door", false, "only compare the cost of a point select in the proxy and in HAProxy")
	flag.BoolVar(&s.split, "split", false, "only compare reads on the splitting port and on the read-write port; needs -cores")
	flag.BoolVar(&s.overload, "overload", false, "only measure a normal workload beside a flood of one query, with and without rules")
	flag.DurationVar(&s.syncDelay, "sync-delay", 0, "add this much time to each sync of every system; needs root and Linux 5.19")
	flag.DurationVar(&s.roundTrip, "round-trip", 0, "put the nodes of every system this far apart, in network namespaces; needs root")
	flag.Float64Var(&s.cores, "cores", 0, "limit each node to this much CPU time, in cores; needs root and cgroup v1")
	flag.IntVar(&s.backlog, "backlog", 0, "stop one follower during this many transactions; the drained rate is then that of its catch-up")
	pairedRows := flag.String("paired", "", pairedHelp)
	flag.DurationVar(&s.slice, "slice", 400*time.Millisecond, "measured length of one slice of -latency or -paired; the latter has -rounds of them")
	latencyCells := flag.String("latency", "", latencyHelp)
	flag.IntVar(&s.statements, "statements", 10_000, "statements for each target in a cell of -latency; in a mixed load, point selects")
	loginClients := flag.String("logins", "", loginsHelp)
	preset := flag.String("preset", "", presetHelp)
	flag.Parse()
	if *preset != "" {
		if err := applyPreset(*preset); err != nil {
			return s, err
		}
	}
	if *pairedRows != "" {
		var err error
		s.pairedRows, err = parseRows(*pairedRows)
		if err := errors.Join(err, setDefaults(pairedDefaults)); err != nil {
			return s, err
		}
	}
	if *latencyCells != "" {
		var err error
		s.latencyCells, err = parseLatencyCells(*latencyCells)
		if err := errors.Join(err, setDefaults(latencyDefaults)); err != nil {
			return s, err
		}
	}
	if *loginClients != "" {
		s.loginClients = strings.Split(*loginClients, ",")
		if err := setDefaults(loginDefaults); err != nil {
			return s, err
		}
	}
	for t := range strings.SplitSeq(*threads, ",") {
		n, err := strconv.Atoi(t)
		if err != nil || n < 1 {
			return s, fmt.Errorf("read flags: %q is not a number of threads", t)
		}
		s.threads = append(s.threads, n)
	}
	if min(s.rounds, s.tables, s.rows, s.warehouses, s.statements) < 1 || s.slice <= 0 || s.time < time.Second {
		return s, errors.New("read flags: -rounds, -tables, -rows, -warehouses, -statements and -slice must be positive, and -time at least 1s")
	}
	s.tests, s.names = strings.Split(*tests, ","), strings.Split(*systems, ",")
	return s, nil
}

func tail(out []byte) string {
	t := strings.TrimSpace(string(out))
	return t[max(0, len(t)-600):]
}
