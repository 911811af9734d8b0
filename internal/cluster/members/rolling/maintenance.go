package rolling

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/platform/hint"
	"github.com/phxsql/phxsql/internal/platform/retry"
)

// Drained is a member whose machine can be stopped.
type Drained struct {
	api.MemberStatus
	api.Harm
}

// BeginMaintenance takes a member out of service, and returns when its machine can be stopped.
func BeginMaintenance(ctx context.Context, c *api.Client, who string, o Options) (m Drained, err error) {
	began := time.Now()
	r := restarter{Options: o, client: c}
	if _, m.MemberStatus, err = r.findRunning(ctx, who); err != nil {
		return m, err
	}
	id := fmt.Sprint(m.ID)
	if _, err := api.SetMaintenance.Call(ctx, c, api.MaintenanceRequest{Member: id, DrainWait: o.DrainWait}); err != nil {
		return m, err
	}
	if m.MemberStatus, err = r.awaitDrained(ctx, m.MemberStatus); err != nil {
		return m, err
	}
	res, err := api.SetMaintenance.Call(ctx, c, api.MaintenanceRequest{Member: id, HarmedWithin: api.Seconds(time.Since(began))})
	if err != nil { // another member may have failed meanwhile
		return m, fmt.Errorf("%s has no clients, but do not stop it: %w", m.DisplayName(), err)
	}
	m.Harm = res.Harm
	fmt.Fprint(o.Out, m.DescribeHarm())
	if n := m.Maintenance.Interrupted; n > 0 {
		fmt.Fprintf(o.Out, "sessions that were interrupted in a transaction or statement: %d\n", n)
	}
	fmt.Fprintf(o.Out, "%s is in maintenance: it is safe to stop its machine\n", m.DisplayName())
	return m, nil
}

func (r *restarter) awaitDrained(ctx context.Context, m api.MemberStatus) (api.MemberStatus, error) {
	shown, begun := m.Service, false
	m, ok := r.awaitMember(ctx, m, func(_ api.Status, m api.MemberStatus) bool {
		if m.Service != shown {
			shown = m.Service
			fmt.Fprintf(r.Out, "%s %s\n", m.DisplayName(), shown.Describe())
		}
		begun = begun || m.Maintenance != nil
		return begun && (m.Maintenance == nil || (m.Service == api.ServiceDrained && !m.Master))
	})
	state := m.Service.Describe()
	switch {
	case ok && m.Maintenance == nil:
		return m, api.Refused("canceled", "the maintenance of "+m.DisplayName()+" was ended", "do not stop its machine")
	case ok:
		return m, nil
	case !m.Alive:
		state = "is unreachable"
	case m.Maintenance != nil && m.Maintenance.Obstacle != "":
		state = "is still the master: " + m.Maintenance.Obstacle
	}
	return m, hint.Add(fmt.Errorf("%s %s", m.DisplayName(), state), "repeat the command to go on waiting, or cancel with 'phxsql maintenance end MEMBER'")
}

// EndMaintenance waits until a member is up and has caught up, and brings it back into service.
func EndMaintenance(ctx context.Context, c *api.Client, who string, o Options) (api.MemberStatus, error) {
	r := restarter{Options: o, client: c}
	st, m, err := r.find(ctx, who)
	if err != nil {
		return m, err
	}
	_, r.hadMaster = st.CurrentMaster()
	if !r.mayEndMaintenance(st, m) {
		fmt.Fprintf(o.Out, "waiting until %s is up and has caught up\n", m.DisplayName())
	}
	m, ok := r.awaitMember(ctx, m, r.mayEndMaintenance)
	if !ok {
		return m, notBack(ctx, m)
	}
	if m.Service != "" { // an earlier release knows no maintenance
		if _, err := api.SetMaintenance.Call(ctx, c, api.MaintenanceRequest{Member: fmt.Sprint(m.ID), End: true}); err != nil {
			return m, err
		}
	}
	if m, ok = r.awaitMember(ctx, m, func(_ api.Status, m api.MemberStatus) bool { return m.Alive && !m.Leaving() }); !ok {
		return m, notBack(ctx, m)
	}
	fmt.Fprintf(o.Out, "%s serves clients\n", m.DisplayName())
	return m, nil
}

// mayEndMaintenance reports whether a member has caught up, or still has clients. Waiting for its lag would then
// let it close their connections.
func (r *restarter) mayEndMaintenance(st api.Status, m api.MemberStatus) bool {
	return r.hasReturned(st, m) || (m.Alive && m.Maintenance != nil && m.Service != api.ServiceDrained)
}

// awaitMember polls the status until done returns true for a member, and returns the member's last status. The
// time in which the member closes its connections or shuts mysqld down does not count toward the timeout, because
// the member limits those steps itself.
func (r *restarter) awaitMember(ctx context.Context, m api.MemberStatus, done func(api.Status, api.MemberStatus) bool) (api.MemberStatus, bool) {
	for deadline := time.Now().Add(r.Timeout); ; {
		limited, cancel := context.WithTimeout(ctx, r.Timeout)
		st, err := r.client.Status(limited)
		cancel()
		m.Alive = false
		for _, now := range st.Members {
			if err != nil || now.ID != m.ID {
				continue
			}
			m = now
			if done(st, m) {
				return m, true
			}
		}
		if m.Alive && (m.Service == api.ServiceWithdrawn || m.Service == api.ServiceDraining || m.Engine.State == "stopping") {
			deadline = time.Now().Add(r.Timeout)
		}
		if time.Now().After(deadline) || retry.Sleep(ctx, pollInterval) != nil {
			return m, false
		}
	}
}

// notBack returns the error for a wait that has ended before the member was back in service.
func notBack(ctx context.Context, m api.MemberStatus) error {
	if errors.Is(ctx.Err(), context.Canceled) {
		return api.Unavailable("not_back", "the command was interrupted while it waited for the member",
			"a restart that has begun finishes by itself; repeat the command when 'phxsql status' shows no problems")
	}
	state := "it is unreachable"
	if m.Alive {
		state = fmt.Sprintf("it is %s, %d transactions behind", m.State, m.LagTransactions)
	}
	return api.Unavailable("not_back", "it has not returned to service: "+state, "see its log and its problems in 'phxsql status', then repeat the command")
}
