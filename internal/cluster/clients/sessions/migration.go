package sessions

import (
	"context"
	"fmt"
	"net/netip"
	"slices"
	"time"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/cluster/peers"
	"github.com/phxsql/phxsql/internal/platform/retry"
	"github.com/phxsql/phxsql/internal/proxy"
	"github.com/phxsql/phxsql/paxos"
)

// The peer calls about sessions that migrate.
var (
	callDetached  = peers.Declare[peers.Nothing, proxy.Detached]("client_detached")
	callHarmed    = peers.Declare[time.Duration, harmReport]("client_harmed") // takes the time to look back
	callAnyHarmed = peers.Declare[time.Duration, bool]("client_any_harmed")
	callKeepHarm  = peers.Declare[[]api.HarmedSession, peers.Nothing]("client_keep_harm")
)

// migrationWait is how long one call waits for a member's sessions to migrate.
const migrationWait = 2 * time.Second

type harmReport struct {
	Sessions   []api.HarmedSession `json:"sessions"`
	Incomplete []string            `json:"incomplete"`
	// Progressing is set if sessions remain to migrate, and it is worth waiting for them.
	Progressing bool `json:"progressing,omitempty"`
}

func (c *Clients) handleMigrations() {
	callDetached.Handle(c.peers, func(context.Context, paxos.NodeID, peers.Nothing) (proxy.Detached, error) {
		return c.proxy.Detached(), nil
	})
	callHarmed.Handle(c.peers, c.onHarmed)
	callKeepHarm.Handle(c.peers, c.onKeepHarm)
	callAnyHarmed.Handle(c.peers, func(_ context.Context, _ paxos.NodeID, period time.Duration) (bool, error) {
		list, _ := c.proxy.Harmed(time.Now().Add(-period))
		return slices.ContainsFunc(list, func(h proxy.Harm) bool { return !h.Blocker && !h.Resumes }), nil
	})
}

// Detached implements proxy.Members.
func (m *Members) Detached(ctx context.Context, add func(proxy.Detached)) {
	m.Peers.EachAlive(func(id paxos.NodeID) {
		var d proxy.Detached
		if callDetached.Call(ctx, m.Peers, id, peers.Nothing{}, &d) == nil {
			add(d)
		}
	})
}

// Harmed returns the sessions of all members that a change of master has harmed since the given time, and the
// reasons why there may be more. It waits for the sessions that are still migrating, as long as
// they make progress.
func (c *Clients) Harmed(ctx context.Context, since time.Time) (all []api.HarmedSession, incomplete []string) {
	for settled := false; ; {
		var reports []harmReport
		reports, incomplete = callHarmed.AskAll(ctx, c.peers, time.Since(since))
		all = nil
		progressing := false
		for _, r := range reports {
			all, incomplete = append(all, r.Sessions...), append(incomplete, r.Incomplete...)
			progressing = progressing || r.Progressing
		}
		deadline, limited := ctx.Deadline()
		if settled || (len(incomplete) > 0 && !progressing) || (limited && time.Until(deadline) < peers.AskLimit) {
			return withoutRepeatedNotes(all), incomplete
		}
		settled = !progressing // one member's last sessions may have displaced readers after the master had answered
	}
}

func (c *Clients) onHarmed(ctx context.Context, _ paxos.NodeID, period time.Duration) (r harmReport, err error) {
	since := time.Now().Add(-period)
	var migrating int
	_, _ = retry.Within(ctx, migrationWait, 20*time.Millisecond, func() (bool, error) {
		migrating = c.proxy.Migrating()
		return migrating == 0, nil
	})
	if migrating > 0 {
		r.Progressing = c.proxy.MigrationsProgress()
		r.Incomplete = append(r.Incomplete, fmt.Sprintf(
			"member %d: %d sessions have not migrated yet, and can still be interrupted; see 'phxsql session interrupted' later", c.self, migrating))
	}
	here := c.HarmedHere(since)
	r.Sessions, r.Incomplete = here.Harmed, append(r.Incomplete, here.Incomplete...)
	return r, nil
}

// HarmedHere returns the sessions that this node has harmed since the given time.
func (c *Clients) HarmedHere(since time.Time) (r api.Harm) {
	list, complete := c.proxy.Harmed(since)
	if !complete {
		r.Incomplete = append(r.Incomplete, fmt.Sprintf("member %d: only the last %d sessions are listed", c.self, len(list)))
	}
	r.Harmed = describeHarms(list)
	return r
}

func describeHarms(list []proxy.Harm) (described []api.HarmedSession) {
	for _, h := range list {
		s := api.HarmedSession{
			Via: paxos.NodeID(h.Via), User: h.User, Work: h.Work, Closed: h.Closed, Uncertain: h.Uncertain, Resumes: h.Resumes, Reason: h.Reason,
			At: h.At,
		}
		if h.Work == "" {
			s.Client = h.Addr.String()
		}
		described = append(described, s)
	}
	return described
}

// AnyHarmed reports whether a session other than a blocker has been harmed since the given time.
// Unlike Harmed, it waits for no migration.
func (c *Clients) AnyHarmed(ctx context.Context, since time.Time) bool {
	ctx, cancel := context.WithTimeout(ctx, noticeTimeout)
	defer cancel()
	answers, _ := peers.Split(callAnyHarmed.CallEach(ctx, c.peers, c.running(), time.Since(since)))
	return slices.Contains(answers, true)
}

// PassOnHarm lets the master report the sessions that this stopping node has harmed since the given time.
func (c *Clients) PassOnHarm(ctx context.Context, since time.Time) error {
	list, _ := c.proxy.Harmed(since)
	if len(list) == 0 {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, peers.AskLimit)
	defer cancel()
	return callKeepHarm.AskMaster(ctx, c.peers, describeHarms(list), nil)
}

func (c *Clients) onKeepHarm(_ context.Context, _ paxos.NodeID, list []api.HarmedSession) (peers.Nothing, error) {
	for _, s := range list {
		c.keepHarm(s)
	}
	return peers.Nothing{}, nil
}

func (c *Clients) keepHarm(s api.HarmedSession) {
	addr, _ := netip.ParseAddrPort(s.Client) // a client on a Unix socket has none
	client := proxy.Client{Via: uint64(s.Via), Addr: addr, User: s.User}
	c.proxy.AddHarm(proxy.Harm{Client: client, Work: s.Work, Closed: s.Closed, Resumes: s.Resumes, Reason: s.Reason})
}
