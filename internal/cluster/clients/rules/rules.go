// Package rules stores rules in the replicated settings, and passes them to this node's proxy. A
// rule is a limit that an operator sets on matching statements, such as a maximum rate. Changing a
// rule needs a quorum but does not involve mysqld, so it works even if mysqld is overloaded.
package rules

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/cluster/peers"
	"github.com/phxsql/phxsql/internal/mysql/logtext"
	"github.com/phxsql/phxsql/internal/proxy"
	"github.com/phxsql/phxsql/internal/proxy/limit"
	"github.com/phxsql/phxsql/internal/replication/journal"
	"github.com/phxsql/phxsql/internal/sql/fingerprint"
	"github.com/phxsql/phxsql/paxos"
)

// These are the prefixes of the settings that hold the rules. A rule's name follows the prefix.
const (
	basicKeys     journal.Prefix[stored] = "rule."
	extendedKeys  journal.Prefix[stored] = "extended_rule."
	automaticKeys journal.Prefix[stored] = "automatic_rule."
)

// isExtended reports whether a rule is stored under extendedKeys.
func isExtended(r *api.Rule) bool { return r.Kind != "" || fingerprint.Pattern(r.Statement).IsHashed() }

// allRules returns the rules by name, except for those that have expired.
func (r *Rules) allRules(s *journal.Settings) map[string]stored {
	now, _ := r.o.Peers.Now()
	all := maps.Collect(automaticKeys.All(s))
	maps.DeleteFunc(all, func(_ string, rule stored) bool { return !now.Before(rule.Expires) })
	maps.Insert(all, basicKeys.All(s))
	maps.Insert(all, extendedKeys.All(s))
	return all
}

// stored is the value of a rule's setting.
type stored struct {
	api.Rule
	Changed time.Time `json:"changed"`
	By      string    `json:"by,omitempty"`
	Expires time.Time `json:"expires,omitzero"` // set only for an automatic rule
}

// keys returns the prefix under which the rule is stored.
func (s *stored) keys() journal.Prefix[stored] {
	switch {
	case !s.Expires.IsZero():
		return automaticKeys
	case isExtended(&s.Rule):
		return extendedKeys
	}
	return basicKeys
}

// The peer calls for rules. The leader answers the calls that change a rule. Every
// member answers callCounts.
var (
	callAdd          = peers.Declare[api.RuleRequest, changed]("rule_add")
	callAddAutomatic = peers.Declare[automaticRequest, changed]("rule_add_automatic")
	callMode         = peers.Declare[api.RuleModeRequest, changed]("rule_mode")
	callRemove       = peers.Declare[api.RuleTarget, changed]("rule_remove")
	callCounts       = peers.Declare[paxos.Instance, report]("rule_counts") // waits for the settings through that position
)

// Options configures Rules.
type Options struct {
	Self    paxos.NodeID
	Journal *journal.Journal
	Change  journal.ChangeFunc
	Peers   *peers.Peers
	Proxy   *proxy.Proxy
	// Pattern looks up a recorded or running statement by a prefix of its digest.
	Pattern func(ctx context.Context, prefix string) (digest string, p fingerprint.Pattern, err error)
}

// Rules serves the admin API calls about rules. It is safe for concurrent use.
type Rules struct {
	o        Options
	applying sync.Mutex
}

// New returns the Rules of this node, and registers the peer calls.
func New(o Options) *Rules {
	r := &Rules{o: o}
	callAdd.Handle(o.Peers, r.onAdd)
	callAddAutomatic.Handle(o.Peers, r.onAddAutomatic)
	callMode.Handle(o.Peers, r.onMode)
	callRemove.Handle(o.Peers, r.onRemove)
	callCounts.Handle(o.Peers, r.onCounts)
	r.apply()
	return r
}

// Run keeps the proxy's rules current, and enforces their time limits, until ctx is canceled.
func (r *Rules) Run(ctx context.Context) {
	for ctx.Err() == nil {
		changed, expiry := r.apply()
		for wait := true; wait; {
			var tick <-chan time.Time
			r.o.Proxy.EnforceRules()
			if r.o.Proxy.Rules() != nil {
				tick = time.After(proxy.RuleInterval)
			}
			select {
			case <-tick:
			case <-expiry:
				wait = false
			case <-changed:
				wait = false
			case <-ctx.Done():
				return
			}
		}
	}
}

// apply passes the current rules to the proxy. It returns a channel that is closed when the
// settings change, and one that delivers when a rule may have expired.
func (r *Rules) apply() (changed <-chan struct{}, expiry <-chan time.Time) {
	r.applying.Lock()
	defer r.applying.Unlock()
	s, changed := r.o.Journal.Settings()
	var all []limit.Rule
	for _, rule := range r.allRules(s) {
		l := limit.Rule{
			Name: rule.Name, Statement: fingerprint.Pattern(rule.Statement), User: rule.User, Database: rule.Database, Kind: limit.Kind(rule.Kind),
			Refuse: rule.Refuse, Concurrency: rule.Concurrency, Rate: rule.Rate,
			Timeout: time.Duration(rule.Timeout), IdleTransaction: time.Duration(rule.IdleTransaction), CountOnly: rule.CountOnly,
		}
		if rule.Wait != nil {
			l.Wait = time.Duration(*rule.Wait)
		}
		if !rule.Expires.IsZero() {
			expiry = time.After(time.Second)
		}
		all = append(all, l)
	}
	r.o.Proxy.SetRules(all)
	return changed, expiry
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
		running, waiting := a.Running()
		counts[a.Name] = api.RuleCounts{
			Delayed: a.Delayed.Load(), Refused: a.Refused.Load(), Ended: a.Ended.Load(), Running: running, Waiting: waiting,
			Matched: a.Matched.Load(), // last, so that it includes the statements in the other counts
		}
	}
	return counts
}

func (r *Rules) onCounts(ctx context.Context, _ paxos.NodeID, through paxos.Instance) (report, error) {
	if err := r.o.Journal.WaitThrough(ctx, through); err != nil {
		return report{}, err
	}
	r.apply()
	return report{Counts: r.Counts()}, nil
}

// collect gathers every member's counters for the rules. Each member first waits until it has
// applied the settings through the given log position.
func (r *Rules) collect(ctx context.Context, through paxos.Instance) (reports []report, incomplete []string) {
	reports, incomplete = callCounts.AskAll(ctx, r.o.Peers, through)
	for _, one := range reports {
		incomplete = append(incomplete, one.Incomplete...)
	}
	slices.Sort(incomplete)
	return reports, incomplete
}

// List returns all rules, with their counters summed over the members. It serves api.ListRules.
func (r *Rules) List(ctx context.Context) (api.RuleList, error) {
	s, _ := r.o.Journal.Settings()
	rules, list := r.allRules(s), api.RuleList{Rules: []api.RuleStatus{}}
	if len(rules) == 0 {
		return list, nil
	}
	var reports []report
	reports, list.Incomplete = r.collect(ctx, s.At)
	for name, rule := range rules {
		st := api.RuleStatus{Rule: rule.Rule, Summary: logtext.Summary(rule.Statement), Changed: rule.Changed, By: rule.By, Expires: rule.Expires}
		for _, one := range reports {
			a, b := st.Counts, one.Counts[name]
			st.Counts = api.RuleCounts{Matched: a.Matched + b.Matched, Delayed: a.Delayed + b.Delayed, Refused: a.Refused + b.Refused,
				Ended: a.Ended + b.Ended, Running: a.Running + b.Running, Waiting: a.Waiting + b.Waiting}
		}
		list.Rules = append(list.Rules, st)
	}
	slices.Sort(list.Incomplete)
	slices.SortFunc(list.Rules, func(a, b api.RuleStatus) int { return cmp.Compare(a.Name, b.Name) })
	return list, nil
}
