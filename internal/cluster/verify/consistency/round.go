package consistency

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/cluster/peers"
	"github.com/phxsql/phxsql/internal/mysql/table"
	"github.com/phxsql/phxsql/internal/platform/telemetry"
	"github.com/phxsql/phxsql/paxos"
)

const (
	// holdCommits is how long the master may block commits at the start of a comparison round,
	// while it appends the round to the log and takes its snapshot.
	holdCommits = 2 * time.Second
	// prepareLimit is the timeout for members to confirm their participation.
	prepareLimit = 3 * time.Second
)

// round runs a round on all available members at one log position, and returns their results.
func (p *checkRun) round(ctx context.Context, r Round) ([]Result, error) {
	a := p.a
	if !p.leads() {
		return nil, peers.NotMaster()
	}
	req := request{ID: rand.Text(), Large: anyLarge(r.Chunks)}
	ctx, cancel := context.WithTimeout(ctx, roundLimit(req.Large))
	defer cancel()
	r.ID = req.ID
	r.Pass = p.n
	r.Rate = p.rate
	r.Master = a.o.Self
	able := a.prepareRound(ctx, req, p.verifying)
	p.explainedTables = nil
	for _, is := range able.ready {
		p.explainedTables = append(p.explainedTables, is.Explained...)
	}
	others := slices.Collect(maps.Keys(able.ready))
	if len(others) == 0 {
		return nil, fmt.Errorf("compare rows: no other member can take part now: %s", cmp.Or(able.why, "none is reachable"))
	}
	r.Chunks = slices.Clone(r.Chunks)
	for i := range r.Chunks {
		r.Chunks[i].Checksum = table.LatestChecksum
	}
	own := a.rounds.register(a.running, req)
	defer own.end()
	if err := a.appendRound(ctx, own, &r); err != nil {
		return nil, err
	}
	return a.collect(ctx, r, append(others, a.o.Self))
}

// collect waits for the members' results of a round. The caller must put this node's own ID last in
// members.
func (a *Checker) collect(ctx context.Context, r Round, members []paxos.NodeID) ([]Result, error) {
	var known, failed []Result
	var errs []error
	for _, reply := range callResult.CallEach(ctx, a.o.Peers, members, request{ID: r.ID}) {
		errs = append(errs, reply.Err)
		if reply.Err == nil && len(reply.Value.Sums) == len(r.Chunks) {
			known = append(known, reply.Value)
		} else if !r.Repair {
			failed = append(failed, noResult(reply.Node, len(r.Chunks), reply.Err))
		}
	}
	if err := errors.Join(errs...); err != nil {
		a.o.Logger.Debug("not all members returned checksums", telemetry.KeyError, err)
	}
	if len(known) < 2 || errs[len(errs)-1] != nil {
		return nil, fmt.Errorf("compare rows: fewer than two members returned checksums: %w", errors.Join(errs...))
	}
	return append(known, failed...), nil
}

// reachable returns the other live members that store data.
func (a *Checker) reachable() []paxos.NodeID {
	return slices.DeleteFunc(a.withData(), func(id paxos.NodeID) bool { return id == a.o.Self || !a.alive(id) })
}

// withData returns the members that store data.
func (a *Checker) withData() []paxos.NodeID {
	var ids []paxos.NodeID
	for _, m := range a.o.Membership.Members().List {
		if m.Role != paxos.Witness {
			ids = append(ids, m.ID)
		}
	}
	return ids
}

// participants describes the other members that have agreed to take part in a round.
type participants struct {
	ready map[paxos.NodeID]ready
	why   string // the reason why a member does not take part, if any member is missing
}

// prepareRound tells the other live members that store data to expect a comparison round in the
// replicated log, and returns the members that can take part.
//
// If the parameter named "only" is not 0, prepareRound contacts just that member. A request without
// a round ID announces no comparison. It only makes the members end the previous round.
func (a *Checker) prepareRound(ctx context.Context, req request, only paxos.NodeID) participants {
	able := participants{ready: map[paxos.NodeID]ready{}}
	req.Verify = only != 0
	ctx, cancel := context.WithTimeout(ctx, prepareLimit)
	defer cancel()
	members := slices.DeleteFunc(a.reachable(), func(id paxos.NodeID) bool { return only != 0 && id != only })
	for _, r := range callPrepare.CallEach(ctx, a.o.Peers, members, req) {
		if r.Err == nil && r.Value.Able {
			able.ready[r.Node] = r.Value
			continue
		}
		able.why = fmt.Sprintf("node %d: %s", r.Node, r.Value.Reason)
		if r.Err != nil {
			able.why = r.Err.Error()
		}
		a.o.Logger.Debug("member does not take part in the audit", telemetry.KeyMember, uint64(r.Node), telemetry.KeyReason, able.why)
	}
	return able
}

// appendRound appends a round to the log, directly after the last transaction that this server has
// executed. It waits for in-flight transactions, and blocks new transactions until the local
// snapshot is taken.
func (a *Checker) appendRound(ctx context.Context, own *localRound, r *Round) error {
	ctx, cancel := context.WithTimeout(ctx, holdCommits)
	defer cancel()
	executed, open, err := a.o.Log.Hold(ctx)
	if err != nil {
		return fmt.Errorf("pause commits: %w", err)
	}
	defer open()
	text, err := r.encodeAt(executed)
	if err != nil {
		return err
	}
	if !own.begin() {
		return errNotReached
	}
	if err := a.o.Log.Place(ctx, text); err != nil {
		own.fail(err)
		return fmt.Errorf("append round: %w", err)
	}
	a.runLocalRound(ctx, own, r)
	select {
	case <-own.done:
		return own.err // the snapshot failed, or there was nothing to read
	default:
		return nil
	}
}

// request identifies a round in a call to a member.
type request struct {
	ID string `json:"id"`
	// Verify is true if the round verifies a member's new data, for example after a clone. A member
	// with unverified data takes part only if Verify is true. In other rounds, the member's
	// checksums would not be independent evidence, because a clone has the same errors as its
	// donor.
	Verify bool `json:"prove,omitempty"`
	// Large is true if the round has a large chunk, which can take a long time to read.
	Large bool `json:"large,omitempty"`
}

type ready struct {
	Able   bool   `json:"able"`
	Reason string `json:"reason,omitempty"`
	// Explained lists the tables in which this member's rows are known to be the wrong ones, for
	// example because DDL caused the difference. A new master needs the list to continue the
	// repair. If the followers agree with each other but differ from the master, and the cause is
	// unknown, the master waits for an operator instead of repairing them.
	Explained []Table `json:"explained,omitempty"`
}

// The RPCs of a round.
var (
	callPrepare = peers.Declare[request, ready]("audit_prepare")                // expect the round with this ID in the log
	callResult  = peers.Declare[request, Result]("audit_result")                // returns when the checksums are computed
	callRowSums = peers.Declare[rowsRequest, RowSums]("audit_row_sums")         // to the master of a round
	callRows    = peers.Declare[rowsRequest, rowsAnswer]("audit_rows")          // to the master of a round
	callNow     = peers.Declare[api.AuditRequest, api.AuditResult]("audit_now") // to the leader
	callVerify  = peers.Declare[VerifyRequest, VerifyAnswer]("prove")           // to the master
)
