package main

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/go-sql-driver/mysql"
	"golang.org/x/sys/unix"

	"github.com/phxsql/phxsql/internal/platform/retry"
	"github.com/phxsql/phxsql/test/bench/tpcc"
)

const (
	// rampUpShare is the ratio of the measured part of a slice to its unmeasured beginning, in which
	// the nodes adapt to the load.
	rampUpShare = 4
	// bystanderPause is the time between two queries of a bystander.
	bystanderPause = time.Millisecond
)

// sliceSample is the measurement of one target in one round. Times are in microseconds.
type sliceSample struct {
	rate      float64   // transactions per second
	latencies []float64 // of the transactions, in ascending order
	bystander []float64 // latencies of the bystander's queries, in ascending order

	// These are CPU times per statement.
	proxyCPU, serverCPU, followersCPU float64

	counters // per transaction
}

// load holds the clients of one target. They stay connected between slices.
type load struct {
	row
	target
	clients   []*client
	bystander *client
	pool      *sql.DB  // of the TPC-C terminals, or nil
	pids      [3][]int // the proxy; the master's mysqld; all processes of the other nodes

	measuring, stopped atomic.Bool
}

func (l *load) open(ctx context.Context, s settings) error {
	if s.rows < l.threads {
		return errors.New("-rows must be at least the number of threads")
	}
	nodes, err := l.cluster.pids()
	if err != nil {
		return err
	}
	l.pids = [3][]int{{l.proxy}, nodes[0][1:], slices.Concat(nodes[1:]...)}
	connector, err := mysql.NewConnector(clientConfig(l.cluster, l.addr))
	if err != nil {
		return err
	}
	for n := range l.threads {
		l.clients = append(l.clients, newClient(connector, s, n, l.threads))
	}
	if l.reconnects {
		l.bystander = newClient(connector, s, 0, l.threads)
		return l.bystander.connect()
	}
	if l.name == tpccTest {
		return l.openTerminals(ctx, tpcc.Standard(s.warehouses))
	}
	for _, c := range l.clients {
		if err := errors.Join(ctx.Err(), c.connect()); err != nil {
			return err
		}
	}
	return nil
}

// openTerminals gives each client a TPC-C terminal. All targets get the same transactions.
func (l *load) openTerminals(ctx context.Context, scale tpcc.Scale) (err error) {
	if l.pool, err = connect(l.addr, l.cluster.c.User, l.cluster.c.Password); err != nil {
		return err
	}
	for _, c := range l.clients {
		if c.terminal, err = tpcc.Connect(ctx, l.pool, scale, 1, c.number); err != nil {
			return err
		}
	}
	return nil
}

func (l *load) close() {
	for _, c := range l.clients {
		c.close()
	}
	if l.bystander != nil {
		l.bystander.close()
	}
	if l.pool != nil {
		_ = l.pool.Close()
	}
}

// runSlice runs the load for one slice. It then waits for the followers, so that their backlog does
// not take CPU time from the next target.
func (l *load) runSlice(ctx context.Context, length time.Duration) (s sliceSample, err error) {
	counted, err := l.count(ctx, func() (err error) {
		s, err = l.runClients(ctx, length)
		return err
	})
	if err != nil {
		return s, err
	}
	s.counters = counted
	return s, l.cluster.drain(ctx)
}

// runClients runs the load, and measures its times.
func (l *load) runClients(ctx context.Context, length time.Duration) (s sliceSample, err error) {
	l.stopped.Store(false)
	latencies := make([][]float64, len(l.clients))
	errs := make([]error, len(l.clients))
	var bystanderErr error
	var running sync.WaitGroup
	for i, c := range l.clients {
		running.Go(func() { latencies[i], errs[i] = l.repeat(c, l.run, 0) })
	}
	if l.bystander != nil {
		running.Go(func() { s.bystander, bystanderErr = l.repeat(l.bystander, (*client).pointSelect, bystanderPause) })
	}
	elapsed, used, err := l.observe(ctx, length)
	l.stopped.Store(true)
	running.Wait()
	if err := errors.Join(err, bystanderErr, errors.Join(errs...)); err != nil {
		return s, err
	}
	s.latencies = slices.Concat(latencies...)
	slices.Sort(s.latencies)
	slices.Sort(s.bystander)
	s.rate = float64(len(s.latencies)) / elapsed.Seconds()
	statements := float64(max(1, len(s.latencies)*l.statements))
	s.proxyCPU = microseconds(used[0]) / statements
	s.serverCPU = microseconds(used[1]) / statements
	s.followersCPU = microseconds(used[2]) / statements
	return s, nil
}

// repeat runs transactions until the slice ends. It returns the latencies of those that ended in the
// measured part.
func (l *load) repeat(c *client, run func(*client) error, pause time.Duration) (latencies []float64, err error) {
	for !l.stopped.Load() {
		began := time.Now()
		if err := run(c); err != nil {
			return nil, err
		}
		c.transactions++
		if l.measuring.Load() {
			latencies = append(latencies, microseconds(time.Since(began)))
		}
		time.Sleep(pause)
	}
	return latencies, nil
}

// observe waits for the ramp-up and the measured part of a slice. It returns the duration of the
// latter, and the CPU time that each group of l.pids used in it.
func (l *load) observe(ctx context.Context, length time.Duration) (elapsed time.Duration, used [3]time.Duration, err error) {
	if err := retry.Sleep(ctx, length/rampUpShare); err != nil {
		return 0, used, err
	}
	before, firstErr := l.cpuTimes()
	began := time.Now()
	l.measuring.Store(true)
	err = retry.Sleep(ctx, length)
	l.measuring.Store(false)
	elapsed = time.Since(began)
	used, secondErr := l.cpuTimes()
	for i := range used {
		used[i] -= before[i]
	}
	return elapsed, used, errors.Join(err, firstErr, secondErr)
}

func (l *load) cpuTimes() (used [3]time.Duration, err error) {
	for i, group := range l.pids {
		if used[i], err = cpuTime(group); err != nil {
			break
		}
	}
	return used, err
}

// cpuTime adds up the CPU clocks of processes. The times in /proc are too coarse for a slice.
func cpuTime(pids []int) (used time.Duration, err error) {
	for _, pid := range pids {
		var t unix.Timespec
		clock := int32(^pid<<3 | 2) // as clock_getcpuclockid(3) computes it
		if err := unix.ClockGettime(clock, &t); err != nil {
			return used, fmt.Errorf("read CPU time of process %d: %w", pid, err)
		}
		used += time.Duration(t.Nano())
	}
	return used, nil
}

func microseconds(d time.Duration) float64 { return float64(d) / float64(time.Microsecond) }
