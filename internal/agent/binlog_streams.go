package agent

import (
	"context"
	"slices"
	"time"

	"github.com/phxsql/phxsql/internal/cluster/peers"
	"github.com/phxsql/phxsql/internal/mysql/account"
	"github.com/phxsql/phxsql/internal/mysql/gtid"
	"github.com/phxsql/phxsql/internal/platform/release"
	"github.com/phxsql/phxsql/paxos"
)

// With these calls, other members serve the streams of their read-write ports themselves.
var (
	callExecuted = peers.Declare[peers.Nothing, string]("binlog_executed") // returns the GTID set of the called node's server
	callMayRead  = peers.Declare[string, bool]("binlog_may_read")          // takes an account as user@host
)

// executedTimeout limits one request for a server's GTID set, so that a frozen master does not delay a stream.
const executedTimeout = time.Second

// streamSupport tells the binary log streams of this node what they cannot learn from the log. It asks the leader
// and not the master, because a node learns of a new leader first, and a standby cluster has no master.
type streamSupport struct{ *Agent }

func newStreamSupport(a *Agent) streamSupport {
	s := streamSupport{a}
	callExecuted.Handle(a.peers, func(ctx context.Context, _ paxos.NodeID, _ peers.Nothing) (string, error) {
		set, err := s.localExecuted(ctx)
		if err != nil {
			return "", err
		}
		return set.String(), nil
	})
	callMayRead.Handle(a.peers, func(ctx context.Context, _ paxos.NodeID, name string) (bool, error) { return s.localMayRead(ctx, name) })
	return s
}

// servesStreams implements proxy.Options.ServesStreams. The local log must have everything that was committed before the
// request, because a non-blocking dump stops at its end.
func (s streamSupport) servesStreams(ctx context.Context) bool {
	if s.witness() && !s.peers.AtLeast(release.V5) { // it cannot learn the foreign keys from the leader yet
		return false
	}
	newest, err := s.group.ReadIndex(ctx)
	return err == nil && s.journal.WaitThrough(ctx, newest) == nil && len(s.journal.Binlog().Files) > 0
}

func (s streamSupport) localExecuted(ctx context.Context) (*gtid.Set, error) {
	ctx, cancel := context.WithTimeout(ctx, executedTimeout)
	defer cancel()
	return s.db.ExecutedSet(ctx)
}

// masterExecuted returns the transactions that the leader's server has committed. If the leader does not tell,
// it returns those of the local server.
func (s streamSupport) masterExecuted(ctx context.Context) (*gtid.Set, error) {
	if leader, ok := s.otherLeader(); ok {
		brief, cancel := context.WithTimeout(ctx, executedTimeout)
		defer cancel()
		var text string
		if callExecuted.Call(brief, s.peers, leader, peers.Nothing{}, &text) == nil {
			return gtid.ParseSet(text)
		}
	}
	return s.localExecuted(ctx)
}

// otherLeader returns the leader, if that is another member and is connected.
func (s streamSupport) otherLeader() (paxos.NodeID, bool) {
	leader := s.group.Leader().Leader
	return leader, leader != 0 && leader != s.cfg.Node.ID && s.peers.Reaches(leader)
}

// readPortExecuted returns the transactions that the local server has committed, unless the read-only port avoids that server.
func (s streamSupport) readPortExecuted(ctx context.Context) (*gtid.Set, error) {
	if s.proxy.WhyUnfitForReads() != "" {
		return s.masterExecuted(ctx)
	}
	return s.localExecuted(ctx)
}

// follows reports whether a leader responds, and this node's log reaches that leader's or grows.
func (s streamSupport) follows(ctx context.Context) bool {
	before := s.group.Chosen()
	newest, err := s.group.ReadIndex(ctx)
	if err == nil {
		err = s.group.WaitChosen(ctx, newest)
	}
	return err == nil || s.group.Chosen() > before
}

// mayRead implements binlogserver.Options.MayRead.
func (s streamSupport) mayRead(ctx context.Context, name string) (granted bool, err error) {
	if leader, ok := s.otherLeader(); ok && callMayRead.Call(ctx, s.peers, leader, name, &granted) == nil {
		return granted, nil
	}
	return s.localMayRead(ctx, name)
}

func (s streamSupport) localMayRead(ctx context.Context, name string) (bool, error) {
	readers, err := s.db.Accounts.LogReaders(ctx)
	return slices.ContainsFunc(readers, func(r account.LogReader) bool { return r.User+"@"+r.Host == name }), err
}
