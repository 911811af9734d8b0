package upstream

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/cluster/peers"
	"github.com/phxsql/phxsql/internal/mysql/binlog"
	"github.com/phxsql/phxsql/internal/mysql/gtid"
	"github.com/phxsql/phxsql/internal/platform/retry"
	"github.com/phxsql/phxsql/internal/replication/entry"
	"github.com/phxsql/phxsql/internal/replication/journal"
	"github.com/phxsql/phxsql/paxos"
)

// What is asked of the leader; each answers with the paxos.Instance of the change that it made.
const (
	callStart  = "follow_start"  // api.FollowStart
	callFinish = "follow_finish" // api.FollowFinish
	callAbort  = "follow_abort"  // api.FollowAbort
)

const (
	// startLimit is how long the leader may take to read after the log says whom.
	startLimit = 20 * time.Second
	// masterLimit is how long a master may take to serve after the end of the following.
	masterLimit = 2 * time.Minute
	// mostBehind is how many transactions the leader's server may lack when the cluster takes over:
	// it executes them while nobody can write.
	mostBehind = 5000
	// mostLag is the same for what the leader has not read.
	mostLag = 10 * time.Second
)

func (f *Follower) register() {
	peers.Handle(f.o.Peers, callStart, f.onStart)
	peers.Handle(f.o.Peers, callFinish, f.onFinish)
	peers.Handle(f.o.Peers, callAbort, f.onAbort)
	peers.Handle(f.o.Peers, callReach, f.onReach)
}

// StartFollow has the cluster follow a server.
func (f *Follower) StartFollow(ctx context.Context, req api.FollowStart) (api.FollowStatus, error) {
	if err := f.askLeader(ctx, callStart, req); err != nil {
		return api.FollowStatus{}, err
	}
	until := time.Now().Add(startLimit)
	for {
		st, err := f.FollowStatus(ctx)
		if err != nil || st.Connected || st.State == api.FollowNobody || time.Now().After(until) {
			return st, err
		}
		if err := retry.Sleep(ctx, lookEvery/2); err != nil {
			return st, err
		}
	}
}

// newUUID draws one at random: version 4, RFC 9562.
func newUUID() (u gtid.UUID) {
	_, _ = rand.Read(u[:]) // never fails
	u[6], u[8] = u[6]&0x0f|0x40, u[8]&0x3f|0x80
	return u
}

// onStart looks at the server, and puts into the log that it is followed.
func (f *Follower) onStart(ctx context.Context, _ paxos.NodeID, req api.FollowStart) (paxos.Instance, error) {
	sealed, err := f.o.Secret.Seal(Key, []byte(req.Password))
	if err != nil {
		return 0, err
	}
	st := State{Host: req.Host, Port: req.Port, User: req.User, Password: sealed, CA: req.CA, Others: req.Others, GTIDs: req.GTIDs, File: req.File, Position: max(4, req.Position)}
	if i := slices.IndexFunc(st.Addrs(), f.o.Own); i >= 0 {
		return 0, api.Refused("own_member", st.Addrs()[i]+" is a port of this cluster", "name the other server")
	}
	a, err := f.try(ctx, st, &req)
	if err != nil {
		return 0, err
	}
	if st.byPosition() {
		st.UUID, st.Numbers = a.uuid, newUUID().String()
	}
	return f.change(ctx, func(now *journal.Settings) (entry.Change, error) {
		if before, ok := Followed(now); ok {
			return entry.Change{}, api.Refused("follows_already", "the cluster follows "+before.Addr()+" already", "end that first with 'phxsql import abort'")
		}
		if err := f.o.Able(); err != nil {
			return entry.Change{}, err
		}
		text, err := st.encode()
		return entry.Change{By: req.By, Set: map[string]string{Key: text}}, err
	})
}

// try makes sure that the server can be read from where it is needed.
func (f *Follower) try(ctx context.Context, st State, req *api.FollowStart) (about, error) {
	who := login{st.Addrs(), st.User, req.Password, req.CA}
	refused := func(err error) error {
		return api.Refused("source_refuses", err.Error(), "the leader must reach the server, with an account that has REPLICATION SLAVE and REPLICATION CLIENT").Because(err)
	}
	src, err := openSource(who)
	if err != nil {
		return about{}, refused(err)
	}
	defer src.close()
	a, err := src.about(ctx)
	if err != nil {
		return a, refused(err)
	}
	if err := a.fits(req); err != nil {
		return a, err
	}
	if req.Back {
		if err := f.within(ctx, st, src); err != nil {
			return a, err
		}
	}
	st.UUID, st.Numbers = a.uuid, newUUID().String()
	r, err := f.dump(ctx, st, who, src)
	if err == nil {
		defer r.conn.Close() //nolint:errcheck // it was only tried
		_ = r.conn.SetDeadline(time.Now().Add(dialLimit))
		for range 2 { // what cannot be read is said in place of the first events
			var h binlog.Header
			var head []byte
			if h, head, err = r.r.header(); err == nil {
				_, err = r.event(h, head, false)
			}
			if err != nil {
				break
			}
		}
	}
	if errors.Is(err, ErrPurged) {
		return a, api.Refused("source_purged", err.Error(), "copy the data anew, and have the server keep its binary logs for longer")
	}
	if err != nil {
		return a, refused(err)
	}
	return a, nil
}

// within refuses to follow a cluster that has taken over without a part of what this one has.
func (f *Follower) within(ctx context.Context, st State, src *source) error {
	has, err := src.end(ctx)
	if err != nil {
		return err
	}
	had, err := gtid.ParseSet(st.GTIDs)
	if err != nil {
		return err
	}
	only := f.o.Journal.Executed()
	only.Subtract(had)
	only.Subtract(has.executed)
	if only.Empty() {
		return nil
	}
	return api.Refused("has_more", "the other cluster has taken over without these transactions of this one: "+only.String(),
		"see what they did with 'phxsql log find', and repeat there what matters; this cluster can follow only with a new copy of the other's data")
}

// FollowStatus tells how far the cluster is, as the leader has announced it.
func (f *Follower) FollowStatus(context.Context) (api.FollowStatus, error) {
	own := f.Status()
	if own == nil {
		return api.FollowStatus{Ended: f.ended()}, nil
	}
	if !own.Connected {
		for _, m := range f.o.Peers.All(peers.AliveFor) {
			if m.Member.Follow != nil && (m.Member.Follow.Connected || m.Member.Follow.Problem != nil) {
				return *m.Member.Follow, nil
			}
		}
	}
	return *own, nil
}

// FinishFollow has the cluster take over.
func (f *Follower) FinishFollow(ctx context.Context, req api.FollowFinish) (api.FollowResult, error) {
	if err := f.askLeader(ctx, callFinish, req); err != nil {
		return api.FollowResult{}, err
	}
	if err := f.awaitEnd(ctx); err != nil {
		return api.FollowResult{}, err
	}
	if err := f.awaitMaster(ctx); err != nil {
		return api.FollowResult{}, err
	}
	res := f.ended()
	if res == nil {
		return api.FollowResult{}, errFollowsNobody
	}
	res.Pause = api.Seconds(time.Since(res.At))
	return *res, nil
}

// ended is how the cluster has taken over last; nil if it never has.
func (f *Follower) ended() *api.FollowResult {
	s, _ := f.o.Journal.Settings()
	var e Ended
	if json.Unmarshal([]byte(s.Values[endedKey].Value), &e) != nil {
		return nil
	}
	return &api.FollowResult{At: e.At, Source: e.Source, File: e.File, Position: e.Position, GTIDs: e.GTIDs, Lost: e.Lost}
}

// awaitEnd waits until the following has ended, or goes on after all.
func (f *Follower) awaitEnd(ctx context.Context) error {
	for {
		st, ok := f.state()
		switch {
		case !ok:
			return nil
		case !st.Finishing:
			return api.Refused("not_taken_over", st.Refused, st.Hint)
		}
		if err := retry.Sleep(ctx, lookEvery/2); err != nil {
			return err
		}
	}
}

// awaitMaster waits until a member takes writes.
func (f *Follower) awaitMaster(ctx context.Context) error {
	for until := time.Now().Add(masterLimit); f.o.Peers.Master() == 0; {
		if time.Now().After(until) {
			return api.Unavailable("no_master", "the cluster follows nobody any more, and no member serves yet", "see the problems in phxsql status")
		}
		if err := retry.Sleep(ctx, lookEvery/2); err != nil {
			return err
		}
	}
	return nil
}

// askLeader has the leader change the log, and returns when this node knows of it.
func (f *Follower) askLeader(ctx context.Context, call string, req any) error {
	var at paxos.Instance
	if err := f.o.Peers.CallLeader(ctx, call, req, &at); err != nil {
		return err
	}
	return f.o.Journal.WaitThrough(ctx, at)
}

// change changes the settings, and returns where that stands.
func (f *Follower) change(ctx context.Context, change func(now *journal.Settings) (entry.Change, error)) (paxos.Instance, error) {
	s, err := f.o.Change(ctx, change)
	if err != nil {
		return 0, err
	}
	return s.At, nil
}

// onFinish has the log say that the cluster is taking over. What follows from it is the work of
// whoever leads.
func (f *Follower) onFinish(ctx context.Context, _ paxos.NodeID, req api.FollowFinish) (paxos.Instance, error) {
	st, ok := f.state()
	if !ok {
		return 0, errFollowsNobody
	}
	if req.Force {
		st.ReadOnly = !f.account.writable(ctx, st)
	} else if err := f.ready(ctx, &st); err != nil {
		return 0, err
	}
	return f.change(ctx, func(now *journal.Settings) (entry.Change, error) {
		is, ok := Followed(now)
		if !ok {
			return entry.Change{}, errFollowsNobody
		}
		is.ReadOnly = st.ReadOnly && !is.Release
		is.Finishing, is.Force, is.Release, is.Refused, is.Hint, is.Since = true, req.Force, false, "", "", time.Now().UTC()
		text, err := is.encode()
		return entry.Change{By: req.By, Set: map[string]string{Key: text}}, err
	})
}

var errFollowsNobody = api.Refused("follows_nobody", "the cluster follows no other server", "'phxsql status' shows its master")

// ready refuses to take over while that would keep clients waiting. It notes whether the server is
// read-only already.
func (f *Follower) ready(ctx context.Context, st *State) error {
	now := f.Status()
	switch behind := f.o.Behind(); {
	case now == nil || !now.Connected:
		return api.Refused("not_connected", "the leader does not read the old server now", "see 'phxsql import status'; if the server is lost, use --force")
	case time.Duration(now.Lag) > mostLag || behind > mostBehind:
		return api.Refused("behind", fmt.Sprintf("the cluster is not up to date yet: %v behind the old server, and %d transactions are to be executed", time.Duration(now.Lag).Round(time.Second), behind), "ask again when 'phxsql import status' shows a small lag")
	}
	if err := f.sameRows(ctx, *st); err != nil {
		return err
	}
	a, err := f.account.about(ctx, *st)
	st.ReadOnly = a.readOnly && a.superRO
	return err
}

// AbortFollow ends the following, and returns when a master serves.
func (f *Follower) AbortFollow(ctx context.Context, req api.FollowAbort) (api.FollowStatus, error) {
	if err := f.askLeader(ctx, callAbort, req); err != nil {
		return api.FollowStatus{}, err
	}
	return api.FollowStatus{}, f.awaitMaster(ctx)
}

func (f *Follower) onAbort(ctx context.Context, _ paxos.NodeID, req api.FollowAbort) (paxos.Instance, error) {
	return f.change(ctx, func(now *journal.Settings) (entry.Change, error) {
		st, ok := Followed(now)
		switch {
		case !ok:
			return entry.Change{}, errFollowsNobody
		case st.Finishing, st.Release && f.connected():
			return entry.Change{}, api.Refused("takes_over", "the cluster is taking over at this moment, or was about to", "ask again in a moment")
		}
		c := entry.Change{By: req.By, Unset: []string{Key}}
		if _, ok := now.Values[MarkKey]; ok {
			c.Unset = append(c.Unset, MarkKey)
		}
		return c, nil
	})
}
