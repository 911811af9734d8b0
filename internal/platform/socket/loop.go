package socket

import (
	"fmt"
	"net"
	"os"
	"runtime"
	"sync"
	"syscall"
	"time"
	"unsafe"

	"golang.org/x/sys/unix"
)

// Loop has one goroutine take what comes on many connections. See Watched.Lend.
//
// Where each connection has its own goroutine, the stacks of many have left the processor's cache when their turn
// comes, and each reads once in vain before it waits. The loop has an epoll descriptor of its own, which Go's poller
// watches as if it were a connection. It tells whether a peer has ended its stream, which Go's poller does not:
// so nobody has to look after each message whether more is there.
//
// Whoever takes bytes may have to wait. Then another goroutine leads the loop: see Watched.Leave.
type Loop struct {
	mu     sync.Mutex
	ep     int        // -1 when the loop is closed
	conns  []*Watched // by their descriptors
	events [loopBatch]unix.EpollEvent
	next   int // the first event that nobody has handled yet
	have   int
	leader *os.File // what the leading goroutine waits on
	turn   uint64   // counts leaders
	took   uint64   // counts events
	seen   uint64   // took, at the last look of the guard
	guard  *time.Timer
	armed  bool
}

const (
	loopBatch = 64
	// loopYield is how many events are handled before other goroutines get the processor.
	loopYield = 32
	// loopStall is after what time at most another goroutine leads if one waits that did not say so.
	loopStall = 10 * time.Millisecond
)

// NewLoop starts a loop.
func NewLoop() (*Loop, error) {
	ep, err := unix.EpollCreate1(unix.EPOLL_CLOEXEC)
	if err != nil {
		return nil, fmt.Errorf("start loop: %w", err)
	}
	l := &Loop{ep: ep}
	l.guard = time.AfterFunc(time.Hour, l.check)
	l.guard.Stop()
	l.mu.Lock()
	defer l.mu.Unlock()
	if err = unix.SetNonblock(ep, true); err == nil { // or Go's poller does not take it
		err = l.lead()
	}
	if err != nil {
		_ = unix.Close(ep)
		return nil, fmt.Errorf("start loop: %w", err)
	}
	return l, nil
}

// Close ends the loop, when all of its connections are closed.
func (l *Loop) Close() error {
	l.mu.Lock()
	if l.ep < 0 {
		l.mu.Unlock()
		return nil
	}
	l.turn++
	l.guard.Stop()
	err := unix.Close(l.ep)
	l.ep = -1
	l.mu.Unlock()
	_ = l.leader.Close() // waits for the leader
	return err
}

// lead has a new goroutine lead the loop. The caller holds mu.
func (l *Loop) lead() error {
	fd, err := unix.FcntlInt(uintptr(l.ep), unix.F_DUPFD_CLOEXEC, 0)
	if err != nil {
		return fmt.Errorf("open another descriptor of the loop: %w", err)
	}
	f := os.NewFile(uintptr(fd), "epoll")
	raw, err := f.SyscallConn()
	if err != nil {
		_ = f.Close()
		return err
	}
	l.turn++
	l.leader = f
	turn := l.turn
	go func() {
		_ = raw.Read(func(uintptr) bool { return l.work(turn) })
		_ = f.Close()
	}()
	return nil
}

// work handles what has come. It answers true if another goroutine leads the loop now.
func (l *Loop) work(turn uint64) bool {
	// Where an answer of the kernel had room for more, whatever came after it wakes the leader again.
	more := true
	for n := 1; ; n++ {
		l.mu.Lock()
		if l.turn != turn {
			l.mu.Unlock()
			return true
		}
		if l.next == l.have {
			l.next, l.have = 0, 0
			if more {
				l.have = l.ask()
			}
			if more = l.have == loopBatch; l.have == 0 {
				l.mu.Unlock()
				return false
			}
		}
		e := l.events[l.next]
		l.next++
		l.took++
		if !l.armed {
			l.armed = true
			l.guard.Reset(loopStall)
		}
		w := l.conns[e.Fd] // nil if it is closed
		l.mu.Unlock()
		if w != nil {
			w.happens(e.Events, turn)
		}
		if n%loopYield == 0 {
			runtime.Gosched()
		}
	}
}

// ask returns how many events there are now. The caller holds mu.
func (l *Loop) ask() int {
	for {
		n, _, errno := syscall.RawSyscall6(unix.SYS_EPOLL_PWAIT, uintptr(l.ep), uintptr(unsafe.Pointer(&l.events[0])), loopBatch, 0, 0, 0)
		if errno == 0 {
			return int(n)
		}
		if errno != unix.EINTR {
			panic(fmt.Sprintf("socket: wait for events: %v", errno)) // the arguments are valid
		}
	}
}

// check is called while the loop has work. It finds a leader that waits.
func (l *Loop) check() {
	l.mu.Lock()
	defer l.mu.Unlock()
	switch {
	case l.ep < 0:
		return
	case l.took != l.seen:
		l.seen = l.took
	case l.have == 0:
		l.armed = false
		return
	default:
		_ = l.lead() // if too many files are open, the next look tries again
	}
	l.guard.Reset(loopStall)
}

// leave has another goroutine lead the loop if this is still the leader's turn.
func (l *Loop) leave(turn uint64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.turn == turn && l.ep >= 0 {
		_ = l.lead() // see check
	}
}

// Watch has the loop watch a stream socket in place of Go's poller, and returns the connection to use from now on.
// One that cannot be watched is wrapped: see Wrap.
func (l *Loop) Watch(c net.Conn) net.Conn {
	if s, ok := c.(Stream); ok {
		if w, err := l.watch(s); err == nil { // else too many files are open
			return w
		}
	}
	return Wrap(c)
}
