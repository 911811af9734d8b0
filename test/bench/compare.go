package main

import (
	"context"
	"database/sql"
	"fmt"
	"math/rand/v2"
	"net"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/phxsql/phxsql/internal/mysql/table"
	"github.com/phxsql/phxsql/test/bench/tpcc"
)

const tpccTest = "tpcc"

// cell identifies one cell of the result table: a workload, a number of threads and a system. The
// cell shows the median over all rounds.
type cell struct {
	test    string
	threads int
	system  string
}

// result holds the figures that a workload's clients report.
type result struct {
	transactions float64
	tps          float64
	mean, p95    float64   // latency in milliseconds
	intervals    []float64 // transactions per second, if sysbench was asked for intermediate reports
}

// sample is one measurement of a workload. Its CPU and disk figures also cover the time after the
// workload ends, until the followers have caught up and background work has subsided.
type sample struct {
	result
	backlog float64     // seconds that the followers needed to catch up
	drained float64     // transactions per second, counting the followers' catch-up time
	cpu     [][]float64 // microseconds per transaction, by node and process
	read    float64     // bytes read from disk per transaction, summed over all nodes
	others  float64     // percentage of the machine's CPU that unrelated processes used during the measurement
}

func (s sample) totalCPU() float64 { return sum(slices.Concat(s.cpu...)) }

// busiestCPU returns the CPU time per transaction of the busiest node. If each node had its own
// machine, the busiest node would limit the throughput.
func (s sample) busiestCPU() (most float64) {
	for _, node := range s.cpu {
		most = max(most, sum(node))
	}
	return most
}

func sum(values []float64) (total float64) {
	for _, v := range values {
		total += v
	}
	return total
}

type bench struct {
	*environment
	systems      []system
	samples      map[cell][]sample
	acknowledged map[system]tpcc.Counts

	certificates string // directory of the TLS certificates; see writeCertificates
}

func runComparison(ctx context.Context, e *environment) error {
	b := &bench{environment: e, samples: map[cell][]sample{}, acknowledged: map[system]tpcc.Counts{}}
	defer b.close()
	if err := b.startSystems(ctx); err != nil {
		return err
	}
	for _, test := range b.tests {
		if err := b.measure(ctx, test); err != nil {
			return err
		}
	}
	b.report(os.Stdout)
	return b.checkTPCC(ctx)
}

func (b *bench) startSystems(ctx context.Context) error {
	for _, name := range b.names {
		fmt.Printf("starting %s\n", name)
		sys, err := b.start(ctx, name)
		if err != nil {
			return err
		}
		b.systems = append(b.systems, sys)
		if b.memory == 0 {
			if err := preload(ctx, sys); err != nil {
				return err
			}
		}
		if err := b.limitCPU(sys); err != nil {
			return err
		}
		if _, own := sys.(*phxsql); strings.HasSuffix(name, viaHAProxy) || (b.haproxy && !own) {
			if sys, err = behindHAProxy(ctx, sys, b.dir); err != nil {
				return err
			}
			b.systems[len(b.systems)-1] = sys
		}
	}
	return nil
}

func (b *bench) close() {
	for _, s := range b.systems {
		s.close()
	}
}

// preload reads all rows into the buffer pools of a system's servers.
func preload(ctx context.Context, sys system) error {
	for _, db := range sys.databases() {
		var scans []string
		err := table.Each(ctx, db, "SHOW TABLES", nil, func(row *sql.Rows) error {
			var name string
			err := row.Scan(&name)
			// The WHERE condition forces an ordinary table scan, instead of the optimized form of
			// COUNT(*).
			scans = append(scans, "SELECT COUNT(*) FROM "+name+" USE INDEX () WHERE RAND() < 2")
			return err
		})
		if err == nil {
			err = execAll(ctx, db, scans...)
		}
		if err != nil {
			return fmt.Errorf("preload %s: %w", sys.name(), err)
		}
	}
	return nil
}

// warmUpThreads is the number of threads in the warm-up round, which fills the caches and is not
// reported.
const warmUpThreads = 16

// measure runs all rounds of a workload. The order of the systems rotates between rounds.
func (b *bench) measure(ctx context.Context, test string) error {
	for _, sys := range b.systems {
		if _, err := b.measureOnce(ctx, sys, test, warmUpThreads); err != nil {
			return err
		}
	}
	for round := range b.rounds {
		for _, threads := range b.threads {
			for i := range b.systems {
				sys := b.systems[(i+round)%len(b.systems)]
				s, err := b.measureOnce(ctx, sys, test, threads)
				if err != nil {
					return err
				}
				c := cell{test, threads, sys.name()}
				b.samples[c] = append(b.samples[c], s)
				fmt.Printf("round %d  %-16s %3d threads  %6.0f tps  p95 %6.1f ms  drained %6.0f  "+
					"backlog %4.1f s  CPU %5.0f us  read %4.0f KiB  other work %2.0f%%  %s\n",
					round+1, test, threads, s.tps, s.p95, s.drained, s.backlog, s.totalCPU(), s.read/1024, s.others, sys.name())
			}
		}
	}
	return nil
}

func (b *bench) measureOnce(ctx context.Context, sys system, test string, threads int) (s sample, err error) {
	pids, err := sys.pids()
	if err != nil {
		return s, err
	}
	before, err := usageOf(pids)
	if err != nil {
		return s, err
	}
	switch {
	case b.backlog > 0:
		s.result, err = b.runPaused(ctx, sys, test, threads, pids)
	case test == tpccTest:
		s.result, err = b.runTPCC(ctx, sys, threads)
	default:
		s.result, err = b.runSysbench(ctx, sys, test, threads, timeFlag(b.time))
	}
	if err != nil {
		return s, fmt.Errorf("run %s on %s: %w", test, sys.name(), err)
	}
	ended := time.Now()
	if err := sys.drain(ctx); err != nil {
		return s, fmt.Errorf("drain %s: %w", sys.name(), err)
	}
	s.backlog = time.Since(ended).Seconds()
	s.drained = s.transactions / (s.transactions/s.tps + s.backlog)
	if b.backlog > 0 {
		s.drained = s.transactions / s.backlog
	}
	drained, err := usageOf(pids)
	if err != nil {
		return s, err
	}
	s.others = drained.disturbance(before)
	after, err := settle(ctx, pids)
	if err != nil {
		return s, err
	}
	s.cpu, s.read = after.perTransaction(before, s.transactions)
	return s, nil
}

func (b *bench) runTPCC(ctx context.Context, sys system, threads int) (result, error) {
	host, port, user, password := sys.address()
	db, err := connect(net.JoinHostPort(host, port), user, password)
	if err != nil {
		return result{}, err
	}
	defer db.Close()
	began := time.Now()
	r, err := tpcc.Run(ctx, db, tpcc.Standard(b.warehouses), threads, rand.Uint64(), func() bool { return time.Since(began) < b.time })
	if err != nil {
		return result{}, err
	}
	n := len(r.Latencies)
	if n == 0 {
		return result{}, fmt.Errorf("no transaction began within %v", b.time)
	}
	tps := float64(n) / time.Since(began).Seconds()
	r.Add(b.acknowledged[sys])
	b.acknowledged[sys] = r.Counts
	slices.Sort(r.Latencies)
	var total time.Duration
	for _, latency := range r.Latencies {
		total += latency
	}
	mean := total.Seconds() * 1000 / float64(n)
	return result{transactions: float64(n), tps: tps, mean: mean, p95: r.Latencies[n*95/100].Seconds() * 1000}, nil
}

// checkTPCC checks the TPC-C consistency conditions on every server of each system that has run
// TPC-C.
func (b *bench) checkTPCC(ctx context.Context) error {
	for sys, acknowledged := range b.acknowledged {
		for i, db := range sys.databases() {
			if err := tpcc.Check(ctx, db, tpcc.Standard(b.warehouses), acknowledged); err != nil {
				return fmt.Errorf("check server %d of %s: %w", i+1, sys.name(), err)
			}
		}
		fmt.Printf("%s: the TPC-C consistency conditions hold on %d servers, with %d new orders and %d payments\n",
			sys.name(), len(sys.databases()), acknowledged.NewOrders, acknowledged.Payments)
	}
	return nil
}
