// Package rules stores rules in the replicated settings, and passes them to this node's proxy. A
// rule is a limit that an operator sets on matching statements, such as a maximum rate. Changing a
// rule needs a quorum but does not involve mysqld, so it works even if mysqld is overloaded.
package rules

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/cluster/peers"
	"github.com/phxsql/phxsql/internal/mysql/fingerprint"
	"github.com/phxsql/phxsql/internal/proxy"
	"github.com/phxsql/phxsql/internal/proxy/limit"
	"github.com/phxsql/phxsql/internal/replication/journal"
	"github.com/phxsql/phxsql/paxos"
)

// Keys is the prefix of the settings that hold the rules. A rule's name follows it.
const Keys journal.Prefix[stored] = "rule."

// stored is the value of a rule's setting.
type stored struct {
	api.Rule
	Changed time.Time `json:"changed"`
	By      string    `json:"by,omitempty"`
}

// The names of the peer calls for rules. The leader answers the calls that change a rule. Every
// member answers callCounts.
const (
	callAdd    = "rule_add"    // api.RuleRequest -> changed
	callMode   = "rule_mode"   // api.RuleModeRequest -> changed
	callRemove = "rule_remove" // api.RuleTarget -> changed
	callCounts = "rule_counts" // paxos.Instance -> report: answered once the settings through that position are in effect
)

// Options configures Rules.
type Options struct {
	Self    paxos.NodeID
	Journal *journal.Journal
	Change  journal.ChangeFunc
	Peers   *peers.Peers
	Proxy   *proxy.Proxy
	// PassesTLS is set if this node's proxy cannot see the statements of clients that use TLS.
	PassesTLS bool
	// Statement looks up a statement in the top SQL statistics by a prefix of its digest.
	Statement func(ctx context.Context, digest string) (api.Statement, error)
}

// Rules serves the admin API calls about rules. It is safe for concurrent use.
type Rules struct {
	o        Options
	applying sync.Mutex
}

// New returns the Rules of this node, and registers the peer calls.
func New(o Options) *Rules {
	r := &Rules{o: o}
	peers.Handle(o.Peers, callAdd, r.onAdd)
	peers.Handle(o.Peers, callMode, r.onMode)
	peers.Handle(o.Peers, callRemove, r.onRemove)
	peers.Handle(o.Peers, callCounts, r.onCounts)
	r.apply()
	return r
}

// Run keeps the proxy's rules current, and enforces their time limits, until ctx is canceled.
func (r *Rules) Run(ctx context.Context) {
	for ctx.Err() == nil {
		changed := r.apply()
		for wait := true; wait; {
			var tick <-chan time.Time
			r.o.Proxy.EnforceRules()
			if r.o.Proxy.Rules() != nil {
				tick = time.After(proxy.RuleInterval)
			}
			select {
			case <-tick:
			case <-changed:
				wait = false
			case <-ctx.Done():
				return
			}
		}
	}
}

// apply passes the current rules to the proxy. It returns a channel that is closed when the
// settings change.
func (r *Rules) apply() <-chan struct{} {
	r.applying.Lock()
	defer r.applying.Unlock()
	s, changed := r.o.Journal.Settings()
	var all []limit.Rule
	for _, rule := range Keys.All(s) {
		l := limit.Rule{
			Name: rule.Name, Statement: fingerprint.Pattern(rule.Statement), User: rule.User, Database: rule.Database,
			Refuse: rule.Refuse, Concurrency: rule.Concurrency, Rate: rule.Rate,
			Timeout: time.Duration(rule.Timeout), IdleTransaction: time.Duration(rule.IdleTransaction), CountOnly: rule.CountOnly,
		}
		if rule.Wait != nil {
			l.Wait = time.Duration(*rule.Wait)
		}
		all = append(all, l)
	}
	r.o.Proxy.SetRules(all)
	return changed
}

// report holds one member's counters for the rules, and any reasons why they are incomplete.
type report struct {
	Counts     map[string]api.RuleCounts `json:"counts"`
	Incomplete []string                  `json:"incomplete,omitempty"`
}

// Counts returns what each rule has done on this node.
func (r *Rules) Counts() map[string]api.RuleCounts {
	counts := map[string]api.RuleCounts{}
	for _, a := range r.o.Proxy.Rules().All() {
		c := api.RuleCounts{Matched: a.Matched.Load(), Delayed: a.Delayed.Load(), Refused: a.Refused.Load(), Ended: a.Ended.Load()}
		c.Running, c.Waiting = a.Running()
		counts[a.Name] = c
	}
	return counts
}

func (r *Rules) onCounts(ctx context.Context, _ paxos.NodeID, through paxos.Instance) (report, error) {
	if err := r.o.Journal.WaitThrough(ctx, through); err != nil {
		return report{}, err
	}
	r.apply()
	res := report{Counts: r.Counts()}
	if r.o.PassesTLS {
		res.Incomplete = []string{fmt.Sprintf("member %d passes TLS through to mysqld, so rules do not apply to its clients that use TLS", r.o.Self)}
	}
	return res, nil
}

// collect gathers every member's counters for the rules. Each member first waits until it has
// applied the settings through the given log position.
func (r *Rules) collect(ctx context.Context, through paxos.Instance) (reports []report, incomplete []string) {
	reports, incomplete = peers.AskAll[report](ctx, r.o.Peers, callCounts, through)
	for _, one := range reports {
		incomplete = append(incomplete, one.Incomplete...)
	}
	slices.Sort(incomplete)
	return reports, incomplete
}

// List returns all rules, with their counters summed over the members. It serves api.ListRules.
func (r *Rules) List(ctx context.Context) (api.RuleList, error) {
	s, _ := r.o.Journal.Settings()
	rules, list := maps.Collect(Keys.All(s)), api.RuleList{Rules: []api.RuleStatus{}}
	if len(rules) == 0 {
		return list, nil
	}
	var reports []report
	reports, list.Incomplete = r.collect(ctx, s.At)
	for name, rule := range rules {
		st := api.RuleStatus{Rule: rule.Rule, Changed: rule.Changed, By: rule.By}
		for _, one := range reports {
			a, b := st.Counts, one.Counts[name]
			st.Counts = api.RuleCounts{Matched: a.Matched + b.Matched, Delayed: a.Delayed + b.Delayed, Refused: a.Refused + b.Refused,
				Ended: a.Ended + b.Ended, Running: a.Running + b.Running, Waiting: a.Waiting + b.Waiting}
		}
		list.Rules = append(list.Rules, st)
	}
	slices.SortFunc(list.Rules, func(a, b api.RuleStatus) int { return cmp.Compare(a.Name, b.Name) })
	return list, nil
}
