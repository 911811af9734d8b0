package controlsim

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/cluster/failover/control"
	"github.com/phxsql/phxsql/internal/platform/retry"
	"github.com/phxsql/phxsql/paxos"
)

const commandTimeout = 15 * time.Second

// command is an operator's command in progress. Its context carries it through the nodes.
type command struct {
	kind     string
	operator string
	terminal context.Context // ends when the operator loses it
	target   *machine
	began    time.Time
	// admitted is when the leader last passed the command to the member whose maintenance it begins.
	admitted time.Time
	// affordable is set if nothing stood in the command's way when it began, and contested if another command
	// or an automatic switchover overlapped it.
	affordable, contested bool
	drained               bool // it has drained the master's sessions
}

type commandKey struct{}

// watchedLoop attributes each drain to the command that has caused it.
type watchedLoop struct {
	*control.Control
	n *node
}

func (l watchedLoop) Switchover(ctx context.Context, req control.SwitchRequest) error {
	w := l.n.w
	own, _ := ctx.Value(commandKey{}).(*command)
	before := read(w, func() int { return l.n.drains })
	isNeeded := ctx.Value(runnerKey{}) == nil || read(w, func() bool { return w.needsMove(req) })
	err := l.Control.Switchover(ctx, req)
	w.do(func() {
		w.note("node %d ends its switchover: %s", l.n.id, outcome(err))
		if !isNeeded && l.n.drains > before {
			w.violate("an operation moves the master role from node %d, although its goal has been reached", l.n.id)
		}
		if own != nil && l.n.drains > before {
			own.drained = true
		}
	})
	return err
}

// moveAutomatically is a switchover that package placement asks for. It is checked like an operator's.
func (n *node) moveAutomatically(ctx context.Context, to paxos.NodeID) error {
	return n.runCommand(ctx, "", "automatic move to", n.w.machine(to))
}

func outcome(err error) string {
	if err == nil {
		return "ok"
	}
	return api.ToError(err).Name
}

func (w *world) execute(st step) {
	target := read(w, func() *machine {
		if st.member == 0 && w.leader != nil {
			return w.leader.machine
		}
		return w.machine(max(st.member, 1))
	})
	switch {
	case st.kind == "stop if safe":
		w.do(func() { w.stopSafeMachines(st.lasts) })
	case isCommand(st.kind):
		w.operate(st, target)
	default:
		w.do(func() { w.disturb(st, target) })
	}
}

// stopSafeMachines does what the operator has been told is safe. It is a fault only if one has broken the promise.
func (w *world) stopSafeMachines(downtime time.Duration) {
	for _, m := range w.machines {
		if !m.isSafe() {
			continue
		}
		if len(w.faults) > 0 {
			w.faults = append(w.faults, time.Now())
		}
		m.node.exit(downtime)
	}
}

// condition returns the end of a fault or condition that begins now.
func (w *world) condition(lasts time.Duration) time.Time {
	end := time.Now().Add(lasts)
	if end.After(w.conditionsEnd) {
		w.conditionsEnd = end
	}
	return end
}

func (w *world) disturb(st step, m *machine) {
	if m.node == nil {
		return
	}
	w.note("%s %d (%v)", st.kind, m.id, st.lasts)
	if slices.Contains(faultKinds, st.kind) {
		m.faulty = true
		w.faults = append(w.faults, time.Now())
	}
	switch st.kind {
	case "crash":
		m.node.exit(st.lasts)
	case "crash mysqld":
		server{m.node}.Kill(nil)
	case "terminate":
		m.node.terminate.Send()
	case "isolate":
		m.isolated = w.condition(st.lasts)
	case "stall":
		m.stalled = w.condition(st.lasts)
	case "fill disk":
		m.lowDisk = w.condition(st.lasts)
	case "alter table":
		m.unverified = w.condition(st.lasts)
	case "long operation":
		if n := w.master(); n != nil && !holds(n.postponed) {
			n.operation = w.condition(st.lasts)
		}
	case "delay announcements":
		m.slowAnnouncements = w.condition(st.lasts)
	}
}

// operate sends a command to one of the running members, and checks the result.
func (w *world) operate(st step, target *machine) {
	running := read(w, w.runningMembers)
	if len(running) == 0 {
		return
	}
	terminal := w.ctx
	if st.terminalLasts > 0 {
		var cancel context.CancelFunc
		terminal, cancel = context.WithCancel(terminal)
		defer time.AfterFunc(st.terminalLasts, cancel).Stop()
		defer cancel()
	}
	_ = running[st.via%len(running)].runCommand(terminal, st.operator, st.kind, target) // the checker has judged the result
}

func (n *node) runCommand(ctx context.Context, operator, kind string, target *machine) error {
	w, c := n.w, &command{kind: kind, operator: operator, terminal: ctx, target: target, began: time.Now()}
	ctx = api.Caller{}.WithAuthor(ctx, operator)
	ctx, stop := n.whileRunning(context.WithValue(ctx, commandKey{}, c))
	defer stop()
	ctx, cancel := context.WithTimeout(ctx, commandTimeout)
	defer cancel()
	w.do(func() {
		w.note("> %s %d, through node %d", kind, target.id, n.id)
		w.beginCommand(c)
	})
	err := n.serve(ctx, c)
	w.do(func() {
		w.note("< %s %d: %s", kind, target.id, outcome(err))
		w.checkResult(c, err)
	})
	return err
}

func (n *node) serve(ctx context.Context, c *command) (err error) {
	who := fmt.Sprint(c.target.id)
	switch c.kind {
	case "switchover":
		_, err = n.operations.Switchover(ctx, api.SwitchoverRequest{})
	case "switchover to":
		_, err = n.operations.Switchover(ctx, api.SwitchoverRequest{To: who})
	case "automatic move to":
		err = n.planned.MoveTo(ctx, c.target.id)
	case "begin maintenance":
		err = n.beginMaintenance(ctx, c)
	case "end maintenance":
		_, err = n.restarter.SetMaintenance(ctx, api.MaintenanceRequest{Member: who, End: true})
		n.w.await(heartbeat, func() bool { return c.target.node == nil || c.target.node.departure.State() == api.ServiceServing })
	case "restart":
		_, err = n.restarter.RestartMember(ctx, api.RestartRequest{Member: who})
	case "remove":
		_, err = n.members.RemoveMember(ctx, who, false)
	case "make learner", "make voter":
		_, err = n.members.ChangeRole(ctx, who, strings.TrimPrefix(c.kind, "make "))
	case "pause":
		_, err = n.pauses.Pause(ctx, api.PauseRequest{For: api.Seconds(time.Hour)})
	case "resume":
		_, err = n.pauses.Pause(ctx, api.PauseRequest{})
	case "cancel operation":
		err = n.cancelOperation(ctx, c)
	default:
		err = n.order(ctx, c)
	}
	return err
}

// beginMaintenance uses the route for maintenance that records no operation.
func (n *node) beginMaintenance(ctx context.Context, c *command) error {
	w, m := n.w, c.target
	req := api.MaintenanceRequest{Member: fmt.Sprint(m.id)}
	var request *maintenance
	w.do(func() {
		request = w.requestMaintenance(m, c.operator)
		request.isRevoked = request.isRevoked || w.isEnding(m, c.operator)
	})
	defer w.do(func() { request.ended = time.Now() })
	if _, err := n.restarter.SetMaintenance(ctx, req); err != nil {
		return err
	}
	w.do(func() { w.checkMaintenanceAccepted(m, c.began) })
	drained, _ := retry.Within(ctx, 3*time.Second, 200*time.Millisecond, func() (bool, error) {
		s, _ := api.FindMember(n.status(), req.Member)
		return s.Maintenance != nil && s.Service == api.ServiceDrained && !s.Master, nil
	})
	if !drained {
		return api.Unavailable("not_drained", "the operator has stopped waiting", "")
	}
	if _, err := n.restarter.SetMaintenance(ctx, req); err != nil {
		return err
	}
	w.do(func() { w.promise(m, request, c.admitted) })
	return nil
}
