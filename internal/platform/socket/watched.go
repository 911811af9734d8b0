package socket

import (
	"net"
	"os"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"github.com/phxsql/phxsql/internal/platform/notify"
)

// Watched is a socket that is registered with an event loop. Callers use it through a Conn, whose
// SyscallConn method returns the Watched.
type Watched struct {
	fd            int32
	refs          atomic.Int32 // number of references to fd, one for the owner and one per call in progress; fd is closed when it reaches 0
	local, remote net.Addr
	closed        atomic.Bool
	paired        atomic.Pointer[Watched]
	in, out       direction

	key          atomic.Uint32 // selects the loop; see Loops.home
	registration sync.Mutex    // held while loop or events changes
	events       uint32
	loop         atomic.Pointer[loop]

	mu     sync.Mutex
	onRead func(all bool) bool    // the read callback of ServeReads; nil if there is none
	onEnd  func(error)            // its other callback
	busy   bool                   // onRead is running
	again  bool                   // an event arrived while onRead was running
	worker atomic.Pointer[runner] // the worker that is running onRead; nil if onRead runs on another goroutine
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

func newWatched(fd int, local, remote net.Addr) *Watched {
	w := &Watched{fd: int32(fd), local: local, remote: remote, events: readEvents}
	w.in.ready, w.out.ready = notify.NewWakeup(), notify.NewWakeup()
	w.refs.Store(1)
	return w
}

// Pair declares that data read from either connection is written to the other, as in a proxy. The
// read callback of one connection writes to the other, and that write can block. Because of Pair,
// such a write first hands the event loop to another goroutine, so that the loop does not stall.
// Both connections are also served by the same loop.
func Pair(a, b net.Conn) {
	x, y := watched(a), watched(b)
	if x != nil && y != nil {
		x.paired.Store(y)
		y.paired.Store(x)
		y.key.Store(x.key.Load())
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
	if worker := w.worker.Swap(nil); worker != nil {
		worker.leave()
	}
}

// ServeReads lets the event loop read the connection, so that no goroutine waits for it. It calls onRead
// once, and the loop calls it whenever more data may have arrived. That ends when onRead returns false, when
// the read deadline passes, or when the connection is closed. onEnd is then called in a new goroutine, in the
// last two cases with an error.
//
// onRead must drain the socket, because events are edge-triggered. If its argument "all" is true,
// an EOF may follow the data, so onRead must read until a read would block. If the argument is
// false, onRead may stop after a read that does not fill its buffer.
func (w *Watched) ServeReads(onRead func(all bool) bool, onEnd func(error)) {
	w.mu.Lock()
	w.onRead, w.onEnd = onRead, onEnd
	w.busy = true
	w.again = false
	w.mu.Unlock()
	w.serve(true, nil)
}

// serve calls onRead. Calls are never concurrent.
func (w *Watched) serve(all bool, worker *runner) {
	for {
		w.worker.Store(worker)
		keepGoing := w.onRead(all)
		worker = w.worker.Swap(nil)
		w.mu.Lock()
		if keepGoing && w.again {
			w.again, all = false, true
			w.mu.Unlock()
			continue
		}
		w.busy = false
		if err := w.endErr(&w.in); !keepGoing || err != nil {
			w.endReads(err)
		}
		w.mu.Unlock()
		return
	}
}

// endReads ends what ServeReads has begun. The caller holds mu, and onRead is not running.
func (w *Watched) endReads(err error) {
	go w.onEnd(err)
	w.onRead, w.onEnd = nil, nil
}

// handleEvent handles an event from the loop's worker.
func (w *Watched) handleEvent(events uint32, worker *runner) {
	if events&(writableEvent|hangupEvents) != 0 {
		w.out.ready.Send()
	}
	if events&(readableEvent|hangupEvents) == 0 {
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
				w.setEvents(readEvents)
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
	w.setEvents(readEvents | writableEvent)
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
	w.unregister()
	w.in.set(time.Time{}, func() {})
	w.out.set(time.Time{}, func() {})
	w.unref()
	w.wake()
	w.out.ready.Send()
	return nil
}

// wake ends a blocked Read, or the reads of ServeReads, after a deadline or Close.
func (w *Watched) wake() {
	w.in.ready.Send()
	w.mu.Lock()
	defer w.mu.Unlock()
	if err := w.endErr(&w.in); err != nil && w.onRead != nil && !w.busy {
		w.endReads(err)
	}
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
