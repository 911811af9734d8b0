//go:build linux

package socket

import (
	"net"

	"golang.org/x/sys/unix"
)

// add registers w with the loop. If the socket is already ready, epoll reports that event.
func (l *loop) add(w *Watched) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.ep < 0 {
		return net.ErrClosed
	}
	if more := int(w.fd) + 1 - len(l.conns); more > 0 {
		l.conns = append(l.conns, make([]*Watched, more)...)
	}
	if err := unix.EpollCtl(l.ep, unix.EPOLL_CTL_ADD, int(w.fd), &unix.EpollEvent{Events: w.events, Fd: w.fd}); err != nil {
		return err
	}
	l.conns[w.fd] = w
	return nil
}

func (l *loop) remove(w *Watched) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.conns[w.fd] == w {
		l.conns[w.fd] = nil
		_ = unix.EpollCtl(l.ep, unix.EPOLL_CTL_DEL, int(w.fd), nil)
	}
}

// unregister removes a closed connection from its loop.
func (w *Watched) unregister() {
	w.registration.Lock()
	defer w.registration.Unlock()
	w.loop.Load().remove(w)
}

// moveTo lets another loop serve w, and reports whether that loop does so now.
func (w *Watched) moveTo(to *loop) bool {
	w.registration.Lock()
	defer w.registration.Unlock()
	from := w.loop.Load()
	if from == to {
		return true
	}
	if w.closed.Load() || to.add(w) != nil {
		return false
	}
	w.loop.Store(to)
	from.remove(w)
	return true
}

// setEvents sets the events that epoll reports for w. If the socket is already ready for one of
// these events, epoll reports that event too.
func (w *Watched) setEvents(events uint32) {
	w.registration.Lock()
	defer w.registration.Unlock()
	w.events = events
	l := w.loop.Load()
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.conns[w.fd] == w {
		// EpollCtl cannot fail, because fd is registered and the arguments are valid.
		_ = unix.EpollCtl(l.ep, unix.EPOLL_CTL_MOD, int(w.fd), &unix.EpollEvent{Events: events, Fd: w.fd})
	}
}
