package host

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"github.com/phxsql/phxsql/internal/consensus/replica"
	"github.com/phxsql/phxsql/paxos"
	"github.com/phxsql/phxsql/wal"
)

// ErrAlreadyBootstrapped is returned by Bootstrap if the member already has a membership.
var ErrAlreadyBootstrapped = errors.New("this member already belongs to a group")

// Bootstrap creates a Paxos group by writing its first membership into this member's log. The
// member must be running and have no membership yet. After the call, the member stands for
// election, and its membership entry becomes chosen. Call Bootstrap on one member only. Bootstrap
// resets the values set by SetCandidacy, so call SetCandidacy again afterward.
func (g *Group) Bootstrap(ctx context.Context, ms paxos.Members) error {
	refused, err := runInTurn(ctx, g, "bootstrap", func(*paxos.Core) error { return g.bootstrap(ms) })
	return cmp.Or(err, refused)
}

// Install tells the member that the application has restored a snapshot that covers the log up to
// the instance through. The member's log then continues after that instance. The restored state
// must be durable before the call. Install resets the values set by SetCandidacy, so call
// SetCandidacy again afterward.
func (g *Group) Install(ctx context.Context, through paxos.Instance, ms paxos.Members) error {
	refused, err := runInTurn(ctx, g, "install snapshot in", func(*paxos.Core) error { return g.install(through, ms) })
	return cmp.Or(err, refused)
}

// install implements Install. It runs within a turn of the event loop, and so blocks the group
// until the log is synced.
func (g *Group) install(through paxos.Instance, ms paxos.Members) error {
	r, answers, err := g.rep.Install(g.host.opt.Log, g.cfg, through, ms, g.host.opt.Clock())
	if err != nil {
		return fmt.Errorf("install snapshot in group %d: %w", g.id, err)
	}
	g.rep = r
	g.recent.reset()
	g.publishView(r.Core().Leadership(), new(r.Core().Members()), new(r.Integrity()))
	g.chosen.Store(uint64(through))
	g.chosenAdvanced.Send()
	for i := range answers {
		answers[i].Deliver()
	}
	return nil
}

// bootstrap implements Bootstrap within a turn of the event loop. It appends the membership to the
// log, and then opens a new replica from the log, as at process start. No sync is needed here: the
// log is written in order, so the sync for the first promise or vote also makes the membership
// durable.
func (g *Group) bootstrap(ms paxos.Members) error {
	if c := g.rep.Core(); !c.Members().Blank() || c.Chosen() != 0 {
		return fmt.Errorf("bootstrap group %d: %w", g.id, ErrAlreadyBootstrapped)
	}
	if err := replica.Bootstrap(g.host.opt.Log, wal.Group(g.id), g.cfg.Self, ms); err != nil {
		return err
	}
	now := g.host.opt.Clock()
	r, err := g.host.open(g.id, g.cfg, now)
	if err != nil {
		return err
	}
	r.Step(now, paxos.Event{Kind: paxos.EventLease, Lease: g.rep.Core().LeaseLength()})
	g.rep.Abandon()
	g.rep = r
	g.host.requestSync(false)
	return nil
}
