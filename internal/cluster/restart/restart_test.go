package restart

import (
	"testing"
	"time"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/cluster/peers"
)

// A member that was let go is back when another process speaks under its id.
func TestIsBack(t *testing.T) {
	r := &Restarter{o: Options{Peers: &peers.Peers{Table: peers.NewTable()}}}
	if r.isBack(2, "old") {
		t.Error("nothing was heard of it")
	}
	r.o.Peers.Put(2, peers.Announcement{Boot: "old", Member: api.MemberStatus{ID: 2}}, time.Now())
	if r.isBack(2, "old") {
		t.Error("it has not gone yet")
	}
	r.o.Peers.Put(2, peers.Announcement{Boot: "new", Member: api.MemberStatus{ID: 2}}, time.Now())
	if !r.isBack(2, "old") {
		t.Error("it is back")
	}
}

func TestRestartIsAskedOnce(t *testing.T) {
	r := Restarter{going: make(chan struct{})}
	r.ask()
	r.ask()
	<-r.Asked()
}
