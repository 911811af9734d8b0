package proxy

import (
	"cmp"
	"context"
	"errors"
	"math"
	"net"
	"time"

	"github.com/phxsql/phxsql/internal/mysql/wire"
	"github.com/phxsql/phxsql/internal/platform/socket"
	"github.com/phxsql/phxsql/internal/proxy/lifecycle"
	"github.com/phxsql/phxsql/internal/proxy/placement"
	"github.com/phxsql/phxsql/internal/proxy/protocol"
	"github.com/phxsql/phxsql/internal/proxy/state"
	"github.com/phxsql/phxsql/internal/proxy/statement"
)

// A session of the splitting port is a session of the read-write port that may run a read-only
// query on a follower, if any server with the same data would return the same result (see
// statement.Read). The client gets a follower's result only if all of this holds:
//
//   - Before the query, the follower had applied every write that was acknowledged when the query arrived.
//   - After the query, the master had committed everything that the follower had applied.
//   - The result is complete, and has no error, and no warning that the master could not reproduce.
//   - The query's objects were not redefined since it was analyzed.
//   - The link has the same account and roles as the session, and no privilege had changed between its login
//     and the query.
//   - In a transaction, the master's session holds the metadata locks of the query's tables.
//   - In a transaction with a snapshot, none of the query's tables has changed since that snapshot.
//
// Otherwise the master runs the query, which is always correct. The master also runs all queries of
// a session that the Guard watches, because a follower does not pass them to its Guard.

// Cluster connects the splitting port to the other members and to the log. Its methods must be safe for
// concurrent use.
type Cluster interface {
	// Readers returns the master's ID, and the followers that may serve its reads. It is called for each
	// query, and must be cheap.
	Readers() (master uint64, followers []Follower)
	// CatchUp waits until the local server has applied every write that was acknowledged before the
	// call, and returns a log position that it has applied.
	CatchUp(ctx context.Context) (applied uint64, err error)
	// HasApplied is like CatchUp, for a log position that covers those writes. It fails instead of waiting.
	HasApplied(position uint64) (applied uint64, ok bool)
	// Confirm waits until the master has committed every transaction that the local server may have
	// applied, and returns a log position that covers them; see freshness.Confirmer.Confirm.
	Confirm(ctx context.Context, applied uint64) (through uint64, err error)
	// Confirmed is like Confirm, but fails instead of waiting.
	Confirmed(applied uint64) (through uint64, ok bool)
	// ReadIndex returns a log position that covers every transaction that the master had committed before
	// the call.
	ReadIndex(ctx context.Context) (uint64, error)
	// Observe waits until SplitOptions.Changes and SplitOptions.Catalog reflect the log through a
	// position.
	Observe(ctx context.Context, through uint64) error
}

// Follower is a member that serves reads. Addr is its read-only port.
type Follower struct {
	ID   uint64
	Addr string
}

// Changes reports which tables and definitions the transactions in the log have changed; see
// changes.Index.
type Changes interface {
	state.Definitions
	Unchanged(names []statement.Name, after uint64) bool
	LoginsChanged(generation, through uint64) bool
}

// endOfLog is after every log position.
const endOfLog = math.MaxUint64

// SplitOptions are the options of the splitting port.
type SplitOptions struct {
	// Cluster is needed on every node, to run queries as a follower for the splitting ports of the
	// members. Changes and Catalog are needed only for this node's own splitting port.
	Cluster Cluster
	Changes Changes
	Catalog state.Catalog
}

// ServeSplit accepts clients of the splitting port. It returns nil when ln or the proxy is closed.
func (p *Proxy) ServeSplit(ln net.Listener) error { return p.serve(p.rw, splitListener{ln}) }

// splitListener marks the listener of the splitting port.
type splitListener struct{ net.Listener }

const (
	// followerTimeout limits each step before and after a query on a follower.
	followerTimeout = 500 * time.Millisecond
	// minOwnTimeout is the time after which max_execution_time has ended a query because of its own work. A query
	// that waits for a lock on a follower fails earlier; see state.Mirror.
	minOwnTimeout = 1500 * time.Millisecond
	// recallInterval is how often recallQueries checks whether a session's query has moved from a
	// follower to the master.
	recallInterval = 10 * time.Millisecond
)

// splitState is the part of a session that runs queries on followers.
type splitState struct {
	enabled bool // the client has connected to the splitting port

	// The session's mu guards the following fields.
	running  bool // a query is on its way to a follower, or is running there
	link     *link
	onMaster masterRead

	// The following fields belong to the goroutine that has acquired the dispatcher.
	masterUsed time.Time       // when the last command was sent to the master
	linked     bool            // the session has opened a link
	pause      placement.Pause // follows a link that a follower has refused
	opening    placement.Shape // see placement.Read
	lastShape  placement.Shape // of the last query that a follower has answered
	// recheckInterval is 0 unless the session's state keeps its reads on the master; see dispatcher.recheck.
	recheckInterval time.Duration
	recheckAt       time.Time
}

// unsuitable is the error for a query that the master must run, although the follower is healthy.
type unsuitable placement.Reason

func (u unsuitable) Error() string { return "the query must run on the master: " + string(u) }

// errUnsuitable is for a query whose session has been interrupted.
var errUnsuitable error = unsuitable(placement.FollowerFailed)

// reasonOf returns the reason for the failure of a query on a follower, and whether the follower is at fault.
func reasonOf(failure error) (why placement.Reason, followerFailed bool) {
	if u, ok := errors.AsType[unsuitable](failure); ok {
		return placement.Reason(u), false
	}
	if _, refused := errors.AsType[*wire.Error](failure); refused {
		return placement.Error, false
	}
	return placement.FollowerFailed, failure != nil
}

// runOnFollower is the stage that lets a follower answer a query of the splitting port.
func (d *dispatcher) runOnFollower() result {
	if !d.s.split.enabled {
		return next()
	}
	answered, err := d.offload(&d.command)
	if answered || err != nil {
		return end(err)
	}
	return next()
}

// offload tries to run the current command on a follower, and to send the result to the client. If
// it returns false without an error, the caller must send the command to the master.
func (d *dispatcher) offload(c *state.Command) (answered bool, err error) {
	opt, split := &d.s.port.proxy.opt.Split, &d.s.split
	now := time.Now()
	o, why := c.Offload(opt.Catalog, opt.Changes)
	var read placement.Read
	if o != nil {
		split.recheckInterval = 0
		read = d.identify(o, now)
		why = d.reasonToStay(o, read, now)
	}
	switch {
	case o != nil && why == "":
		why, err = d.tryFollower(o, read)
		answered = why == ""
	case why == placement.Held, why == placement.UnknownState:
		err = d.recheck(now)
	}
	if answered || err != nil {
		return answered, err
	}
	d.closeMirroredStatements(c)
	if !protocol.HasResponse(c.Code()) {
		return false, nil
	}
	split.masterUsed = now
	raised, err := c.CatchUp(d)
	if raised { // that costs the master more than a short query
		d.learn(split.lastShape, placement.Warning)
	}
	if err == nil && why != "" {
		d.countMasterRead(read, why)
	}
	return false, err
}

// tryFollower runs a query on a follower, and responds to the client. If it has not, it returns an error, or the
// reason why the master must run the query.
func (d *dispatcher) tryFollower(o *state.Offload, read placement.Read) (why placement.Reason, err error) {
	s := d.s
	split := &d.s.split
	p := d.s.port.proxy
	follower, why := d.chooseFollower()
	if why != "" {
		return why, nil
	}
	socket.HandOff(s.socket)
	var r followerResult
	began, failure := time.Now(), errUnsuitable
	if err = d.keepMasterAlive(); err == nil {
		failure = d.hold(lifecycle.Follower, func(ctx context.Context) (err error) {
			stop := context.AfterFunc(ctx, s.dropLink)
			defer stop()
			r, err = d.runOn(follower, o)
			return err
		})
	}
	why, followerFailed := reasonOf(failure)
	if failure == nil {
		failure, err = d.join(o, r)
		why, _ = reasonOf(failure)
	}
	s.mu.Lock()
	connected := d.connected()
	code := d.command.Code()
	interruption := d.s.stages.rules.interruption()
	killed := interruption != nil || s.kill.hasKilled(d.current.arrivedAt)
	took := time.Since(began)
	if !connected || d.leavesFollower() {
		followerFailed, took = false, 0
	}
	if why == placement.Login {
		split.dropLink()
	}
	split.running = false
	d.last = code
	s.mu.Unlock()
	if why != placement.FollowerFailed && why != placement.Definition { // the follower is not to blame for the delay
		took = 0
	}
	p.balancer.finish(follower.ID, failure == nil, followerFailed, took)
	refusal, refused := errors.AsType[*wire.Error](failure)
	switch {
	case err != nil:
		return why, err
	case !connected:
		return why, errDetached
	case failure == nil:
		split.lastShape = read.Shape
		p.placements.memory.Ran(read, r.took, true)
		return "", d.respond(o.Finish(r.Answer))
	case refused && (refusal.Code == errKilled.Code || (refusal.Code == state.RolledBack.Code && r.Response != nil && r.Err == nil)):
		// Do not retry the query on the master if it was killed or has crashed the follower, or if acquiring
		// its locks on the master caused a deadlock.
	case refused && refusal.Code == wire.CodeQueryTimeout && (r.took >= minOwnTimeout || refusal == &errTimedOut):
		// The query would time out on the master too.
	case killed:
		refusal = &errKilled
	default:
		p.log.Debug("query not served by a follower", "member", follower.ID, "client", s.addr(), "err", failure)
		d.learn(read.Shape, why)
		return why, nil
	}
	if interruption != nil && refusal.Code == errKilled.Code {
		refusal = interruption
	}
	if _, err := d.command.CatchUp(d); err != nil {
		return why, err
	}
	return "", d.refuse(refusal, 1)
}

// leavesFollower reports whether a KILL or a rule has ended the current query, or needs it on the master. The caller holds mu.
func (d *dispatcher) leavesFollower() bool {
	s, arrivedAt := d.s, d.current.arrivedAt
	return s.kill.hasKilled(arrivedAt) || s.kill.suspects(arrivedAt) || s.stages.rules.interruption() != nil
}

// chooseFollower selects the follower for a query, and marks the query as running. The caller must then
// call balancer.finish. If the master should run the query, chooseFollower returns the reason.
func (d *dispatcher) chooseFollower() (Follower, placement.Reason) {
	s := d.s
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.kill.expected() || d.leavesFollower() { // a KILL that is under way finds the query only on the master
		return Follower{}, placement.NoFollower
	}
	if s.split.link == nil {
		if _, err := s.migration.password(); err != nil {
			return Follower{}, placement.Login
		}
	}
	follower, why := s.port.proxy.balancer.choose(s.split.link)
	s.split.running = why == ""
	if s.split.running {
		s.stages.record.sentToFollower(follower.ID)
	}
	return follower, why
}

// keepMasterAlive keeps the master from closing a session whose queries all run on followers.
func (d *dispatcher) keepMasterAlive() error {
	sent, err := d.state.KeepAlive(d, time.Since(d.s.split.masterUsed))
	if sent {
		d.s.split.masterUsed = time.Now()
	}
	return err
}

// join is called after a follower has answered a query. It lets the master do its part; see Offload.Join.
// In a transaction, it then checks that the follower's result is still valid.
//
// The first result, "invalid", is nil if the follower's result may be used. Otherwise it is
// unsuitable or the master's *wire.Error. If the second result is not nil, the session must end.
func (d *dispatcher) join(o *state.Offload, r followerResult) (invalid, err error) {
	opt := &d.s.port.proxy.opt.Split
	why, err := o.Join(d, &r.link.mirror, r.Answer, r.from)
	if refusal, refused := errors.AsType[*wire.Error](err); refused {
		return refusal, nil
	}
	if why != "" || err != nil {
		return unsuitable(why), err
	}
	if !o.InTransaction() {
		return nil, nil
	}
	d.s.split.masterUsed = time.Now()
	ctx, cancel := context.WithTimeout(context.Background(), followerTimeout)
	defer cancel()
	through, err := opt.Cluster.ReadIndex(ctx)
	if err != nil {
		return errUnsuitable, nil
	}
	return opt.validate(o, r, through), nil
}

// followerResult is a follower's response to a query.
type followerResult struct {
	state.Answer
	link *link
	took time.Duration
	// from and through are log positions that bound the data that the query has read. The query has
	// seen every transaction up to from, and no transaction after through. The master has committed
	// both positions.
	from, through uint64
}

// runOn runs a query on a follower, and checks that the result is valid. It returns a *wire.Error if the
// follower has refused the query, and unsuitable if the result must not be used.
func (d *dispatcher) runOn(follower Follower, o *state.Offload) (r followerResult, err error) {
	s := d.s
	var why placement.Reason
	l, err := d.linkTo(follower, o)
	if err == nil {
		r, err = l.query(o, d.keepMasterAlive)
		err = d.linkFailed(l, err)
	}
	if err == nil && r.Err == nil {
		r.Answer, why, err = o.Examine(l, r.Response)
	}
	switch {
	case err != nil:
		s.dropLink()
		return r, err
	case r.Err != nil:
		return r, r.Err
	case why != "":
		return r, unsuitable(why)
	}
	return r, s.port.proxy.opt.Split.validate(o, r, r.through)
}

// validate returns unsuitable if the result of a query that ran on a follower must not be sent to the
// client. It first waits until this node has read the log up to the position "through". The result
// is invalid in each of these cases:
//
//   - DDL has changed the query's objects; see Offload.Outdated.
//   - The link had outdated privileges when the query began.
//   - The query must see a transaction's snapshot, and one of the query's tables has changed after
//     the snapshot's log position.
func (opt *SplitOptions) validate(o *state.Offload, r followerResult, through uint64) error {
	ctx, cancel := context.WithTimeout(context.Background(), followerTimeout)
	defer cancel()
	switch {
	case opt.Cluster.Observe(ctx, through) != nil:
		return errUnsuitable
	case o.Outdated(), opt.Changes.LoginsChanged(r.link.generation, r.from):
		return unsuitable(placement.Definition)
	case o.InSnapshot && !opt.Changes.Unchanged(o.Names, cmp.Or(o.Floor(), r.from)):
		return unsuitable(placement.Snapshot)
	}
	return nil
}

// dropLink closes the session's link, and ends any query on it. The caller holds the session's mu.
func (s *splitState) dropLink() {
	if s.link != nil {
		s.link.close()
		s.link = nil
	}
}

// dropLink is like splitState.dropLink, for a caller that does not hold mu.
func (s *session) dropLink() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.split.dropLink()
}

// recallQueries moves all queries that are running on followers to the master, and waits briefly
// until they have been sent there. It is needed for a KILL whose target the proxy does not know,
// such as a KILL in a stored program. Such a KILL can reach only queries on the master.
func (p *Proxy) recallQueries() {
	var recalled []*session
	for _, s := range p.rw.all() {
		s.mu.Lock()
		if s.split.running {
			recalled = append(recalled, s)
			s.split.dropLink()
		}
		s.mu.Unlock()
	}
	ctx, cancel := context.WithTimeout(context.Background(), followerTimeout)
	defer cancel()
	for _, s := range recalled {
		for sent := false; !sent && await(nil, ctx.Done(), recallInterval); {
			s.mu.Lock()
			sent = !s.dispatcher.busy
			s.mu.Unlock()
		}
	}
}
