package noderestart

import (
	"testing"
	"time"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/cluster/peers"
)

// A member counts as restarted when a new process announces itself with the member's ID.
func TestRestartIsConfirmedWhenNewProcessReportsStatus(t *testing.T) {
	r := &Restarter{o: Options{Peers: &peers.Peers{Table: peers.NewTable()}}}
	if r.isBack(2, "old") {
		t.Error("back without any announcement")
	}
	r.o.Peers.Put(2, peers.Announcement{Boot: "old", Member: api.MemberStatus{ID: 2}}, time.Now())
	if r.isBack(2, "old") {
		t.Error("back while the old process is running")
	}
	r.o.Peers.Put(2, peers.Announcement{Boot: "new", Member: api.MemberStatus{ID: 2}}, time.Now())
	if !r.isBack(2, "old") {
		t.Error("not back after a new process has announced itself")
	}
	r.o.Peers.Put(3, peers.Announcement{Boot: "new", Member: api.MemberStatus{ID: 3}}, time.Now().Add(-time.Minute))
	if !r.isBack(3, "old") {
		t.Error("still awaited after the new process has failed")
	}
}

func TestRestartRequestIsIdempotent(t *testing.T) {
	r := Restarter{requested: make(chan struct{})}
	for requests := range 3 {
		asked := false
		select {
		case <-r.Asked():
			asked = true
		default:
		}
		if asked != (requests > 0) {
			t.Errorf("after %d requests, the restart is requested: %t", requests, asked)
		}
		r.ask()
	}
}
