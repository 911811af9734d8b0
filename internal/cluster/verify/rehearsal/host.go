package rehearsal

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"time"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/cluster/peers"
	"github.com/phxsql/phxsql/internal/platform/keystore"
	"github.com/phxsql/phxsql/internal/platform/telemetry"
	"github.com/phxsql/phxsql/paxos"
)

// The peer calls of a rehearsal.
var (
	callStart = peers.Declare[api.RehearsalRequest, api.RehearsalStarted]("rehearsal.start") // to the host
	callGet   = peers.Declare[api.RehearsalQuery, api.Rehearsal]("rehearsal.get")            // the member's latest; its ID is empty if there is none
	callStop  = peers.Declare[api.RehearsalTarget, api.Rehearsal]("rehearsal.stop")          // to the host; see Host.Stop
)

// stopWait is shorter than the timeout of the route that stops a rehearsal.
const stopWait = 90 * time.Second

// Options configures a Host.
type Options struct {
	Self   paxos.NodeID
	Name   string
	Peers  *peers.Peers
	Status func(context.Context) (api.Status, error)
	// File holds the member's latest rehearsal.
	File     string
	Keys     *keystore.Store
	Follower Follower
	Import   Import
	Logger   *slog.Logger
}

// Host runs the rehearsals of one member, and serves the admin API for those of all members. The cluster stores
// nothing about a rehearsal, so its end needs no cleanup on other members. It is safe for concurrent use.
type Host struct {
	o       Options
	started chan *run

	mu     sync.Mutex
	latest *run // nil if this member has never been a host
}

// NewHost loads the member's latest rehearsal, and registers the peer calls.
func NewHost(o Options) *Host {
	h := &Host{o: o, started: make(chan *run, 1)}
	saved, found, err := keystore.Load[api.Rehearsal](o.Keys, o.File)
	if err != nil {
		o.Logger.Warn("report of the latest rehearsal not read", telemetry.KeyError, err)
	}
	if found {
		h.latest = restoredRun(saved)
	}
	callStart.Handle(o.Peers, h.onStart)
	callGet.Handle(o.Peers, h.onGet)
	callStop.Handle(o.Peers, h.onStop)
	return h
}

// Run runs the rehearsals that this member has accepted, until ctx ends.
func (h *Host) Run(ctx context.Context) {
	for {
		select {
		case r := <-h.started:
			r.perform(ctx)
		case <-ctx.Done():
			return
		}
	}
}

// Start chooses a host and starts a rehearsal there. It can be called on any member.
func (h *Host) Start(ctx context.Context, req api.RehearsalRequest) (res api.RehearsalStarted, err error) {
	if h.o.Import.Active() {
		err = callStart.CallLeader(ctx, h.o.Peers, req, &res)
		return res, err
	}
	st, err := h.o.Status(ctx)
	if err != nil {
		return res, err
	}
	latest, _ := h.find(ctx, api.RehearsalQuery{}) // there may be none
	hosts, err := chooseHosts(st, req.Member, failedHost(latest))
	if err != nil {
		return res, err
	}
	err = askInTurn(hosts, func(id paxos.NodeID) error { return callStart.Call(ctx, h.o.Peers, id, req, &res) })
	return res, err
}

// askInTurn asks each host until one accepts, because another may have the space, the memory or the installation.
// If none does, it returns the refusal of the most suitable one.
func askInTurn(hosts []api.MemberStatus, start func(paxos.NodeID) error) (refusal error) {
	for _, m := range hosts {
		err := start(m.ID)
		if err == nil {
			return nil
		}
		if refusal == nil {
			refusal = err
		}
	}
	return refusal
}

// failedHost returns the host of a rehearsal that was interrupted, unless the operator did that.
func failedHost(r api.Rehearsal) paxos.NodeID {
	if slices.Contains([]string{"", errStopped.Error(), errAbandoned.Error()}, string(r.Interrupted)) {
		return 0
	}
	return r.Member
}

// chooseHosts returns the members that may be the host, the most suitable first.
func chooseHosts(st api.Status, who string, failed paxos.NodeID) ([]api.MemberStatus, error) {
	unfit := func(m api.MemberStatus) bool { return !m.Alive || m.State != api.StateFollower }
	if who != "" {
		m, err := api.FindMember(st.Members, who)
		if err == nil && unfit(m) {
			err = api.Refused("not_follower", m.DisplayName()+" is not a running follower", "choose a follower or a learner from 'phxsql status'")
		}
		if err != nil {
			return nil, err
		}
		return []api.MemberStatus{m}, nil
	}
	hosts := slices.DeleteFunc(slices.Clone(st.Members), unfit)
	if len(hosts) == 0 {
		return nil, api.Refused("not_follower", "a rehearsal needs a running follower, but the cluster has none", "add a member with the role learner")
	}
	// Among voters, prefer the last, which is the least likely to become the master.
	slices.Reverse(hosts)
	slices.SortStableFunc(hosts, func(a, b api.MemberStatus) int { return cmp.Compare(drawback(a, failed), drawback(b, failed)) })
	return hosts, nil
}

func drawback(m api.MemberStatus, failed paxos.NodeID) int {
	switch {
	case m.ID == failed:
		return 3
	case m.Backup != nil && (m.Backup.FullBackupProgress != nil || m.Backup.TrialRunning):
		return 2
	case api.RoleOf(m.Role) == paxos.Voter:
		return 1
	}
	return 0
}

func (h *Host) onStart(ctx context.Context, _ paxos.NodeID, req api.RehearsalRequest) (api.RehearsalStarted, error) {
	r := newRun(&h.o, time.Duration(req.For))
	previous, err := h.claim(r)
	if err != nil {
		return api.RehearsalStarted{}, err
	}
	// Each host shows its claim before it asks the others, so two hosts cannot both begin.
	others, _ := callGet.AskOthers(ctx, h.o.Peers, api.RehearsalQuery{Brief: true})
	if i := slices.IndexFunc(others, running); i >= 0 {
		err = alreadyRunning(others[i])
	} else {
		r.subject, err = h.subjectOf(ctx, req)
	}
	if err != nil {
		h.mu.Lock()
		defer h.mu.Unlock()
		h.latest = previous
		close(r.done)
		return api.RehearsalStarted{}, err
	}
	r.renew(r.ticket)
	h.started <- r
	return api.RehearsalStarted{ID: r.get().ID, Ticket: r.ticket}, nil
}

// claim makes r the member's latest rehearsal unless another is running, and returns the previous one.
func (h *Host) claim(r *run) (previous *run, err error) {
	h.mu.Lock()
	defer h.mu.Unlock()
	previous = h.latest
	if previous != nil && running(previous.get()) {
		return nil, alreadyRunning(previous.get())
	}
	h.latest = r
	return previous, nil
}

func (h *Host) subjectOf(ctx context.Context, req api.RehearsalRequest) (subject, error) {
	if !h.o.Import.Active() {
		return newCandidate(ctx, &h.o.Follower, req)
	}
	if req != (api.RehearsalRequest{For: req.For}) {
		return nil, api.Refused("importing", "during an import, a rehearsal compares the source server with the cluster's leader",
			"specify no member, candidate or buffer pool")
	}
	return newImported(h.o.Import, h.o.Follower.Server)
}

func running(r api.Rehearsal) bool { return r.ID != "" && r.Phase != api.RehearsalEnded }

func alreadyRunning(r api.Rehearsal) error {
	return api.Refused("rehearsal_running", "a rehearsal is already running on "+r.Host, "wait for it, or run 'phxsql engine rehearse stop'")
}

func (h *Host) own(id string) *run {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.latest == nil || (id != "" && id != h.latest.get().ID) {
		return nil
	}
	return h.latest
}

// Get returns a rehearsal of any member.
func (h *Host) Get(ctx context.Context, q api.RehearsalQuery) (api.Rehearsal, error) {
	found, err := h.find(ctx, q)
	if err != nil || q.Brief {
		return found, err
	}
	var full api.Rehearsal
	if err := callGet.Call(ctx, h.o.Peers, found.Member, api.RehearsalQuery{ID: found.ID}, &full); err != nil {
		return full, err
	}
	if full.ID == "" {
		return full, api.Unavailable("no_rehearsal", "a later rehearsal has replaced the report", "try again")
	}
	return full, nil
}

// find returns the brief form of the rehearsal that a query selects.
func (h *Host) find(ctx context.Context, q api.RehearsalQuery) (found api.Rehearsal, err error) {
	q.Brief = true
	var silent error
	for _, reply := range callGet.AskEach(ctx, h.o.Peers, h.o.Peers.Nodes(), q) {
		switch r := reply.Value; {
		case reply.Err != nil:
			silent = errors.Join(silent, fmt.Errorf("member %d does not respond", reply.Node))
		case running(r), !running(found) && r.Began.After(found.Began):
			found = r
		}
	}
	switch {
	case found.ID != "":
		return found, nil
	case silent != nil:
		return found, api.NotFound("no_rehearsal", "no running member has the rehearsal: "+api.OneLine(silent.Error()), "try again when its host is running")
	}
	return found, api.NotFound("no_rehearsal", "no member has a rehearsal", "start one with 'phxsql engine rehearse'")
}

func (h *Host) onGet(_ context.Context, _ paxos.NodeID, q api.RehearsalQuery) (api.Rehearsal, error) {
	r := h.own(q.ID)
	if r == nil {
		return api.Rehearsal{}, nil
	}
	r.renew(q.Renew)
	if q.Brief {
		return brief(r.get()), nil
	}
	return r.get(), nil
}

func brief(r api.Rehearsal) api.Rehearsal {
	r.Report.Omitted += len(r.Report.Statements)
	r.Report.Statements = nil
	return r
}

// Stop ends a rehearsal of any member, and returns its brief form when the candidate and its data are gone. If
// the last samples take longer than stopWait, the rehearsal that it returns is still running.
func (h *Host) Stop(ctx context.Context, t api.RehearsalTarget) (api.Rehearsal, error) {
	found, err := h.find(ctx, api.RehearsalQuery{ID: t.ID})
	if err != nil || !running(found) {
		return found, err
	}
	var ended api.Rehearsal
	err = callStop.Call(ctx, h.o.Peers, found.Member, api.RehearsalTarget{ID: found.ID}, &ended)
	return ended, err
}

func (h *Host) onStop(ctx context.Context, _ paxos.NodeID, t api.RehearsalTarget) (api.Rehearsal, error) {
	r := h.own(t.ID)
	if r == nil {
		return api.Rehearsal{}, api.NotFound("no_rehearsal", "the rehearsal has already been replaced", "")
	}
	r.stop()
	select {
	case <-r.done:
		return brief(r.get()), nil
	case <-time.After(stopWait):
		return brief(r.get()), nil
	case <-ctx.Done():
		return api.Rehearsal{}, ctx.Err()
	}
}

func newID() string { return rand.Text()[:12] }
