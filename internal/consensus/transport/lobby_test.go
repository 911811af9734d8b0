package transport

import (
	"net"
	"testing"
)

// Whoever holds connections open and says nothing loses those, not the room of members.
func TestIdleConnectionsKeepNobodyOut(t *testing.T) {
	var l lobby
	closed := map[string]int{}
	enter := func(ip string) *guest {
		return l.enter(&net.TCPAddr{IP: net.ParseIP(ip), Port: 5}, func() { closed[ip]++ })
	}
	for range 3 * maxPending {
		enter("203.0.113.9")
	}
	member, other := enter("192.0.2.1"), enter("192.0.2.2")
	for range 3 * maxPending {
		enter("203.0.113.9")
	}
	if l.leave(member) || l.leave(other) {
		t.Error("a member is sent away for a crowd")
	}
	if n := len(l.guests); n != maxPending-2 || closed["203.0.113.9"] != 6*maxPending-n || len(closed) != 1 {
		t.Errorf("%d are left, closed are %v", n, closed)
	}
	first := l.guests[0]
	for l.guests[0] == first {
		enter("203.0.113.9")
	}
	if !l.leave(first) {
		t.Error("the oldest one is not told that it was sent away")
	}
}
