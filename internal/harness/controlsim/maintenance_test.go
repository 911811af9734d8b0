package controlsim

import (
	"slices"
	"strings"
	"time"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/platform/problem"
	"github.com/phxsql/phxsql/internal/platform/retry"
)

// reportTime is how long the status may take to report a member that is left out.
const reportTime = 7 * time.Second

// maintenance is one operator's request for the maintenance of a machine.
type maintenance struct {
	owner string
	ended time.Time // when the request had its result, or zero
	// isSafe is set from "it is safe to stop its machine" until the owner begins to end the maintenance.
	isSafe bool
	// isRevoked is set once the owner has begun to end it, and isWithdrawn once that has succeeded.
	isRevoked, isWithdrawn bool
	hasFailed              bool // its recorded operation has failed
}

func (m *machine) isSafe() bool {
	return slices.ContainsFunc(m.maintenance, func(r *maintenance) bool { return r.isSafe })
}

// revokes reports whether a command can end an owner's maintenance of a machine.
func (c *command) revokes(m *machine, owner string) bool {
	isOwn := (c.kind == "end maintenance" || c.kind == "order end of maintenance") && c.operator == owner
	return c.target == m && (isOwn || c.kind == "order end of any maintenance")
}

func (w *world) requestMaintenance(m *machine, owner string) *maintenance {
	r := &maintenance{owner: owner}
	r.isRevoked = slices.ContainsFunc(w.commands, func(c *command) bool { return c.revokes(m, owner) })
	m.maintenance = append(m.maintenance, r)
	return r
}

// isEnding reports whether a running operation ends an owner's maintenance. It cannot tell that a request through the
// unrecorded route is later than itself.
func (w *world) isEnding(m *machine, owner string) bool {
	return slices.ContainsFunc(w.runningOperations(), func(op *operation) bool {
		return op.Kind == api.OperationEndMaintenance && op.Target == m.id && (op.By == owner || op.AcceptOtherOwner)
	})
}

func (w *world) revokePromises(c *command) {
	for _, r := range c.target.maintenance {
		if c.revokes(c.target, r.owner) {
			r.isSafe, r.isRevoked = false, true
		}
	}
}

// promise records that an operator is told that the machine is safe to stop.
func (w *world) promise(m *machine, r *maintenance, admitted time.Time) {
	if !r.isRevoked {
		w.checkAbsence(m, "is safe to stop", admitted)
		r.isSafe = true
	}
}

// withdrawMaintenance records the success of a command that was given at the time asked.
func (w *world) withdrawMaintenance(m *machine, owner string, anyOwner bool, asked time.Time) {
	for _, r := range m.maintenance {
		if (r.owner == owner || anyOwner) && !r.ended.IsZero() && r.ended.Before(asked) && w.foreseeable(asked) {
			r.isWithdrawn = true
		}
	}
}

// checkPromises runs at each heartbeat.
func (w *world) checkPromises() {
	for _, m := range w.machines {
		for _, r := range m.maintenance {
			if r.isSafe && m.node != nil && !m.node.departure.Leaving() {
				r.isSafe = false
				w.violate("node %d is back in service, although %s was told that it is safe to stop", m.id, r.owner)
			}
		}
	}
}

// checkNobodyIsLeftOut runs when all operations and faults have ended.
func (w *world) checkNobodyIsLeftOut() {
	isOut := func(n *node) bool { return n.departure.Leaving() }
	if !slices.ContainsFunc(read(w, w.runningMembers), isOut) {
		return
	}
	_ = retry.Sleep(w.ctx, reportTime)
	nodes := read(w, w.runningMembers)
	for i, n := range nodes {
		if isOut(n) {
			st := nodes[(i+1)%len(nodes)].clusterStatus()
			w.do(func() { w.checkReason(n.machine, st) })
		}
	}
}

// checkReason checks that an operator wants a machine out of service, and that the status says so. If only failed
// requests remain, the status must have a problem.
func (w *world) checkReason(m *machine, st api.Status) {
	shown := st.Members[slices.IndexFunc(st.Members, func(s api.MemberStatus) bool { return s.ID == m.id })]
	wanted := slices.DeleteFunc(slices.Clone(m.maintenance), func(r *maintenance) bool { return r.isWithdrawn })
	isNamed := func(r *maintenance) bool {
		return !r.hasFailed && slices.ContainsFunc(shown.Notices, func(p api.Problem) bool { return strings.Contains(p.Reason, r.owner) })
	}
	switch {
	case len(wanted) == 0:
		w.violate("node %d is left out, although nobody wants its maintenance", m.id)
	case slices.ContainsFunc(shown.Problems, func(p api.Problem) bool { return p.Name == problem.MemberLeftOut }):
		w.outcomes["a member is reported as left out"]++
	case !slices.ContainsFunc(wanted, isNamed):
		w.violate("node %d is left out, and the status does not say why", m.id)
	}
}
