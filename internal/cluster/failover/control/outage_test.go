package control

import (
	"log/slog"
	"testing"
	"time"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/admin/events"
	"github.com/phxsql/phxsql/internal/cluster/failover/decide"
	"github.com/phxsql/phxsql/internal/cluster/peers"
	"github.com/phxsql/phxsql/internal/mysql/gtid"
)

func TestOutageStartsWhenLastMasterStopsAcceptingWrites(t *testing.T) {
	at := time.Unix(100, 0)
	var o outage
	o.served(1, 4, at.Add(-tickSteady))
	o.interrupted(time.Second, at)
	o.interrupted(time.Second, at)
	own := Service{1, 4, at.Add(-time.Second)}
	o.hear(nil, at)
	o.hear(&peers.Outage{Master: 2, Epoch: 3, Duration: time.Hour}, at)
	if o.latest != own {
		t.Errorf("last service is %+v, want %+v", o.latest, own)
	}
	o.hear(&peers.Outage{Master: 2, Epoch: 5, Duration: time.Second}, at.Add(time.Minute))
	s := Snapshot{outage: o}
	if want := (Service{2, 5, at.Add(59 * time.Second)}); s.LastService() != want {
		t.Errorf("after a partition the last service is %+v, want %+v", s.LastService(), want)
	}
	if got := s.AnnouncedOutage(at); *got != (peers.Outage{Master: 1, Epoch: 4, Duration: time.Second}) {
		t.Errorf("announced %+v, want only the node's own observation", got)
	}
}

// An outage is recorded even if the same master resumes serving clients, without an election.
func TestEveryOutageIsRecorded(t *testing.T) {
	var last events.Event
	r := reports{time: timeline{log: slog.New(slog.DiscardHandler)},
		to: Reporter{Record: func(e events.Event) { last = e }, Commit: func(func(gtid.GTID)) {}}}
	at := time.Unix(100, 0)
	for epoch, want := range map[uint64]events.Kind{4: events.MasterResumed, 5: events.MasterStarted} {
		v := decide.View{Gate: decide.GateOpen, Epoch: decide.Epoch{Own: 4}}
		r.gateClosed(&v, "closed", 0)
		r.opened(epoch, Service{1, 4, at}, at.Add(6*time.Second))
		if last.Kind != want || last.Took != 6*time.Second {
			t.Errorf("epoch %d: recorded %+v, want %s after 6s", epoch, last, want)
		}
	}
}

func TestOutageOfQuicklyRestartedMasterIsMeasured(t *testing.T) {
	const lease = 3 * time.Second
	opt := &Options{Self: 2, Peers: peers.NewTable(), Consensus: &fakeEnv{}, Reporter: Reporter{Lease: func() time.Duration { return lease }}}
	var o outage
	var lead leadership
	lead.view.Leader, lead.epoch.Newest = 1, 4
	killed := time.Unix(100, 0)
	opt.Peers.Put(1, peers.Announcement{Boot: "first", Member: api.MemberStatus{Master: true, Epoch: 4}}, killed)
	for since := time.Duration(0); since <= lease; since += 100 * time.Millisecond {
		switch since {
		case 2 * time.Second:
			opt.Peers.Put(1, peers.Announcement{Boot: "second"}, killed.Add(since))
		case lease:
			lead.view.Leader = 0
		}
		o.refresh(opt, &lead, decide.GateClosed, decide.ImportNone, killed.Add(since))
	}
	if want := (Service{1, 4, killed}); o.latest != want || !o.active {
		t.Errorf("the last service is %+v, want %+v", o.latest, want)
	}
}
