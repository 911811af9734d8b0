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
)

// Watched is a connection that a Loop watches, below the Conn that its owner uses. SyscallConn returns it.
type Watched struct {
	loop          *Loop
	fd            int32
	uses          atomic.Int32 // of fd: of the owner, and of each call at the moment. The last one closes it
	local, remote net.Addr
	closed        atomic.Bool
	mate          atomic.Pointer[Watched]
	in, out       direction

	mu    sync.Mutex
	take  func(all bool) bool // set while the connection is lent
	busy  bool                // somebody calls take
	again bool                // something has come meanwhile
	back  chan struct{}       // tells the lender to look
	turn  atomic.Uint64       // the leader's that calls take; 0 for others
}

// direction is one of reading and writing.
type direction struct {
	using   sync.Mutex    // held while somebody reads or writes
	told    chan struct{} // says that it may go on
	expired atomic.Bool   // its deadline is over

	mu    sync.Mutex
	timer *time.Timer
	sets  uint64 // counts deadlines
}

const (
	arrives = unix.EPOLLIN | unix.EPOLLRDHUP | unix.EPOLLET
	hangsUp = unix.EPOLLRDHUP | unix.EPOLLHUP | unix.EPOLLERR
)

// watch takes s out of Go's poller. After an error s is as it was.
func (l *Loop) watch(s Stream) (*Conn, error) {
	raw, err := s.SyscallConn()
	if err != nil {
		return nil, err
	}
	fd := 0
	if cerr := raw.Control(func(of uintptr) { fd, err = unix.FcntlInt(of, unix.F_DUPFD_CLOEXEC, 0) }); cerr != nil || err != nil {
		return nil, errors.Join(cerr, err)
	}
	w := &Watched{loop: l, fd: int32(fd), local: s.LocalAddr(), remote: s.RemoteAddr(), back: make(chan struct{}, 1)}
	w.in.told, w.out.told = make(chan struct{}, 1), make(chan struct{}, 1)
	w.uses.Store(1)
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
	if err := unix.EpollCtl(l.ep, unix.EPOLL_CTL_ADD, int(w.fd), &unix.EpollEvent{Events: arrives, Fd: w.fd}); err != nil {
		return err
	}
	l.conns[w.fd] = w
	return nil
}

// Mates says that what comes on one of two connections is written to the other one: whoever waits to write has
// another goroutine lead the loop.
func Mates(a, b net.Conn) {
	x, y := watched(a), watched(b)
	if x != nil && y != nil {
		x.mate.Store(y)
		y.mate.Store(x)
	}
}

// Leave is called by who has taken something of c, directly or for the loop, and may wait now.
func Leave(c net.Conn) {
	if w := watched(c); w != nil {
		w.Leave()
	}
}

func watched(c net.Conn) *Watched {
	w, _ := Raw(c).(*Watched)
	return w
}

// Leave has another goroutine lead the loop, if its leader calls take of this connection now.
func (w *Watched) Leave() {
	if turn := w.turn.Swap(0); turn != 0 {
		w.loop.leave(turn)
	}
}

// Lend has the loop call take whenever something may have come, until it answers false, the deadline for
// reading is over, or the connection is closed: the last two are errors. Take reads until nothing is left. If
// all is false, a read that did not fill its buffer has left nothing, not even the end of the stream.
func (w *Watched) Lend(take func(all bool) bool) error {
	w.mu.Lock()
	w.take, w.busy, w.again = take, true, false
	w.mu.Unlock()
	w.serve(true, 0)
	for {
		w.mu.Lock()
		err := w.over(&w.in)
		if err != nil && !w.busy {
			w.take = nil
		}
		done := w.take == nil
		w.mu.Unlock()
		if done {
			return err
		}
		<-w.back
	}
}

// serve calls take, which nobody else does meanwhile.
func (w *Watched) serve(all bool, turn uint64) {
	for {
		w.turn.Store(turn)
		goesOn := w.take(all)
		if w.turn.Swap(0) == 0 {
			turn = 0
		}
		w.mu.Lock()
		if goesOn && w.again {
			w.again, all = false, true
			w.mu.Unlock()
			continue
		}
		if w.busy = false; !goesOn {
			w.take = nil
		}
		tell := !goesOn || w.over(&w.in) != nil
		w.mu.Unlock()
		if tell {
			notify(w.back)
		}
		return
	}
}

// happens takes an event from the loop's leader.
func (w *Watched) happens(events uint32, turn uint64) {
	if events&(unix.EPOLLOUT|hangsUp) != 0 {
		notify(w.out.told)
	}
	if events&(unix.EPOLLIN|hangsUp) == 0 {
		return
	}
	w.mu.Lock()
	lent := w.take != nil && !w.busy
	switch {
	case lent:
		w.busy = true
	case w.busy:
		w.again = true
	}
	w.mu.Unlock()
	if lent {
		w.serve(events&hangsUp != 0, turn)
		return
	}
	notify(w.in.told)
}

func notify(c chan struct{}) {
	select {
	case c <- struct{}{}:
	default: // it is told already
	}
}

func (w *Watched) over(d *direction) error {
	switch {
	case w.closed.Load():
		return net.ErrClosed
	case d.expired.Load():
		return os.ErrDeadlineExceeded
	}
	return nil
}

// Try calls try once.
func (w *Watched) Try(try func(fd uintptr) bool) (done bool, err error) {
	if !w.use() {
		return false, net.ErrClosed
	}
	done = try(uintptr(w.fd))
	w.unuse()
	return done, nil
}

func (w *Watched) use() bool {
	for {
		n := w.uses.Load()
		if n == 0 || w.closed.Load() {
			return false
		}
		if w.uses.CompareAndSwap(n, n+1) {
			return true
		}
	}
}

func (w *Watched) unuse() {
	if w.uses.Add(-1) == 0 {
		_ = unix.Close(int(w.fd))
	}
}

// Control, Read and Write are those of a syscall.RawConn.
func (w *Watched) Control(f func(fd uintptr)) error {
	_, err := w.Try(func(fd uintptr) bool { f(fd); return true })
	return err
}

// Read calls try until it answers true, whenever something may have come.
func (w *Watched) Read(try func(fd uintptr) bool) error { return w.poll(&w.in, try) }

// Write calls try until it answers true, whenever there may be room.
func (w *Watched) Write(try func(fd uintptr) bool) error { return w.poll(&w.out, try) }

func (w *Watched) poll(d *direction, try func(fd uintptr) bool) error {
	d.using.Lock()
	defer d.using.Unlock()
	for waited := false; ; {
		if err := w.over(d); err != nil {
			return err
		}
		done, err := w.Try(try)
		if err != nil {
			return err
		}
		if done {
			if waited {
				w.loop.change(w, arrives)
			}
			return nil
		}
		if d == &w.out && !waited {
			waited = true
			w.waitsForRoom()
		}
		<-d.told
	}
}

// waitsForRoom has the loop tell when the peer has read something. Otherwise it is not told: a server that reads
// each command would wake it.
func (w *Watched) waitsForRoom() {
	w.Leave()
	if m := w.mate.Load(); m != nil {
		m.Leave()
	}
	w.loop.change(w, arrives|unix.EPOLLOUT)
}

// change sets what the loop is told about. It is told what is true already, too.
func (l *Loop) change(w *Watched, events uint32) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.conns[w.fd] == w {
		_ = unix.EpollCtl(l.ep, unix.EPOLL_CTL_MOD, int(w.fd), &unix.EpollEvent{Events: events, Fd: w.fd}) // it is there, and the arguments are valid
	}
}

// LocalAddr is that of a net.Conn, and so are the others.
func (w *Watched) LocalAddr() net.Addr { return w.local }

// RemoteAddr is the peer's.
func (w *Watched) RemoteAddr() net.Addr { return w.remote }

// SyscallConn returns the connection itself.
func (w *Watched) SyscallConn() (syscall.RawConn, error) { return w, nil }

// CloseWrite ends the stream to the peer.
func (w *Watched) CloseWrite() error {
	var err error
	if cerr := w.Control(func(fd uintptr) { err = unix.Shutdown(int(fd), unix.SHUT_WR) }); cerr != nil {
		return cerr
	}
	return os.NewSyscallError("shutdown", err)
}

// Close ends everything that waits.
func (w *Watched) Close() error {
	if w.closed.Swap(true) {
		return net.ErrClosed
	}
	w.mate.Store(nil)
	w.loop.remove(w)
	w.in.set(time.Time{}, func() {})
	w.out.set(time.Time{}, func() {})
	w.unuse()
	w.wake()
	notify(w.out.told)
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

// wake has whoever reads look again.
func (w *Watched) wake() {
	notify(w.in.told)
	notify(w.back)
}

// SetDeadline is for both directions.
func (w *Watched) SetDeadline(t time.Time) error {
	if err := w.SetReadDeadline(t); err != nil {
		return err
	}
	return w.SetWriteDeadline(t)
}

// SetReadDeadline also ends a Lend.
func (w *Watched) SetReadDeadline(t time.Time) error {
	w.in.set(t, w.wake)
	return w.state()
}

// SetWriteDeadline is that of a net.Conn.
func (w *Watched) SetWriteDeadline(t time.Time) error {
	w.out.set(t, func() { notify(w.out.told) })
	return w.state()
}

func (w *Watched) state() error {
	if w.closed.Load() {
		return net.ErrClosed
	}
	return nil
}

// set sets a deadline, and has tell called when it is over.
func (d *direction) set(t time.Time, tell func()) {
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
	switch set := d.sets; {
	case over:
		tell()
	case !t.IsZero():
		d.timer = time.AfterFunc(left, func() {
			d.mu.Lock()
			defer d.mu.Unlock()
			if d.sets == set {
				d.expired.Store(true)
				tell()
			}
		})
	}
}
