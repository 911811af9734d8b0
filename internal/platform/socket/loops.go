package socket

import (
	"context"
	"errors"
	"net"
	"sync/atomic"

	"golang.org/x/sys/unix"

	"github.com/phxsql/phxsql/internal/platform/proc"
)

const (
	// loadPerLoop is the CPU usage of the process, in CPUs, for which one more loop is used.
	loadPerLoop = 0.6
	// Loops are given up after surplusSamples consecutive samples of a lower load.
	surplusSamples = 25
)

// Loops spreads connections over as many event loops as the load needs. More loops than that cost CPU
// time, because each one wakes up for fewer events. After the number has changed, a connection moves to its
// new loop at its next event.
type Loops struct {
	all    []*loop
	active atomic.Uint32 // the number of loops in use
	keys   atomic.Uint32 // the key of the last connection
	stop   context.CancelFunc
}

// NewLoops starts the given number of loops, which must be positive.
func NewLoops(limit int) (*Loops, error) {
	ctx, stop := context.WithCancel(context.Background())
	g := &Loops{stop: stop}
	g.active.Store(1)
	for range limit {
		l, err := newLoop(g)
		if err != nil {
			_ = g.Close()
			return nil, err
		}
		g.all = append(g.all, l)
	}
	if limit > 1 {
		go g.adapt(ctx)
	}
	return g, nil
}

// Close stops the loops. Call it after all of their connections are closed.
func (g *Loops) Close() (err error) {
	g.stop()
	for _, l := range g.all {
		err = errors.Join(err, l.close())
	}
	return err
}

func (g *Loops) adapt(ctx context.Context) {
	d := demand{loops: 1}
	for used := range proc.SampleLoad(ctx) {
		d.observe(min(1+int(used/loadPerLoop), len(g.all)))
		g.active.Store(uint32(d.loops))
	}
}

// demand follows a rising number of needed loops at once, and a falling one after a delay.
type demand struct {
	loops   int
	samples int // consecutive samples that needed fewer loops
	peak    int // the most loops that one of those samples needed
}

func (d *demand) observe(needed int) {
	d.samples++
	d.peak = max(d.peak, needed)
	if needed >= d.loops || d.samples == surplusSamples {
		*d = demand{loops: d.peak}
	}
}

// home returns the loop that should serve w.
func (g *Loops) home(w *Watched) *loop { return g.all[w.key.Load()%g.active.Load()] }

// Watch moves a stream socket from Go's poller to a loop, and returns the connection to use from now on. If
// the socket cannot be watched, as when the process has too many open files, Watch falls back to Wrap.
func (g *Loops) Watch(c net.Conn) net.Conn {
	s, ok := c.(Stream)
	if !ok || watched(c) != nil {
		return c
	}
	raw, err := s.SyscallConn()
	if err != nil {
		return c
	}
	fd := 0
	if raw.Control(func(own uintptr) { fd, err = unix.FcntlInt(own, unix.F_DUPFD_CLOEXEC, 0) }) != nil || err != nil {
		return Wrap(c)
	}
	adopted, err := g.Adopt(fd, s.LocalAddr(), s.RemoteAddr())
	if err != nil {
		return Wrap(c)
	}
	_ = s.Close()
	return adopted
}

// Adopt returns a watched connection for a stream socket in non-blocking mode. It takes over the descriptor,
// and closes it after a failure.
func (g *Loops) Adopt(fd int, local, remote net.Addr) (*Conn, error) {
	w := newWatched(fd, local, remote)
	w.key.Store(g.keys.Add(1))
	l := g.home(w)
	w.loop.Store(l)
	if err := l.add(w); err != nil {
		_ = unix.Close(fd)
		return nil, err
	}
	return wrap(w, w), nil
}
