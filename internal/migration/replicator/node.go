package replicator

import (
	"context"
	"errors"
	"math"
	"sync"
	"time"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/cluster/peers"
	"github.com/phxsql/phxsql/internal/mysql/gtid"
	"github.com/phxsql/phxsql/internal/platform/problem"
	"github.com/phxsql/phxsql/internal/platform/retry"
	"github.com/phxsql/phxsql/internal/replication/entry"
	"github.com/phxsql/phxsql/internal/replication/journal"
	"github.com/phxsql/phxsql/paxos"
)

// node gives the other types of this package access to the log, the local mysqld and the other
// members. It has no mutable state, so all these types share one instance.
type node struct{ o Options }

func (n *node) state() (State, bool) {
	s, _ := n.o.Journal.Settings()
	return ReadState(s)
}

// callLeader asks the leader to change the settings, and returns when the change has reached this
// node's journal.
func callLeader[Req any](ctx context.Context, n *node, call peers.Method[Req, paxos.Instance], req Req) error {
	var at paxos.Instance
	if err := call.CallLeader(ctx, n.o.Peers, req, &at); err != nil {
		return err
	}
	return n.o.Journal.WaitThrough(ctx, at)
}

// change modifies the replicated settings, and returns the log position of the modification.
func (n *node) change(ctx context.Context, change func(now *journal.Settings) (entry.Change, error)) (paxos.Instance, error) {
	s, err := n.o.Change(ctx, change)
	if err != nil {
		return 0, err
	}
	return s.At, nil
}

// ended returns the result of the latest cut-over, or nil.
func (n *node) ended() *api.FollowResult {
	s, _ := n.o.Journal.Settings()
	e, ok := lastCutover(s)
	if !ok {
		return nil
	}
	return &api.FollowResult{At: e.At, Source: e.Source, File: e.File, Position: e.Position, GTIDs: e.GTIDs, Lost: e.Lost, Notices: e.Notices}
}

// awaitState waits until the import has ended, or its state meets a condition. It returns the last
// state that it saw.
func (n *node) awaitState(ctx context.Context, met func(State) bool) (last State, active bool, err error) {
	for {
		s, changed := n.o.Journal.Settings()
		st, ok := ReadState(s)
		if !ok {
			return last, false, nil
		}
		last = st
		if met(st) {
			return st, true, nil
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return st, true, ctx.Err()
		}
	}
}

// awaitMaster waits until a member is the master.
func (n *node) awaitMaster(ctx context.Context) error {
	ok, err := retry.Within(ctx, masterTimeout, checkInterval/2, func() (bool, error) { return n.o.Peers.Master() != 0, nil })
	if ok || err != nil {
		return err
	}
	return api.Unavailable(problem.NoMaster, "the import has ended, but no member is the master yet", "see the problems in 'phxsql status'")
}

// announcements returns the import status that each of the other members last announced.
func (n *node) announcements() []*api.FollowStatus {
	var list []*api.FollowStatus
	for _, a := range n.o.Peers.All(math.MaxInt64) {
		if a.Member.Follow != nil {
			list = append(list, a.Member.Follow)
		}
	}
	return list
}

func (n *node) canServe() error {
	if why := n.o.WhyNotPromotable(); why != "" {
		return api.Refused("cannot_serve", "the leader cannot become the master: "+why, "see the problems in 'phxsql status'")
	}
	return nil
}

// voidedAt returns the position of the latest log entry that voided (canceled) transactions.
func (n *node) voidedAt() paxos.Instance {
	s, _ := n.o.Journal.Settings()
	return journal.VoidKey.ChangedAt(s)
}

// awaitApplied waits until this node's server has applied the whole log. The last argument is an
// earlier result of n.voidedAt. If any transaction has been voided (canceled in the log) since
// then, awaitApplied returns errStateChanged.
func (n *node) awaitApplied(ctx context.Context, limit time.Duration, voidedAt paxos.Instance) error {
	all := n.o.Journal.Executed()
	var queryErr error
	err := await(ctx, limit, func() bool {
		var have *gtid.Set
		have, queryErr = n.o.Server.Executed(ctx)
		return (queryErr == nil && have.ContainsSet(all)) || n.voidedAt() != voidedAt
	})
	if n.voidedAt() != voidedAt {
		return errStateChanged
	}
	if err != nil {
		return errors.Join(errNotApplied, queryErr, err)
	}
	return nil
}

// confirm proposes the transactions that a feed still buffers, and waits until all transactions of
// the feed are in this node's copy of the log.
func (n *node) confirm(ctx context.Context, to *feed) error {
	if err := to.flush(); err != nil {
		return err
	}
	if err := errors.Join(to.awaitDrained(ctx), context.Cause(ctx)); err != nil {
		return err
	}
	_, _, at := to.progress()
	return n.o.Journal.Confirm(ctx, to.epoch, at)
}

// applyNow waits until this node's server has applied the whole log. To shorten the wait, it closes
// any session on the read-only port that blocks the replication applier. It is used while clients
// are waiting for a master.
func (n *node) applyNow(ctx context.Context, limit time.Duration, voidedAt paxos.Instance) error {
	ctx, cancel := context.WithCancel(ctx)
	var expediting sync.WaitGroup
	defer expediting.Wait()
	defer cancel()
	expediting.Go(func() { _ = n.o.Expedite(ctx, n.o.Journal.Executed()) }) // awaitApplied reports the result
	return n.awaitApplied(ctx, limit, voidedAt)
}
