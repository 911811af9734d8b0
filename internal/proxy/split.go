package proxy

import (
	"cmp"
	"context"
	"errors"
	"net"
	"time"

	"github.com/phxsql/phxsql/internal/mysql/wire"
	"github.com/phxsql/phxsql/internal/platform/socket"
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
//   - The result is complete, and has no error and no warning.
//   - No definition or privilege has changed since the query was analyzed and the link was opened.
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
	ID          uint64
	Addr        string
	SingleReads bool // it accepts protocol.ComRead
}

// Changes reports which tables and definitions the transactions in the log have changed; see
// changes.Index.
type Changes interface {
	Generation() uint64
	Unchanged(names []statement.Name, after uint64) bool
}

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
	// If a follower could not answer a query, that query runs on the master for the next
	// exclusionTime. A session remembers up to maxExclusions such queries. At the limit, it forgets
	// all of them.
	exclusionTime = 10 * time.Second
	maxExclusions = 64
	// recallInterval is how often recallQueries checks whether a session's query has moved from a
	// follower to the master.
	recallInterval = 10 * time.Millisecond
)

// splitState is the part of a session that runs queries on followers.
type splitState struct {
	enabled bool // the client has connected to the splitting port

	// The session's mu guards the following fields.
	running  bool // a query is on its way to a follower, or is running there
	killed   bool // KILL QUERY has ended that query
	recalled bool // that query must run on the master instead; see recallQueries
	link     *link

	// The following fields belong to the goroutine that has acquired the dispatcher.
	masterUsed time.Time            // when the last command was sent to the master
	excluded   map[uint32]time.Time // the queries that must run on the master, by the result of shapeOf
}

// errUnsuitable means that a follower is healthy, but that the master must run the query.
var errUnsuitable = errors.New("the query must run on the master")

// runOnFollower is the stage that lets a follower answer a query of the splitting port.
func (d *dispatcher) runOnFollower() result {
	answered, err := d.offload(&d.command)
	if answered || err != nil {
		return end(err)
	}
	return next()
}

// offload tries to run the current command on a follower, and to send the result to the client. If
// it returns false without an error, the caller must send the command to the master.
func (d *dispatcher) offload(c *state.Command) (answered bool, err error) {
	p, split := d.s.port.proxy, &d.s.split
	if !split.enabled {
		return false, nil
	}
	generation := p.opt.Split.Changes.Generation()
	o := c.Offload(p.opt.Split.Catalog, generation)
	if o != nil && !d.s.stages.guard.watched() && time.Now().After(split.excluded[shapeOf(o)]) {
		if answered, err = d.tryFollower(o, generation); answered || err != nil {
			return answered, err
		}
	}
	split.masterUsed = time.Now()
	if !protocol.HasResponse(c.Code()) {
		return false, nil
	}
	if err := d.state.CatchUp(d); err != nil {
		return false, err
	}
	if o != nil {
		go d.afterCommand(p.balancer.useMaster())
	} else if c.Analysis.Kind() == statement.Select {
		p.balancer.useMaster()()
	}
	return false, nil
}

// shapeOf returns a hash of a query without its literals.
func shapeOf(o *state.Offload) (hash uint32) {
	for _, name := range o.Names {
		hash = 31*hash + uint32(name)
	}
	return hash
}

// tryFollower runs a query on a follower, and sends a valid result to the client.
func (d *dispatcher) tryFollower(o *state.Offload, generation uint64) (answered bool, err error) {
	s := d.s
	split := &d.s.split
	p := d.s.port.proxy
	if o.InSnapshot && o.Floor() != 0 && !p.opt.Split.Changes.Unchanged(o.Names, o.Floor()) {
		return false, nil
	}
	follower, ok := d.chooseFollower()
	if !ok {
		return false, nil
	}
	socket.HandOff(s.socket)
	var r followerResult
	began, failure := time.Now(), errUnsuitable
	if err = d.keepMasterAlive(); err == nil {
		r, failure = d.runOn(follower, o, generation)
	}
	_, refused := errors.AsType[*wire.Error](failure)
	followerFailed := failure != nil && !refused && !errors.Is(failure, errUnsuitable)
	if failure == nil && o.InTransaction() {
		failure, err = d.joinTransaction(o, r.from, generation)
	}
	s.mu.Lock()
	killed := split.killed
	connected := d.connected()
	code := d.command.Code()
	interruption := d.s.stages.rules.interruption()
	took := time.Since(began)
	if !connected || killed || split.recalled {
		followerFailed, took = false, 0
	}
	split.running = false
	split.killed = false
	split.recalled = false
	d.last = code
	s.mu.Unlock()
	refusal, refused := errors.AsType[*wire.Error](failure)
	if refused || time.Now().Before(split.excluded[shapeOf(o)]) {
		took = 0
	}
	p.balancer.finish(follower.ID, failure == nil, followerFailed, took)
	switch {
	case err != nil:
		return false, err
	case !connected:
		return false, errDetached
	case failure == nil:
		return true, d.respond(o.Finish(r.Response, r.foundRows))
	case refused && (refusal.Code == errKilled.Code || (refusal.Code == state.RolledBack.Code && r.Response != nil && r.Err == nil)):
		// Do not retry the query on the master if it was killed, or if acquiring its locks on the
		// master caused a deadlock.
	case refused && refusal.Code == codeTimeout && hungUp(s.socket):
		// The client has stopped waiting.
	case killed:
		refusal = &errKilled
	default:
		p.log.Debug("query not served by a follower", "member", follower.ID, "client", s.addr(), "err", failure)
		if refused {
			split.exclude(o)
		}
		return false, nil
	}
	if interruption != nil && refusal.Code == errKilled.Code {
		refusal = interruption
	}
	if err := d.state.CatchUp(d); err != nil {
		return false, err
	}
	return true, d.refuse(refusal, 1)
}

func (s *splitState) exclude(o *state.Offload) {
	if s.excluded == nil || len(s.excluded) == maxExclusions {
		s.excluded = map[uint32]time.Time{}
	}
	s.excluded[shapeOf(o)] = time.Now().Add(exclusionTime)
}

// chooseFollower selects the follower for a query, and marks the query as running. The caller must then
// call balancer.finish.
func (d *dispatcher) chooseFollower() (Follower, bool) {
	s := d.s
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.kill.expected() { // a KILL that is under way finds the query only on the master
		return Follower{}, false
	}
	if s.split.link == nil {
		if _, err := s.migration.password(); err != nil {
			return Follower{}, false
		}
	}
	follower, ok := s.port.proxy.balancer.choose(s.split.link)
	s.split.running = ok
	return follower, ok
}

// keepMasterAlive keeps the master from closing a session whose queries all run on followers.
func (d *dispatcher) keepMasterAlive() error {
	sent, err := d.state.KeepAlive(d, time.Since(d.s.split.masterUsed))
	if sent {
		d.s.split.masterUsed = time.Now()
	}
	return err
}

// joinTransaction is called after a follower has run a query that belongs to a transaction. The
// transaction itself runs on the master, so it must acquire the query's snapshot and metadata locks
// there; see Offload.Join. Afterward, joinTransaction checks that the follower's result is still
// valid.
//
// The first result, "invalid", is nil if the follower's result may be used. Otherwise it is
// errUnsuitable or the master's *wire.Error. If the second result is not nil, the session must end.
func (d *dispatcher) joinTransaction(o *state.Offload, floor, generation uint64) (invalid, err error) {
	opt := &d.s.port.proxy.opt.Split
	ok, err := o.Join(d, floor)
	d.s.split.masterUsed = time.Now()
	if refusal, refused := errors.AsType[*wire.Error](err); refused {
		return refusal, nil
	}
	if !ok {
		return errUnsuitable, err
	}
	ctx, cancel := context.WithTimeout(context.Background(), followerTimeout)
	defer cancel()
	if through, err := opt.Cluster.ReadIndex(ctx); err == nil && opt.stillValid(o, generation, o.Floor(), through) {
		return nil, nil
	}
	return errUnsuitable, nil
}

// followerResult is a follower's response to a query.
type followerResult struct {
	*protocol.Response
	foundRows uint64
	// from and through are log positions that bound the data that the query has read. The query has
	// seen every transaction up to from, and no transaction after through. The master has committed
	// both positions.
	from, through uint64
}

// runOn runs a query on a follower, and checks that the result is valid. It returns a *wire.Error if the
// follower has refused the query, and errUnsuitable if the result must not be used.
func (d *dispatcher) runOn(follower Follower, o *state.Offload, generation uint64) (r followerResult, err error) {
	s := d.s
	l, err := d.linkTo(follower, o, generation)
	if err == nil {
		r, err = l.query(o, follower, d.keepMasterAlive)
	}
	if err == nil && r.Err == nil {
		r.foundRows, err = o.FoundRows(l, r.Response)
	}
	unsuitable := errors.Is(err, errTooLarge) || errors.Is(err, errUnconfirmed) || (err == nil && (r.Result.Warnings > 0 || r.foundRows > state.MaxRows))
	if unsuitable {
		s.split.exclude(o)
	}
	if err != nil {
		s.mu.Lock()
		defer s.mu.Unlock()
		s.split.dropLink()
		return r, err
	}
	if r.Err != nil {
		return r, r.Err
	}
	if unsuitable || !s.port.proxy.opt.Split.stillValid(o, generation, cmp.Or(o.Floor(), r.from), r.through) {
		return r, errUnsuitable
	}
	return r, nil
}

// stillValid reports whether the result of a query that ran on a follower may still be sent to the
// client. It first waits until this node has read the log up to the position "through". The result
// is invalid in either of these cases:
//
//   - A DDL or account statement has run, so Changes.Generation differs from the given generation.
//   - The query must see a transaction's snapshot, and one of the query's tables has changed after
//     the snapshot's log position, "floor".
func (opt *SplitOptions) stillValid(o *state.Offload, generation, floor, through uint64) bool {
	ctx, cancel := context.WithTimeout(context.Background(), followerTimeout)
	defer cancel()
	return opt.Cluster.Observe(ctx, through) == nil && opt.Changes.Generation() == generation && (!o.InSnapshot || opt.Changes.Unchanged(o.Names, floor))
}

// dropLink closes the session's link, and ends any query on it. The caller holds the session's mu.
func (s *splitState) dropLink() {
	if s.link != nil {
		s.link.close()
		s.link = nil
	}
}

// killQueryNotOnMaster extends a KILL QUERY to a query that the master's server cannot see, because
// the query is running on a follower or is waiting in the proxy for a rule's permit. It is called
// after the master has executed the KILL QUERY for the given connection ID.
func (p *Proxy) killQueryNotOnMaster(id uint32) {
	s := p.rw.ids.find(id)
	if s == nil {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.handshake.Greeting.Connection != id {
		return
	}
	s.stages.rules.killedAt = time.Now()
	if s.split.running {
		s.split.killed = true
		s.split.dropLink()
	}
}

// recallQueries moves all queries that are running on followers to the master, and waits briefly
// until they have been sent there. It is needed for a KILL whose target the proxy does not know,
// such as a KILL in a stored program. Such a KILL can reach only queries on the master.
func (p *Proxy) recallQueries() {
	var recalled []*session
	for _, s := range p.rw.all() {
		s.mu.Lock()
		if s.split.running {
			s.split.recalled, recalled = true, append(recalled, s)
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
