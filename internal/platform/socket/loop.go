package socket

import (
	"fmt"
	"os"
	"runtime"
	"sync"
	"syscall"
	"time"

	"github.com/phxsql/phxsql/internal/platform/proc"
)

// loop is an event loop that reads many connections in one goroutine. See Watched.ServeReads.
//
// A goroutine per connection would be slower for two reasons. First, its stack has often left the
// CPU cache by the time it runs. Second, before each wait it makes one extra read, which fails with
// EAGAIN. The loop avoids that read, because it learns from epoll whether the peer has closed its
// stream (EPOLLRDHUP), which Go's poller does not report. After a short read, a reader therefore
// need not read again to check for EOF. The loop has its own epoll descriptor, which Go's poller
// watches like a connection.
//
// The goroutine that runs the loop is called the worker. If a read callback has to block, a new
// goroutine takes over as the worker; see Watched.HandOff.
type loop struct {
	group *Loops

	mu       sync.Mutex
	ep       int        // the epoll file descriptor; -1 when the loop is closed
	conns    []*Watched // indexed by file descriptor
	events   [loopBatch]epollEvent
	next     int // index of the next unhandled event
	count    int
	file     *os.File // wraps ep for Go's poller
	raw      syscall.RawConn
	worker   uint64 // generation of the current worker goroutine
	handled  uint64 // number of events handled
	seen     uint64 // value of the handled field at the watchdog's last check
	watchdog *time.Timer
	armed    bool
}

const (
	loopBatch = 64
	// loopYield is the number of events after which the worker yields the processor.
	loopYield = 32
	// loopStall is the watchdog interval. If a callback blocks for that long without calling
	// HandOff, a new goroutine takes over the event loop.
	loopStall = 10 * time.Millisecond
)

func newLoop(group *Loops) (*loop, error) {
	ep, file, raw, err := openEpoll()
	if err != nil {
		return nil, fmt.Errorf("start loop: %w", err)
	}
	l := &loop{group: group, ep: ep, file: file, raw: raw}
	l.watchdog = time.AfterFunc(time.Hour, l.check)
	l.watchdog.Stop()
	l.mu.Lock()
	defer l.mu.Unlock()
	l.startWorker()
	return l, nil
}

func (l *loop) close() error {
	l.mu.Lock()
	if l.ep < 0 {
		l.mu.Unlock()
		return nil
	}
	l.worker++
	l.watchdog.Stop()
	l.ep = -1
	l.mu.Unlock()
	return l.file.Close()
}

// startWorker starts a new worker goroutine, which replaces the current worker. The new worker
// reuses the epoll descriptor, so startWorker makes no system call and has a constant cost.
// Registering a new descriptor would take time in proportion to the number of connections. The
// caller holds mu.
func (l *loop) startWorker() {
	l.worker++
	go l.work(l.worker)
}

// runner identifies a worker.
type runner struct {
	loop       *loop
	generation uint64
}

// work handles events until another worker replaces this one.
func (l *loop) work(worker uint64) {
	proc.ReserveStack()
	self := &runner{l, worker}
	n := 0 // events since the last wait
	fetch := func(uintptr) bool {
		l.mu.Lock()
		defer l.mu.Unlock()
		if l.worker == worker {
			if l.next, l.count = 0, pollEvents(l.ep, l.events[:]); l.count == 0 {
				n = 0
			}
		}
		return l.worker != worker || l.count > 0
	}
	for {
		l.mu.Lock()
		if l.worker != worker {
			l.mu.Unlock()
			return
		}
		if l.next == l.count {
			l.mu.Unlock()
			if l.raw.Read(fetch) != nil { // the loop is closed
				return
			}
			continue
		}
		e := l.events[l.next]
		l.next++
		l.handled++
		if !l.armed {
			l.armed = true
			l.watchdog.Reset(loopStall)
		}
		w := l.conns[e.Fd] // nil if the connection is closed
		l.mu.Unlock()
		if w != nil && !l.passOn(w) {
			w.handleEvent(e.Events, self)
		}
		if n++; n%loopYield == 0 {
			runtime.Gosched()
		}
	}
}

// passOn moves a connection to the loop that should serve it now, and reports whether that is another loop.
// The other loop then gets the connection's event.
func (l *loop) passOn(w *Watched) bool {
	home := l.group.home(w)
	return home != l && w.moveTo(home)
}

// check is the watchdog, which runs every loopStall while the loop is active. It replaces the
// worker if the worker is not idle, but has handled no event since the previous check.
func (l *loop) check() {
	l.mu.Lock()
	defer l.mu.Unlock()
	switch {
	case l.ep < 0:
		return
	case l.handled != l.seen:
		l.seen = l.handled
	case l.count == 0:
		l.armed = false
		return
	default:
		l.startWorker()
	}
	l.watchdog.Reset(loopStall)
}

// leave hands the event loop to a new worker goroutine. It does nothing if this worker has already been
// replaced.
func (r *runner) leave() {
	l := r.loop
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.worker == r.generation && l.ep >= 0 {
		l.startWorker()
	}
}
