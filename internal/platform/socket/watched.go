package socket

import (
	"errors"
	"net"
	"os"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"github.com/phxsql/phxsql/internal/platform/notify"
)

// Watched is a socket that is registered with a Loop. Callers use it through a Conn, whose
// SyscallConn method returns the Watched.
type Watched struct {
	loop          *Loop
	fd            int32
	refs          atomic.Int32 // number of references to fd, one for the owner and one per call in progress; fd is closed when it reaches 0
	local, remote net.Addr
	closed        atomic.Bool
	paired        atomic.Pointer[Watched]
	in, out       direction

	mu       sync.Mutex
	onRead   func(all bool) bool // the read callback; set only while ServeReads runs
	busy     bool                // onRead is running
	again    bool                // an event arrived while onRead was running
	wakeLend notify.Wakeup       // wakes the goroutine in ServeReads
	worker   atomic.Uint64       // generation of the loop worker that is running onRead; 0 if onRead runs on another goroutine
}

// direction holds the state of the read side or the write side.
type direction struct {
	using   sync.Mutex    // held during a read or write
	ready   notify.Wakeup // signals that the operation should be retried
	expired atomic.Bool   // the deadline has passed

	mu    sync.Mutex
	timer *time.Timer
	sets  uint64 // number of deadlines set, to detect stale timers
}

const (
	readEvents   = unix.EPOLLIN | unix.EPOLLRDHUP | unix.EPOLLET
	hangupEvents = unix.EPOLLRDHUP | unix.EPOLLHUP | unix.EPOLLERR
)

// watch moves s from Go's poller to the loop. On error, s is unchanged.
func (l *Loop) watch(s Stream) (*Conn, error) {
	raw, err := s.SyscallConn()
	if err != nil {
		return nil, err
	}
	fd := 0
	if cerr := raw.Control(func(of uintptr) { fd, err = unix.FcntlInt(of, unix.F_DUPFD_CLOEXEC, 0) }); cerr != nil || err != nil {
		return nil, errors.Join(cerr, err)
	}
	w := &Watched{loop: l, fd: int32(fd), local: s.LocalAddr(), remote: s.RemoteAddr(), wakeLend: notify.NewWakeup()}
	w.in.ready, w.out.ready = notify.NewWakeup(), notify.NewWakeup()
	w.refs.Store(1)
	if err := l.add(w); err != nil {
		_ = unix.Close(fd)
		return nil, err
	}
	_ = s.Close()
	return wrap(w, w), nil
}

func (l *Loop) add(w *Watched) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.ep < 0 {
		return net.ErrClosed
	}
	if more := int(w.fd) + 1 - len(l.conns); more > 0 {
		l.conns = append(l.conns, make([]*Watched, more)...)
	}
	if err := unix.EpollCtl(l.ep, unix.EPOLL_CTL_ADD, int(w.fd), &unix.EpollEvent{Events: readEvents, Fd: w.fd}); err != nil {
		return err
	}
	l.conns[w.fd] = w
	return nil
}

// Pair declares that data read from either connection is written to the other, as in a proxy. The
// read callback of one connection writes to the other, and that write can block. Because of Pair,
// such a write first hands the event loop to another goroutine, so that the loop does not stall.
func Pair(a, b net.Conn) {
	x, y := watched(a), watched(b)
	if x != nil && y != nil {
		x.paired.Store(y)
		y.paired.Store(x)
	}
}

// HandOff hands the event loop to another goroutine, so that the caller can block. Code that has
// read from c, directly or in a loop callback, must call HandOff before it blocks.
func HandOff(c net.Conn) {
	if w := watched(c); w != nil {
		w.HandOff()
	}
}

func watched(c net.Conn) *Watched {
	w, _ := Raw(c).(*Watched)
	return w
}

// HandOff hands the event loop to a new worker goroutine, if the current worker is running this
// connection's callback.
func (w *Watched) HandOff() {
	if worker := w.worker.Swap(0); worker != 0 {
		w.loop.leave(worker)
	}
}

// ServeReads lets the event loop read the connection: the loop calls onRead whenever data may have
// arrived. ServeReads returns nil when onRead returns false, and an error when the read deadline
// passes or the connection is closed.
//
// onRead must drain the socket, because events are edge-triggered. If its argument "all" is true,
// an EOF may follow the data, so onRead must read until a read would block. If the argument is
// false, onRead may stop after a read that does not fill its buffer.
func (w *Watched) ServeReads(onRead func(all bool) bool) error {
	w.mu.Lock()
	w.onRead = onRead
	w.busy = true
	w.again = false
	w.mu.Unlock()
	w.serve(true, 0)
	for {
		w.mu.Lock()
		err := w.endErr(&w.in)
		if err != nil && !w.busy {
			w.onRead = nil
		}
		done := w.onRead == nil
		w.mu.Unlock()
		if done {
			return err
		}
		<-w.wakeLend
	}
}

// serve calls onRead. Calls are never concurrent.
func (w *Watched) serve(all bool, worker uint64) {
	for {
		w.worker.Store(worker)
		keepGoing := w.onRead(all)
		if w.worker.Swap(0) == 0 {
			worker = 0
		}
		w.mu.Lock()
		if keepGoing && w.again {
			w.again, all = false, true
			w.mu.Unlock()
			continue
		}
		w.busy = false
		if !keepGoing {
			w.onRead = nil
		}
		tell := !keepGoing || w.endErr(&w.in) != nil
		w.mu.Unlock()
		if tell {
			w.wakeLend.Send()
		}
		return
	}
}

// handleEvent handles an event from the loop's worker.
func (w *Watched) handleEvent(events uint32, worker uint64) {
	if events&(unix.EPOLLOUT|hangupEvents) != 0 {
		w.out.ready.Send()
	}
	if events&(unix.EPOLLIN|hangupEvents) == 0 {
		return
	}
	w.mu.Lock()
	lent := w.onRead != nil && !w.busy
	switch {
	case lent:
		w.busy = true
	case w.busy:
		w.again = true
	}
	w.mu.Unlock()
	if lent {
		w.serve(events&hangupEvents != 0, worker)
		return
	}
	w.in.ready.Send()
}

func (w *Watched) endErr(d *direction) error {
	switch {
	case w.closed.Load():
		return net.ErrClosed
	case d.expired.Load():
		return os.ErrDeadlineExceeded
	}
	return nil
}

// Try calls the given function once with the socket's file descriptor, without waiting.
func (w *Watched) Try(try func(fd uintptr) bool) (done bool, err error) {
	if !w.ref() {
		return false, net.ErrClosed
	}
	done = try(uintptr(w.fd))
	w.unref()
	return done, nil
}

func (w *Watched) ref() bool {
	for {
		n := w.refs.Load()
		if n == 0 || w.closed.Load() {
			return false
		}
		if w.refs.CompareAndSwap(n, n+1) {
			return true
		}
	}
}

func (w *Watched) unref() {
	if w.refs.Add(-1) == 0 {
		_ = unix.Close(int(w.fd))
	}
}

// Control implements syscall.RawConn, as do Read and Write.
func (w *Watched) Control(f func(fd uintptr)) error {
	_, err := w.Try(func(fd uintptr) bool { f(fd); return true })
	return err
}

// Read calls the function try whenever the socket may be readable, until that function returns
// true.
func (w *Watched) Read(try func(fd uintptr) bool) error { return w.poll(&w.in, try) }

// Write calls the function try whenever the socket may be writable, until that function returns
// true.
func (w *Watched) Write(try func(fd uintptr) bool) error { return w.poll(&w.out, try) }

func (w *Watched) poll(d *direction, try func(fd uintptr) bool) error {
	d.using.Lock()
	defer d.using.Unlock()
	for waited := false; ; {
		if err := w.endErr(d); err != nil {
			return err
		}
		done, err := w.Try(try)
		if err != nil {
			return err
		}
		if done {
			if waited {
				w.loop.setEvents(w, readEvents)
			}
			return nil
		}
		if d == &w.out && !waited {
			waited = true
			w.awaitWritable()
		}
		<-d.ready
	}
}

// awaitWritable prepares for a write that has to wait: it hands the event loop to another
// goroutine, and subscribes to EPOLLOUT. EPOLLOUT is normally disabled, because it would wake the
// loop whenever the peer (for example mysqld) reads from the socket.
func (w *Watched) awaitWritable() {
	w.HandOff()
	if m := w.paired.Load(); m != nil {
		m.HandOff()
	}
	w.loop.setEvents(w, readEvents|unix.EPOLLOUT)
}

// setEvents sets the events that epoll reports for w. If the socket is already ready for one of
// these events, epoll reports that event too.
func (l *Loop) setEvents(w *Watched, events uint32) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.conns[w.fd] == w {
		// EpollCtl cannot fail, because fd is registered and the arguments are valid.
		_ = unix.EpollCtl(l.ep, unix.EPOLL_CTL_MOD, int(w.fd), &unix.EpollEvent{Events: events, Fd: w.fd})
	}
}

// LocalAddr implements net.Conn.
func (w *Watched) LocalAddr() net.Addr { return w.local }

// RemoteAddr implements net.Conn.
func (w *Watched) RemoteAddr() net.Addr { return w.remote }

// SyscallConn returns the connection itself.
func (w *Watched) SyscallConn() (syscall.RawConn, error) { return w, nil }

// CloseWrite shuts down the write side.
func (w *Watched) CloseWrite() error {
	var err error
	if cerr := w.Control(func(fd uintptr) { err = unix.Shutdown(int(fd), unix.SHUT_WR) }); cerr != nil {
		return cerr
	}
	return os.NewSyscallError("shutdown", err)
}

// Close closes the socket and unblocks all pending calls.
func (w *Watched) Close() error {
	if w.closed.Swap(true) {
		return net.ErrClosed
	}
	w.paired.Store(nil)
	w.loop.remove(w)
	w.in.set(time.Time{}, func() {})
	w.out.set(time.Time{}, func() {})
	w.unref()
	w.wake()
	w.out.ready.Send()
	return nil
}

func (l *Loop) remove(w *Watched) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.conns[w.fd] == w {
		l.conns[w.fd] = nil
		_ = unix.EpollCtl(l.ep, unix.EPOLL_CTL_DEL, int(w.fd), nil)
	}
}

// wake wakes a blocked Read or ServeReads.
func (w *Watched) wake() {
	w.in.ready.Send()
	w.wakeLend.Send()
}

// SetDeadline sets the read and write deadlines.
func (w *Watched) SetDeadline(t time.Time) error {
	if err := w.SetReadDeadline(t); err != nil {
		return err
	}
	return w.SetWriteDeadline(t)
}

// SetReadDeadline implements net.Conn. The deadline also applies to ServeReads.
func (w *Watched) SetReadDeadline(t time.Time) error {
	w.in.set(t, w.wake)
	return w.state()
}

// SetWriteDeadline implements net.Conn.
func (w *Watched) SetWriteDeadline(t time.Time) error {
	w.out.set(t, w.out.ready.Send)
	return w.state()
}

func (w *Watched) state() error {
	if w.closed.Load() {
		return net.ErrClosed
	}
	return nil
}

// set sets a deadline, and calls onExpiry when it passes.
func (d *direction) set(t time.Time, onExpiry func()) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.sets++
	if d.timer != nil {
		d.timer.Stop()
		d.timer = nil
	}
	left := time.Until(t)
	over := !t.IsZero() && left <= 0
	d.expired.Store(over)
	set := d.sets
	switch {
	case over:
		onExpiry()
	case !t.IsZero():
		d.timer = time.AfterFunc(left, func() {
			d.mu.Lock()
			defer d.mu.Unlock()
			if d.sets == set {
				d.expired.Store(true)
				onExpiry()
			}
		})
	}
}
