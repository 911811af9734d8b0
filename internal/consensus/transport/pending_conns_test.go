package transport

import (
	"net"
	"testing"
)

// TestIdleConnectionsDoNotLockOutMembers opens many idle connections from one host. That host's
// connections must be evicted, and the members' connections must be kept.
func TestIdleConnectionsDoNotLockOutMembers(t *testing.T) {
	var l pendingConns
	closed := map[string]int{}
	enter := func(ip string) *pendingConn {
		return l.add(&net.TCPAddr{IP: net.ParseIP(ip), Port: 5}, func() { closed[ip]++ })
	}
	for range 3 * maxPending {
		enter("203.0.113.9")
	}
	member, other := enter("192.0.2.1"), enter("192.0.2.2")
	for range 3 * maxPending {
		enter("203.0.113.9")
	}
	if l.remove(member) || l.remove(other) {
		t.Error("a member was evicted by connections from another host")
	}
	if n := len(l.conns); n != maxPending-2 || closed["203.0.113.9"] != 6*maxPending-n || len(closed) != 1 {
		t.Errorf("%d are left, closed are %v", n, closed)
	}
	first := l.conns[0]
	for l.conns[0] == first {
		enter("203.0.113.9")
	}
	if !l.remove(first) {
		t.Error("the oldest connection is not reported as evicted")
	}
}
