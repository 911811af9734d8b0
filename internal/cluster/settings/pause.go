package settings

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"slices"
	"sync/atomic"
	"time"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/cluster/capacity"
	"github.com/phxsql/phxsql/internal/cluster/peers"
	"github.com/phxsql/phxsql/internal/platform/problem"
	"github.com/phxsql/phxsql/internal/platform/retry"
	"github.com/phxsql/phxsql/internal/platform/telemetry"
	"github.com/phxsql/phxsql/internal/replication/entry"
	"github.com/phxsql/phxsql/internal/replication/journal"
	"github.com/phxsql/phxsql/paxos"
)

// A pause disables failover for a limited time: no member other than the master stands for
// election. The pause is stored in the log and expires automatically.
//
// Ending a pause early requires a log entry, and therefore a leader. If the master has failed, the
// pause itself prevents the election of a new leader. The member that receives the operator's
// request therefore first tells every reachable member, by RPC, to disregard the pause.

// pauseKey is the key of the setting that stores a failover pause.
const pauseKey journal.Key[pause] = "switchover.pause"

// maxPause is the longest allowed failover pause. If the master fails during a pause, the cluster
// accepts no writes until the pause ends.
const maxPause = 4 * time.Hour

var (
	callPause     = peers.Declare[api.PauseRequest, api.PauseResult]("pause") // sent to the leader
	callAwaitRead = peers.Declare[paxos.Instance, bool]("heard")              // waits until a member has read the log through the given paxos.Instance
	callResume    = peers.Declare[paxos.Instance, bool]("resume")             // tells a member to disregard the pause stored at the given paxos.Instance
)

// pause describes a failover pause, as it is stored in the log.
type pause struct {
	Master paxos.NodeID `json:"master"`
	Until  time.Time    `json:"until"`
}

// pauseOf returns the pause in the settings and its log position. ok is false if no pause is in
// effect.
func pauseOf(s *journal.Settings, now time.Time) (p pause, at paxos.Instance, ok bool) {
	if p, ok = pauseKey.Lookup(s); !ok {
		return pause{}, 0, false
	}
	return p, pauseKey.ChangedAt(s), now.Before(p.Until) && p.Until.Sub(now) <= maxPause
}

// PauseJournal provides the replicated settings; see journal.Journal.
type PauseJournal interface {
	Settings() (*journal.Settings, <-chan struct{})
	WaitThrough(context.Context, paxos.Instance) error
}

// Pauses begins and ends pauses of failover. It is safe for concurrent use.
type Pauses struct {
	Self    paxos.NodeID
	Group   peers.Group
	Peers   *peers.Peers
	Journal PauseJournal
	Change  journal.ChangeFunc
	// Admit keeps a pause from beginning during a switchover; see planned.Coordinator.Admit.
	Admit  func(context.Context, capacity.Change, func() error) error
	Logger *slog.Logger

	resumedAt atomic.Uint64 // the log position of the last pause that an operator has ended
}

// Register installs the handlers of the peer calls.
func (ps *Pauses) Register() {
	callPause.Handle(ps.Peers, ps.onPause)
	callAwaitRead.Handle(ps.Peers, ps.onAwaitRead)
	callResume.Handle(ps.Peers, ps.onResume)
}

// FailoverBlocked reports whether this node must not take over, because failover is paused and
// another member is the master.
func (ps *Pauses) FailoverBlocked() bool {
	_, held := ps.heldBy()
	return held
}

// Paused reports whether failover is paused. Unlike FailoverBlocked, it also returns true on the
// master.
func (ps *Pauses) Paused() bool {
	_, ok := ps.activePause()
	return ok
}

// activePause returns the pause in effect, unless this node has been told to disregard it.
func (ps *Pauses) activePause() (pause, bool) {
	s, _ := ps.Journal.Settings()
	p, at, ok := pauseOf(s, ps.clusterTime())
	return p, ok && uint64(at) > ps.resumedAt.Load()
}

// clusterTime returns the time by which a pause ends, so that one wrong clock does not end it.
func (ps *Pauses) clusterTime() time.Time {
	now, _ := ps.Peers.Now()
	return now
}

func (ps *Pauses) heldBy() (pause, bool) {
	p, ok := ps.activePause()
	if !ok || p.Master == ps.Self {
		return p, false
	}
	_, member := ps.Group.Leader().Members.Find(p.Master)
	return p, member
}

// Pause pauses failover, or ends a pause. It can be called on any member.
func (ps *Pauses) Pause(ctx context.Context, req api.PauseRequest) (api.PauseResult, error) {
	if req.For == 0 {
		s, _ := ps.Journal.Settings()
		if _, at, ok := pauseOf(s, ps.clusterTime()); ok {
			_, _ = ps.onResume(ctx, ps.Self, at)
			callResume.AskOthers(ctx, ps.Peers, at) // unreachable members learn from the log that the pause has ended
		}
	}
	var res api.PauseResult
	for until := time.Now().Add(changeTimeout); ; {
		err := callPause.CallLeader(ctx, ps.Peers, req, &res)
		// A request that ends a pause is retried while the leader is unavailable, because the
		// members may first have to elect a leader.
		var named *api.Error
		if req.For != 0 || !errors.As(err, &named) || named.Status != http.StatusServiceUnavailable || !time.Now().Before(until) {
			return res, err
		}
		if retry.Sleep(ctx, time.Second) != nil {
			return res, err
		}
	}
}

func (ps *Pauses) onResume(_ context.Context, from paxos.NodeID, at paxos.Instance) (bool, error) {
	if uint64(at) > ps.resumedAt.Load() {
		ps.resumedAt.Store(uint64(at))
		ps.Logger.Info("pause ended: this node may take over again", telemetry.KeyMember, uint64(from))
	}
	return true, nil
}

func (ps *Pauses) onAwaitRead(ctx context.Context, _ paxos.NodeID, at paxos.Instance) (bool, error) {
	return true, ps.Journal.WaitThrough(ctx, at)
}

// onPause stores the failover pause in the log. It runs on the leader, which is the master or is
// about to become the master.
func (ps *Pauses) onPause(ctx context.Context, _ paxos.NodeID, req api.PauseRequest) (api.PauseResult, error) {
	length := time.Duration(req.For)
	if length < 0 || length > maxPause {
		return api.PauseResult{}, api.BadRequest("bad_pause", fmt.Sprintf("a pause of %v", length),
			fmt.Sprintf("use at most %v; it can be repeated", maxPause))
	}
	var res api.PauseResult
	err := ps.Admit(ctx, capacity.Change{}, func() (err error) {
		res, err = ps.store(ctx, req)
		return err
	})
	return res, err
}

func (ps *Pauses) store(ctx context.Context, req api.PauseRequest) (res api.PauseResult, err error) {
	length := time.Duration(req.For)
	var wasPaused bool
	s, err := ps.Change(ctx, func(now *journal.Settings) (entry.Change, error) {
		_, _, wasPaused = pauseOf(now, ps.clusterTime())
		if length == 0 {
			c := entry.Change{By: req.By}
			pauseKey.Unset(&c, now)
			return c, nil
		}
		res = api.PauseResult{Master: ps.Self, Until: ps.clusterTime().Add(length).UTC().Truncate(time.Second)}
		return pauseKey.Change(req.By, pause{res.Master, res.Until})
	})
	if err != nil {
		return res, err
	}
	paused := length != 0
	if paused {
		// Wait until the other members have read the pause from the log. They learn of a committed
		// log entry with a delay, and would still take over if the master failed during that delay.
		callAwaitRead.AskOthers(ctx, ps.Peers, pauseKey.ChangedAt(s))
	}
	if paused != wasPaused {
		ps.awaitElectable(ctx, !paused)
	}
	return res, nil
}

// awaitElectable waits briefly until each running follower that votes has announced the given ability to
// lead. The leader checks the operator's next command, such as a switchover, against these announcements.
func (ps *Pauses) awaitElectable(ctx context.Context, want bool) {
	outdated := func(m paxos.Member) bool {
		an, alive := ps.Peers.Alive(m.ID)
		return alive && m.ID != ps.Self && m.Role == paxos.Voter && an.Electable != want
	}
	_, _ = retry.Within(ctx, peers.AnnouncedWithin, effectPoll, func() (bool, error) { // a member may be unable to lead for another reason
		return !slices.ContainsFunc(ps.Group.Leader().Members.List, outdated), nil
	})
}

// Problems returns a problem if a failover pause prevents this node from taking over.
func (ps *Pauses) Problems() []api.Problem {
	p, held := ps.heldBy()
	if !held {
		return nil
	}
	return []api.Problem{{
		Name: problem.Paused, Reason: fmt.Sprintf("member %d remains the master until %s: this node does not take over under any circumstances",
			p.Master, p.Until.Format(time.RFC3339)),
	}}
}
