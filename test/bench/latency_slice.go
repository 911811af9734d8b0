package main

import (
	"context"
	"errors"
	"math/rand/v2"
	"net"
	"os"
	"runtime"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/go-sql-driver/mysql"
	"golang.org/x/sync/errgroup"
	"golang.org/x/sys/unix"

	"github.com/phxsql/phxsql/internal/platform/retry"
)

const (
	// streamSessions is the size of the connection pool of each stream.
	streamSessions = 8
	// warmUpRuns is the number of unmeasured transactions in which a session prepares its statements.
	warmUpRuns = 30
	// sliceLead is the time that the sessions' threads get to start.
	sliceLead = 20 * time.Millisecond
)

// latencyTarget is an address that receives the load of a cell.
type latencyTarget struct {
	label  string
	system system
	addr   string
	pools  []*sessionPool // one for each stream

	elapsed, cpu time.Duration // of all slices; cpu is that of all processes of the system
}

// sessionPool runs a stream.
type sessionPool struct {
	stream
	clients   []*client
	latencies []float64 // in milliseconds
}

func (t *latencyTarget) open(streams []stream, s settings) error {
	if s.rows < streamSessions {
		return errors.New("-rows must be at least the number of sessions")
	}
	cfg := clientConfig(t.system, t.addr)
	dial := cfg.DialFunc
	cfg.DialFunc = func(ctx context.Context, network, addr string) (net.Conn, error) {
		c, err := dial(ctx, network, addr)
		if err != nil {
			return nil, err
		}
		return newBlockingConn(c.(*net.TCPConn))
	}
	connector, err := mysql.NewConnector(cfg)
	if err != nil {
		return err
	}
	for _, stream := range streams {
		p := &sessionPool{stream: stream}
		t.pools = append(t.pools, p)
		for n := range streamSessions {
			if err := p.add(newClient(connector, s, n, streamSessions)); err != nil {
				return err
			}
		}
	}
	return nil
}

func (p *sessionPool) add(c *client) error {
	p.clients = append(p.clients, c)
	err := c.connect()
	for i := 0; i < warmUpRuns && err == nil; i++ {
		err = p.run(c)
	}
	return err
}

func (t *latencyTarget) close() {
	for _, p := range t.pools {
		for _, c := range p.clients {
			c.close()
		}
	}
}

// runSlice runs the streams for one slice, and the task beside them once a second. Equal seeds give equal
// arrivals.
func (t *latencyTarget) runSlice(ctx context.Context, beside task, length time.Duration, seed uint64) error {
	nodes, err := t.system.pids()
	if err != nil {
		return err
	}
	before, firstErr := cpuTime(slices.Concat(nodes...))
	began := time.Now()
	start := began.Add(sliceLead)
	var running errgroup.Group
	for i, p := range t.pools {
		due := arrivals(rand.New(rand.NewPCG(seed, uint64(i))), p.rate, length)
		running.Go(func() error { return p.send(start, due) })
	}
	err = retry.Sleep(ctx, sliceLead)
	for err == nil && time.Since(start) < length {
		next := time.Now().Add(min(time.Second, length-time.Since(start)))
		err = errors.Join(beside.run(ctx, t.system), retry.Sleep(ctx, time.Until(next)))
	}
	err = errors.Join(err, running.Wait())
	after, secondErr := cpuTime(slices.Concat(nodes...))
	t.cpu += after - before
	t.elapsed += time.Since(began)
	return errors.Join(err, firstErr, secondErr, t.system.drain(ctx))
}

// arrivals returns the times of a Poisson process that has exactly the given rate, in ascending order.
func arrivals(random *rand.Rand, rate float64, length time.Duration) []time.Duration {
	due := make([]time.Duration, int(rate*length.Seconds()))
	for i := range due {
		due[i] = time.Duration(random.Int64N(int64(length)))
	}
	slices.Sort(due)
	return due
}

// send runs a transaction at each of the given times after start. Its latency counts from that time, so it
// includes the wait for a free session.
func (p *sessionPool) send(start time.Time, due []time.Duration) error {
	latencies := make([]float64, len(due))
	errs := make([]error, len(p.clients))
	var taken atomic.Int64
	var running sync.WaitGroup
	for n, c := range p.clients {
		running.Go(func() {
			runtime.LockOSThread()
			defer runtime.UnlockOSThread()
			_ = unix.Prctl(unix.PR_SET_TIMERSLACK, 1, 0, 0, 0)
			for errs[n] == nil {
				i := int(taken.Add(1)) - 1
				if i >= len(due) {
					return
				}
				at := start.Add(due[i])
				sleepUntil(at)
				errs[n] = p.run(c)
				latencies[i] = microseconds(time.Since(at)) / 1000
			}
		})
	}
	running.Wait()
	p.latencies = append(p.latencies, latencies...)
	return errors.Join(errs...)
}

// blockingConn waits for a response in the kernel. Go's poller can notice it milliseconds late, while other
// threads sleep in system calls.
type blockingConn struct {
	*os.File
	local, remote net.Addr
}

// responseLimit ends a read of a blockingConn, which cannot be canceled.
var responseLimit = unix.Timeval{Sec: 60}

// newBlockingConn takes over the socket of c.
func newBlockingConn(c *net.TCPConn) (net.Conn, error) {
	defer c.Close() //nolint:errcheck // the duplicate keeps the socket open
	polled, err := c.File()
	if err != nil {
		return nil, err
	}
	defer polled.Close()
	fd, err := unix.FcntlInt(polled.Fd(), unix.F_DUPFD_CLOEXEC, 0)
	if err != nil {
		return nil, err
	}
	if err := errors.Join(unix.SetNonblock(fd, false), unix.SetsockoptTimeval(fd, unix.SOL_SOCKET, unix.SO_RCVTIMEO, &responseLimit)); err != nil {
		return nil, errors.Join(err, unix.Close(fd))
	}
	return blockingConn{os.NewFile(uintptr(fd), "socket"), c.LocalAddr(), c.RemoteAddr()}, nil
}

func (c blockingConn) LocalAddr() net.Addr  { return c.local }
func (c blockingConn) RemoteAddr() net.Addr { return c.remote }
