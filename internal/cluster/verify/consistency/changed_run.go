package consistency

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/cluster/peers"
	"github.com/phxsql/phxsql/internal/mysql/catalog"
	"github.com/phxsql/phxsql/internal/mysql/gtid"
	"github.com/phxsql/phxsql/internal/platform/release"
	"github.com/phxsql/phxsql/internal/platform/retry"
	"github.com/phxsql/phxsql/internal/platform/telemetry"
	"github.com/phxsql/phxsql/internal/replication/journal"
	"github.com/phxsql/phxsql/paxos"
)

// Followers execute DDL and account statements as text, so they can store something else than the
// master did. For example, a follower that decodes the name in CREATE VIEW differently has the view
// under another name, and replication reports no error.
//
// Each follower therefore verifies what such a statement has changed, in two steps:
//
//  1. It reads the checksums of those definitions from its own server and from the master. That
//     pauses nothing, and equal checksums end the verification.
//  2. Different checksums prove nothing, because a later statement may have run between the two
//     reads. The follower asks the master to compare the definitions again in a round, at one log
//     position. The master is right even if all followers agree against it, and the round's usual
//     consequences follow: the follower leaves service, and is repaired or rebuilt.

const (
	// changedPause precedes each verification, so that one covers many statements of a migration.
	changedPause = time.Second
	// changedRest is the least ratio of that pause to the duration of the previous verification.
	changedRest = 10
	// changedRetryMax limits the pause after a verification that was slow or has failed.
	changedRetryMax = 5 * time.Second
	// settleLimit is how long a switchover waits for a member's verification.
	settleLimit = 5 * time.Second
	// clockMargin covers the difference between the members' clocks; see Scope.Horizon.
	clockMargin = 5 * time.Second
)

var (
	callSettle        = peers.Declare[peers.Nothing, peers.Nothing]("changes_verify").Since(release.V5) // to a follower
	callChangeSums    = peers.Declare[changesRequest, []Sum]("changes_sums").Since(release.V5)          // to the master
	callCompareChange = peers.Declare[Chunk, peers.Nothing]("changes_compare").Since(release.V5)        // to the master
)

// changesRequest asks for the checksums of chunks, once the server has executed a GTID set.
type changesRequest struct {
	After  string  `json:"after"`
	Chunks []Chunk `json:"chunks"`
}

// ObserveChange schedules the verification of what a statement has changed. The node must call it
// for each statement in the log that can change a definition or an account, before any server
// commits that statement. It does not block.
func (a *Checker) ObserveChange(s journal.Statement) {
	if subjects := subjectsOf(s.Query); len(subjects) > 0 {
		a.rounds.observeChange(s.Query.Change())
		a.changes.add(subjects, s.GTID, time.Now())
	}
}

// serveChanges verifies the changed definitions and accounts of this member, until ctx ends.
func (a *Checker) serveChanges(ctx context.Context) {
	for pause := changedPause; ; {
		if a.changes.empty() {
			pause = changedPause
			select {
			case <-a.changes.wake:
			case <-ctx.Done():
			}
		}
		if retry.Sleep(ctx, pause) != nil {
			return
		}
		began := time.Now()
		switch master, s := a.o.Peers.Master(), a.o.State(); {
		case s.Master || !a.o.Settings().Enabled:
			a.changes.expire(began)
		case master == 0 || master == a.o.Self || s.Unable != "" || s.Unverified:
		case !callChangeSums.Available(a.o.Peers): // the changes wait for the end of the upgrade
		default:
			if err := a.verifyChanges(ctx, master); err != nil {
				a.o.Logger.Debug("changed definitions not verified", telemetry.KeyError, err)
			}
		}
		pause = min(max(changedPause, changedRest*time.Since(began)), changedRetryMax)
	}
}

// verifyChanges verifies all changes that the local server has executed. It returns nil if none of
// them is known to differ from the master's.
func (a *Checker) verifyChanges(ctx context.Context, master paxos.NodeID) error {
	select {
	case a.changesLock <- struct{}{}:
		defer func() { <-a.changesLock }()
	case <-ctx.Done():
		return ctx.Err()
	}
	if a.changes.empty() {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, sumLimit)
	defer cancel()
	executed, err := a.o.Server.Executed(ctx)
	batches := a.changes.batches(executed)
	if err != nil || len(batches) == 0 {
		return err
	}
	session, end, err := openReader(ctx, a.o.Server)
	if err != nil {
		return err
	}
	defer end()
	var failed error
	for _, batch := range batches {
		err := a.verifyBatch(ctx, session, master, batch)
		if err == nil {
			a.changes.remove(batch)
		} else if failed == nil {
			failed = err
		}
	}
	return failed
}

// verifyBatch compares changes of one kind with the master's. Like a full check, it leaves them out
// if the master runs another version of MySQL.
func (a *Checker) verifyBatch(ctx context.Context, session *reader, master paxos.NodeID, batch []change) error {
	scope := Scope{Horizon: time.Now().Add(clockMargin).Unix()}
	var after gtid.Set
	for _, c := range batch {
		scope.add(c.subject)
		after.Add(c.after)
	}
	version, err := serverVersion(ctx, session)
	if err != nil {
		return err
	}
	req := changesRequest{After: after.String(), Chunks: changedChunks(batch[0].kind, scope, version)}
	var want []Sum
	if err := callChangeSums.Call(ctx, a.o.Peers, master, req, &want); err != nil {
		return err
	}
	own, err := sumRules(ctx, session, req.Chunks)
	if err != nil {
		return err
	}
	if len(want) != len(own) {
		return fmt.Errorf("verify definitions: the master has returned %d of %d checksums", len(want), len(own))
	}
	for i, chunk := range req.Chunks {
		if want[i].unsupported() || (own[i] == want[i] && own[i].Unknown == "") {
			continue
		}
		if err := callCompareChange.Call(ctx, a.o.Peers, master, chunk, nil); err != nil {
			return err
		}
	}
	return nil
}

// sumRules returns the checksums of chunks that cover definitions or accounts.
func sumRules(ctx context.Context, session *reader, chunks []Chunk) (sums []Sum, err error) {
	for _, chunk := range chunks {
		sum, _, err := sumRule(ctx, session, chunk)
		if err != nil {
			return nil, err
		}
		sums = append(sums, sum)
	}
	return sums, nil
}

func (a *Checker) onChangeSums(ctx context.Context, _ paxos.NodeID, req changesRequest) ([]Sum, error) {
	if a.o.Membership.Leadership().Leader != a.o.Self {
		return nil, peers.NotMaster()
	}
	after, err := gtid.ParseSet(req.After)
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, sumLimit)
	defer cancel()
	if err := (logPosition{set: after}).await(ctx, a.o.Server); err != nil { // a follower can commit first
		return nil, err
	}
	session, end, err := openReader(ctx, a.o.Server)
	if err != nil {
		return nil, err
	}
	defer end()
	return sumRules(ctx, session, req.Chunks)
}

// onCompareChange compares one chunk on all members in a round, and repairs those that differ. It
// returns nil if the caller has nothing more to verify in the chunk.
func (a *Checker) onCompareChange(ctx context.Context, from paxos.NodeID, chunk Chunk) (none peers.Nothing, err error) {
	ctx, cancel := context.WithTimeout(ctx, sumLimit)
	defer cancel()
	if chunk.Rule == expressionRule {
		return none, a.compareNewTables(ctx, chunk)
	}
	p := a.newRun(a.passes.Add(1))
	p.ruleChunks, p.noRetry = []Chunk{chunk}, true
	p.afterStatement = true
	err = p.step(ctx)
	p.reportVerdicts()
	switch v := p.found[from]; {
	case err != nil:
		return none, err
	case a.Eligibility.disputes(chunk.Table): // the status reports it, and an operator decides
	case v != nil && v.Failed != "":
		return none, fmt.Errorf("it differs from the master in %s, and must be rebuilt", v.Place)
	case !slices.Contains(p.last.agreed, from) || !slices.Contains(p.last.agreed, a.o.Self):
		return none, fmt.Errorf("compare definitions: %s", p.last.why())
	}
	return none, nil
}

// compareNewTables schedules a comparison of the rows of those tables in a chunk that have
// expressions. It repairs both the rows and the expressions.
func (a *Checker) compareNewTables(ctx context.Context, chunk Chunk) error {
	session, end, err := openReader(ctx, a.o.Server)
	if err != nil {
		return err
	}
	defer end()
	found, err := readObjects(ctx, session, chunk)
	for id := range found {
		if id.Kind == catalog.Table {
			a.altered.created(Table(id.Qualified()), time.Now())
		}
	}
	return err
}

func (a *Checker) onSettle(ctx context.Context, master paxos.NodeID, _ peers.Nothing) (none peers.Nothing, err error) {
	ctx, cancel := context.WithTimeout(ctx, settleLimit)
	defer cancel()
	if err := a.verifyChanges(ctx, master); err != nil {
		return none, err
	}
	if differences := a.Eligibility.Differences(false); differences != "" {
		return none, errors.New(differences)
	}
	return none, nil
}

// VerifyChanges is called on the master. It makes a member verify at once what the statements that
// it has executed have changed. It returns a refusal unless all of that equals the master's.
func (a *Checker) VerifyChanges(ctx context.Context, node paxos.NodeID) *api.Error {
	if !a.o.Settings().Enabled || a.o.State().Unverified || !callSettle.Available(a.o.Peers) {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, settleLimit)
	defer cancel()
	err := callSettle.Call(ctx, a.o.Peers, node, peers.Nothing{}, nil)
	if err == nil {
		return nil
	}
	return api.Refused(UnverifiedName, fmt.Sprintf("node %d has not verified the latest DDL and account statements: %v", node, err),
		"the verification continues; try again later, or accept the risk with 'phxsql config set audit.enabled false'")
}
