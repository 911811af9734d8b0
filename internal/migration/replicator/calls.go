package replicator

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"slices"
	"time"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/cluster/peers"
	"github.com/phxsql/phxsql/internal/cluster/settings"
	"github.com/phxsql/phxsql/internal/migration/filter"
	"github.com/phxsql/phxsql/internal/migration/importer"
	"github.com/phxsql/phxsql/internal/migration/standbys"
	"github.com/phxsql/phxsql/internal/mysql/endpoint"
	"github.com/phxsql/phxsql/internal/mysql/gtid"
	"github.com/phxsql/phxsql/internal/platform/retry"
	"github.com/phxsql/phxsql/internal/replication/binlogserver"
	"github.com/phxsql/phxsql/internal/replication/entry"
	"github.com/phxsql/phxsql/internal/replication/journal"
	"github.com/phxsql/phxsql/paxos"
)

// The RPCs to the leader. Each returns the log position of the settings change that it made.
var (
	callStart  = peers.Declare[api.FollowStart, paxos.Instance]("follow_start")
	callFinish = peers.Declare[api.FollowFinish, paxos.Instance]("follow_finish")
	callAbort  = peers.Declare[api.FollowAbort, paxos.Instance]("follow_abort")
	callResume = peers.Declare[api.FollowResume, paxos.Instance]("follow_resume")
)

const (
	// startTimeout is how long a command waits for the leader to start replicating after the
	// settings change.
	startTimeout = 20 * time.Second
)

func (f *Replicator) register() {
	callStart.Handle(f.o.Peers, f.onStart)
	callFinish.Handle(f.o.Peers, f.cutover.onFinish)
	callAbort.Handle(f.o.Peers, f.onAbort)
	callResume.Handle(f.o.Peers, f.onResume)
	callFailure.Handle(f.o.Peers, f.applier.onFailure)
	callReach.Handle(f.o.Peers, f.onReach)
	callTrust.Handle(f.o.Peers, f.onTrust)
	callReturned.Handle(f.o.Peers, f.onReturned)
	callCheck.Handle(f.o.Peers, f.onCheck)
	f.mirror.registerAccounts()
}

// StartFollow starts replication from a source server into the cluster.
func (f *Replicator) StartFollow(ctx context.Context, req api.FollowStart) (api.FollowStatus, error) {
	if err := callLeader(ctx, f.node, callStart, req); err != nil {
		return api.FollowStatus{}, err
	}
	until := time.Now().Add(startTimeout)
	for {
		st, err := f.FollowStatus(ctx)
		if err != nil || st.Connected || st.State == api.FollowNone || time.Now().After(until) {
			return st, err
		}
		if err := retry.Sleep(ctx, checkInterval/2); err != nil {
			return st, err
		}
	}
}

// newUUID returns a random UUID (version 4, RFC 9562).
func newUUID() (u gtid.UUID) {
	_, _ = rand.Read(u[:]) // never fails
	u[6], u[8] = u[6]&0x0f|0x40, u[8]&0x3f|0x80
	return u
}

// onStart validates the source server, and records it in the log as the replication source.
func (f *Replicator) onStart(ctx context.Context, _ paxos.NodeID, req api.FollowStart) (paxos.Instance, error) {
	// Check this before probing the source, because the probe would end a running replication stream.
	current, _ := f.o.Journal.Settings()
	if err := checkNotReplicating(current); err != nil {
		return 0, err
	}
	if err := f.checkCopyIsOpen(ctx); err != nil {
		return 0, err
	}
	sealed, err := f.o.Secret.Seal(passwordLabel, []byte(req.Password))
	if err != nil {
		return 0, err
	}
	st := State{Host: req.Host, Port: req.Port, User: req.User, Password: sealed, CA: req.CA, Others: req.Others, GTIDs: req.GTIDs, File: req.File,
		Position: max(4, req.Position), TLS: endpoint.TLSMode(req.TLS), Pins: req.Pins}
	st.Filter = filter.Filter{Include: req.Include, Exclude: req.Exclude}
	if err := st.Filter.Validate(); err != nil {
		return 0, api.BadRequest("bad_filter", err.Error(), "a pattern is db or db.table, where * matches any characters")
	}
	if i := slices.IndexFunc(st.Addrs(), f.o.IsOwnAddr); i >= 0 {
		return 0, api.Refused("own_member", st.Addrs()[i]+" is a port of this cluster", "specify the other server")
	}
	pins, err := firstPins(ctx, st)
	if err != nil {
		return 0, sourceRefuses(err)
	}
	st.Pins = cmp.Or(st.Pins, pins)
	a, err := f.probeSource(ctx, &st, &req)
	if err != nil {
		return 0, err
	}
	if st.byPosition() {
		st.UUID, st.Numbers = a.uuid, newUUID().String()
	}
	if !req.Back {
		if st.Protected, err = f.protectedAtStart(ctx); err != nil {
			return 0, err
		}
	}
	st.Filter.IgnoreCase = a.lowerCase != 0
	events, err := f.mirror.eventsAtStart(ctx)
	if err != nil {
		return 0, err
	}
	if st.GTIDs, err = storeSet(ctx, f.o.Change, st.GTIDs); err != nil {
		return 0, err
	}
	at, err := f.change(ctx, func(now *journal.Settings) (entry.Change, error) {
		if err := cmp.Or(checkNotReplicating(now), checkStored(now, st.GTIDs)); err != nil {
			return entry.Change{}, err
		}
		c := endImport(req.By, now)
		err := errors.Join(stateKey.Set(&c, st), eventsKey.Set(&c, events))
		finalReportKey.Unset(&c, now)
		lockedKey.Unset(&c, now)
		standbys.Forget(&c, now)
		if req.Back {
			err = errors.Join(err, settings.MarkSuperseded(&c, now))
		}
		return c, err
	})
	if err == nil && st.Primary { // report before the command returns; the reporter repeats that, and shows a refusal
		_ = f.account.withSource(st, func(src *source) error { return f.report(ctx, src, binlogserver.StandbyReplicates) })
	}
	return at, err
}

// checkNotReplicating returns an error if the cluster already has a replication source.
func checkNotReplicating(s *journal.Settings) error {
	if st, ok := ReadState(s); ok {
		return api.Refused("follows_already", "the cluster already replicates from "+st.Addr(), "stop that first with 'phxsql import abort'")
	}
	return nil
}

// probeSource verifies that the source's binary log can be read from the required position, and
// sets st.Anchor and st.Primary.
func (f *Replicator) probeSource(ctx context.Context, st *State, req *api.FollowStart) (sourceInfo, error) {
	creds := st.login(req.Password)
	src, err := openSource(creds)
	if err != nil {
		return sourceInfo{}, sourceRefuses(err)
	}
	defer src.close()
	a, err := src.info(ctx)
	if err != nil {
		return a, sourceRefuses(err)
	}
	if err := a.validate(req); err != nil {
		return a, err
	}
	values, err := importer.Settings(ctx, src.db)
	if err != nil {
		return a, sourceRefuses(err)
	}
	st.Settings = settingSums(values)
	if req.Back {
		if err := f.checkNoErrantTransactions(ctx, *st, src); err != nil {
			return a, err
		}
	}
	trial := *st
	trial.UUID, trial.Numbers = a.uuid, newUUID().String()
	r, err := f.dump(ctx, trial, creds, a)
	if err == nil {
		defer r.conn.Close() //nolint:errcheck // the connection was only used as a probe
		_ = r.conn.SetDeadline(time.Now().Add(dialTimeout))
		err = r.readStart()
		st.Anchor, st.Primary = r.anchor(), r.events.trusted
	}
	if errors.Is(err, ErrPurged) {
		return a, api.Refused("source_purged", err.Error(), "increase the binary log retention on the source, and run the import again")
	}
	if err != nil {
		return a, cmp.Or(f.checkUnusedGTIDs(ctx, *st, src, a), sourceRefuses(err))
	}
	return a, nil
}

// checkUnusedGTIDs looks for one reason why a source refuses to send its binary log: the source ran
// RESET MASTER after an earlier import. For example, the cluster has uuid:1-100 from that import,
// but the source's gtid_executed is now uuid:1-5. The result is an error that explains this
// situation, or nil if that is not the reason.
func (f *Replicator) checkUnusedGTIDs(ctx context.Context, st State, src *source, a sourceInfo) error {
	uuid, invalid := gtid.ParseUUID(a.uuid)
	has, err := src.end(ctx)
	if st.byPosition() || invalid != nil || err != nil {
		return nil //nolint:nilerr // the caller reports the error that it already has
	}
	own := gtid.Source{UUID: uuid}
	unused := renamed(historyOf(f.o.Journal).inEffect(), own, own)
	unused.Subtract(has.executed)
	if unused.Empty() {
		return nil
	}
	return api.Refused("gtids_reused",
		"the source's binary log was reset, and it will reuse GTIDs that the cluster has from an earlier import: "+unused.String(),
		"repeat the import when the source's gtid_executed includes them; or import into a new cluster")
}

// checkNoErrantTransactions returns an error if this cluster has transactions that the source never
// received. It is called when a former primary cluster starts to replicate from the cluster that
// has replaced it.
func (f *Replicator) checkNoErrantTransactions(ctx context.Context, st State, src *source) error {
	has, err := src.end(ctx)
	if err != nil {
		return err
	}
	had, err := st.initial()
	if err != nil {
		return err
	}
	errant := f.o.Journal.Executed()
	errant.Subtract(had)
	errant.Subtract(has.executed)
	if errant.Empty() {
		return nil
	}
	return api.Refused("has_more", "the other cluster has taken over without these transactions of this one: "+errant.String(),
		"inspect them with 'phxsql log find', and repeat those that you need on the other cluster; this cluster needs a new copy to replicate from it")
}

// FollowStatus returns the state of the import, as the leader has announced it.
func (f *Replicator) FollowStatus(context.Context) (api.FollowStatus, error) {
	status := f.Status()
	if status == nil {
		return api.FollowStatus{Ended: f.ended(), Security: f.security()}, nil
	}
	for _, m := range f.o.Peers.All(peers.AliveFor) {
		if announced := m.Member.Follow; !status.Leading && announced != nil && (announced.Leading || announced.Connected || announced.Problem != nil) {
			status = announced
		}
	}
	st := withPause(*status, f.paused())
	st.Security = f.security()
	return st, nil
}

var errNotReplicating = api.Refused("follows_nobody", "no import is replicating into the cluster", "'phxsql status' shows the master")
