package proxy

import (
	"context"
	"errors"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/phxsql/phxsql/internal/proxy/protocol"
	"github.com/phxsql/phxsql/internal/proxy/state"
	"github.com/phxsql/phxsql/internal/proxy/statement"
)

// forecastRounds is how often Foresee examines a session at most.
const forecastRounds = 10

// Forecast describes a planned operation for Foresee. Members exchange it as JSON.
type Forecast struct {
	// Target is the next master. If it is 0, this node leaves instead.
	Target uint64 `json:"target"`
	// Alternatives are the members that may be chosen instead of Target.
	Alternatives []uint64 `json:"alternatives,omitempty"`
	// Wait is how long a session may take to finish its work, or to release what it holds.
	Wait time.Duration `json:"wait"`
	// Final is set if the drain is over, so that even a short transaction would be interrupted.
	Final bool `json:"final"`
	// Writers is the number of sessions that will need a connection to the next master.
	Writers int `json:"writers,omitempty"`
	// Postpones is set if the switchover waits for the sessions that it would harm. Their next work is then postponed
	// like that of Postponement.Connections.
	Postpones bool `json:"postpones,omitempty"`
}

// The reasons for which a session's work is at risk.
const (
	whyOpaque      = "the proxy cannot read its commands"
	whyTransaction = "[transaction] it has an open transaction"
	whyStatement   = "[transaction] it is running a statement"
	whyResult      = "[unknown_outcome] it has not read its whole result"
	whyProcedure   = "[unknown_outcome] it is running a procedure, which is not repeated, and may have committed a part of its changes"
	whyReader      = "[binlog_reader] it reads the binary log from this member, and must resume on another"
)

// Foresee returns the sessions of this node that an operation would harm. It harms none itself.
func (p *Proxy) Foresee(ctx context.Context, f Forecast) ([]Harm, error) {
	var watched []*prospect
	crowded := p.lacksRoomFor(f.Writers)
	for _, s := range slices.Concat(p.rw.all(), p.ro.all()) {
		s.mu.Lock()
		watched = append(watched, &prospect{s: s, Forecast: f, finished: s.drainer.finished, crowded: crowded})
		s.mu.Unlock()
	}
	for end := time.Now().Add(f.Wait); ; {
		var round sync.WaitGroup // concurrent sessions share one inspection of the server
		for _, x := range watched {
			round.Go(func() { x.examine(ctx) })
		}
		round.Wait()
		watched = slices.DeleteFunc(watched, func(x *prospect) bool { return x.harm.Reason == "" })
		if !slices.ContainsFunc(watched, func(x *prospect) bool { return !x.harm.Resumes }) ||
			!time.Now().Before(end) || !await(nil, ctx.Done(), f.Wait/forecastRounds) {
			break
		}
	}
	var list []Harm
	for _, x := range watched {
		list = append(list, x.harm)
		if f.Postpones {
			p.postponement.Load().noteLongWork(x.s)
		}
	}
	return list, ctx.Err()
}

// prospect is what Foresee expects for one session.
type prospect struct {
	Forecast
	s        *session
	finished uint32 // the first value of drainer.finished
	crowded  bool   // see lacksRoomFor
	harm     Harm   // has no reason if the session is safe
}

func (x *prospect) examine(ctx context.Context) {
	s := x.s
	s.mu.Lock()
	defer s.mu.Unlock()
	s.waitUntil(ctx, func() bool { return !s.runsOwnQuery() })
	switch {
	case s.ending != nil || s.migration.stage != attached || s.handshake.Phase < protocol.PhaseCommand,
		s.role == roleForwarded || s.role == roleLink, // the client's node examines it
		s.readsBinaryLog() && x.Target != 0:
		x.harm = Harm{}
	case s.readsBinaryLog():
		x.harm = interruptedReader
	case x.Target == 0:
		x.harm = x.atDismissal()
	case s.port.rw:
		x.harm = x.atSwitchover(ctx)
	default:
		x.harm = x.atPromotion()
	}
	x.harm.Client = s.describeClient()
}

// runsOwnQuery reports whether the proxy is using an idle client's connection. The caller holds mu.
func (s *session) runsOwnQuery() bool {
	return s.dispatcher.busy && s.migration.stage == attached && !s.needsServer() && !s.conversation.ClientBusy()
}

// interruptedReader is the harm of a reader of the binary log whose node leaves.
var interruptedReader = Harm{Closed: true, Resumes: true, Reason: whyReader}

// closedFor returns the harm of a session that is closed if there is an obstacle.
func closedFor(obstacle error) Harm {
	if obstacle == nil {
		return Harm{}
	}
	return Harm{Closed: true, Reason: presentTense.Replace(obstacle.Error())}
}

var presentTense = strings.NewReplacer("] it held ", "] it holds ", "] it had ", "] it has ")

// unfinishedWork describes the transaction or statement that the session would not finish in time, or returns "".
// The caller holds mu, as for all following methods.
func (x *prospect) unfinishedWork() string {
	switch d := &x.s.drainer; {
	case d.finished != x.finished && !x.Final:
		return ""
	case x.s.isPostponed(): // its transaction is still empty
		return ""
	case d.inTransaction():
		return whyTransaction
	case d.working() || x.s.needsServer():
		return whyStatement
	}
	return ""
}

// holds returns an Obstacle if the session is known to hold a lock or another resource.
func (x *prospect) holds() error {
	s := x.s
	if !s.role.tracksState() || s.dispatcher.busy || s.handshake.Phase != protocol.PhaseCommand {
		return nil
	}
	return s.dispatcher.state.Holds()
}

func (x *prospect) atDismissal() Harm {
	if why := x.unfinishedWork(); why != "" {
		return Harm{Closed: true, Reason: why}
	}
	return closedFor(x.holds())
}

// atPromotion examines a session of the read-only port.
func (x *prospect) atPromotion() Harm {
	s := x.s
	switch p := s.port.proxy; {
	case x.Target != p.opt.Node && !slices.Contains(x.Alternatives, p.opt.Node):
	case x.holds() != nil && s.dispatcher.state.LocksTables():
		return Harm{Closed: true, Uncertain: true, Reason: "[lock] it has locked tables on a possible next master, and is ended if it blocks a write"}
	case x.holds() != nil && s.dispatcher.state.HoldsBackupLock():
		return Harm{Closed: true, Uncertain: true, Reason: "[lock] it holds the backup lock on a possible next master, and may block its promotion"}
	case s.target.Kind == RouteLocal && x.crowded:
		return Harm{Closed: true, Uncertain: true, Reason: "[unavailable] the next master needs some readers' connections; see engine.max_connections"}
	}
	return Harm{}
}

// lacksRoomFor reports whether further writers on the local server would displace readers.
func (p *Proxy) lacksRoomFor(writers int) bool {
	return writers > 0 && p.opt.ServerSessions != nil && len(p.localReaders())+writers > p.opt.ServerSessions()
}

// atSwitchover examines a session of the read-write port. It releases mu while it examines an idle one.
func (x *prospect) atSwitchover(ctx context.Context) Harm {
	s := x.s
	if s.handshake.Phase == protocol.PhaseOpaque {
		return Harm{Closed: true, Reason: whyOpaque}
	}
	if !s.migration.applies() {
		return Harm{}
	}
	if _, err := s.migration.password(); err != nil {
		return closedFor(err)
	}
	work := x.unfinishedWork()
	if s.dispatcher.ready() && (work != "" || !s.drainer.inTransaction()) {
		return x.whileIdle(ctx)
	}
	return x.whileBusy(work)
}

// whileBusy judges a session that has a command in progress, or is between the commands of a short transaction.
func (x *prospect) whileBusy(work string) Harm {
	s, d := x.s, &x.s.dispatcher
	if work != "" && s.isReceivingResult() {
		return Harm{Closed: true, Reason: whyResult}
	}
	if x.holds() != nil && s.migration.checkState() != nil {
		h := closedFor(s.migration.checkState())
		h.Uncertain = d.state.HasNamedLocks() && !d.state.LocksTables() && !d.state.HasTemporaryTables() // an idle session can keep those
		return h
	}
	switch {
	case work == "":
		return Harm{}
	case s.runsClientCommand() && d.command.MayRun(func(st statement.Statement) bool { return st.Kind == statement.Call }):
		return Harm{Closed: true, Uncertain: true, Reason: whyProcedure}
	}
	return Harm{Uncertain: true, Reason: work + ", which would have to run again on the next master"}
}

// runsClientCommand reports whether a server has the client's command, whose description can then be read. The caller
// holds mu.
func (s *session) runsClientCommand() bool {
	return s.role.tracksState() && s.handshake.Phase == protocol.PhaseCommand && !s.dispatcher.busy && s.conversation.ClientBusy()
}

// whileIdle puts the questions of a drain to the session.
func (x *prospect) whileIdle(ctx context.Context) (h Harm) {
	s := x.s
	s.dispatcher.acquire()
	s.mu.Unlock()
	defer s.mu.Lock()
	s.dispatcher.release(s.confine(func() error {
		_, err := s.migration.examine()
		o, isObstacle := errors.AsType[*state.Obstacle](err)
		switch {
		case !isObstacle:
			return err
		case o.Reason.Releasable():
			h = s.migration.foreseeEviction(ctx)
		default:
			h = closedFor(o)
		}
		return nil
	}))
	return h
}

// foreseeEviction returns the harm of a session that stays until its server is taken away. The caller has acquired
// the dispatcher.
func (m *migration) foreseeEviction(ctx context.Context) Harm {
	s, st := m.s, &m.s.dispatcher.state
	if err := m.checkState(); err != nil {
		return closedFor(err)
	}
	if err := st.ForeseePrograms(ctx, s.port.proxy.opt.Programs); err != nil || !st.HasLiveTransaction() || st.HasEmptyTransaction() {
		return closedFor(err)
	}
	replay, why := s.stages.replay.consider(s)
	transcript := &s.stages.replay.transcript
	if stallTimeout, _ := s.port.proxy.phaseLimits(true); replay != nil && transcript.TooSlow(stallTimeout) {
		replay, why = nil, state.ReplayLimit
	}
	switch {
	case replay != nil:
		return Harm{Uncertain: true, Reason: whyTransaction + ", which would be replayed unless its data has changed"}
	case st.HasTemporaryTables():
		return closedFor(st.Holds())
	}
	return Harm{Reason: whyTransaction + ", which cannot be replayed " + transcript.Loss(why).String()}
}
