package transport

import (
	"net"
	"sync"
)

// maxPending bounds the accepted connections that have not introduced themselves yet.
const maxPending = 64

// lobby holds the connections that have not introduced themselves yet. A newcomer always has
// room: in a full lobby the oldest connection goes of those from the address that has the most.
// So whoever holds many cannot keep a member out, which needs a moment only.
type lobby struct {
	mu     sync.Mutex
	guests []*guest // the oldest first
}

// guest is one connection in the lobby.
type guest struct {
	host  string
	close func()
	sent  bool // away, to make room
}

// enter takes a connection in. close ends it.
func (l *lobby) enter(remote net.Addr, end func()) *guest {
	g := &guest{host: hostOf(remote), close: end}
	l.mu.Lock()
	var gone *guest
	if len(l.guests) >= maxPending {
		gone = l.crowd()
		gone.sent = true
		l.drop(gone)
	}
	l.guests = append(l.guests, g)
	l.mu.Unlock()
	if gone != nil {
		gone.close()
	}
	return g
}

// crowd returns the oldest connection from the address that has the most; l.mu is held.
func (l *lobby) crowd() *guest {
	count, most := map[string]int{}, 0
	for _, g := range l.guests {
		count[g.host]++
		most = max(most, count[g.host])
	}
	for _, g := range l.guests {
		if count[g.host] == most {
			return g
		}
	}
	return nil // not in a full lobby
}

func (l *lobby) drop(g *guest) {
	for i, o := range l.guests {
		if o == g {
			l.guests = append(l.guests[:i], l.guests[i+1:]...)
			return
		}
	}
}

// leave says that a connection has introduced itself or has ended. It reports whether it was
// sent away before.
func (l *lobby) leave(g *guest) (sent bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.drop(g)
	return g.sent
}

// hostOf is the address of a machine without a port.
func hostOf(remote net.Addr) string {
	if remote == nil {
		return ""
	}
	if h, _, err := net.SplitHostPort(remote.String()); err == nil {
		return h
	}
	return remote.String()
}
