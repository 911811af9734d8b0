package rules

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/cluster/peers"
	"github.com/phxsql/phxsql/internal/proxy/limit"
	"github.com/phxsql/phxsql/internal/replication/entry"
	"github.com/phxsql/phxsql/internal/replication/journal"
	"github.com/phxsql/phxsql/internal/sql/fingerprint"
	"github.com/phxsql/phxsql/paxos"
)

// changed is the leader's response to a change of a rule: the rule, and the log position of the
// change.
type changed struct {
	Rule api.Rule       `json:"rule"`
	At   paxos.Instance `json:"at"`
}

// Add creates or replaces a rule for the whole cluster. It serves api.AddRule.
func (r *Rules) Add(ctx context.Context, req api.RuleRequest) (api.RuleResult, error) {
	if err := r.normalize(ctx, &req.Rule); err != nil {
		return api.RuleResult{}, err
	}
	return request(ctx, r, callAdd, req)
}

// SetMode sets whether a rule is enforced or only counts its matches. It serves api.SetRuleMode.
func (r *Rules) SetMode(ctx context.Context, req api.RuleModeRequest) (api.RuleResult, error) {
	return request(ctx, r, callMode, req)
}

// Remove deletes a rule. It serves api.RemoveRule.
func (r *Rules) Remove(ctx context.Context, req api.RuleTarget) (api.RuleResult, error) {
	return request(ctx, r, callRemove, req)
}

// request asks the leader to change a rule, and waits briefly until the change is in effect on all
// members.
func request[Req any](ctx context.Context, r *Rules, method peers.Method[Req, changed], req Req) (api.RuleResult, error) {
	var c changed
	if err := method.CallLeader(ctx, r.o.Peers, req, &c); err != nil {
		return api.RuleResult{}, err
	}
	_, incomplete := r.collect(ctx, c.At)
	return api.RuleResult{Rule: c.Rule, Incomplete: incomplete}, nil
}

// normalize replaces a rule's statement or digest with a pattern, and fills in the defaults.
func (r *Rules) normalize(ctx context.Context, rule *api.Rule) (err error) {
	if rule.Wait == nil && (rule.Concurrency > 0 || rule.Rate > 0) {
		rule.Wait = new(api.Seconds(api.DefaultRuleWait))
	}
	var pattern fingerprint.Pattern
	switch {
	case rule.Statement != "":
		pattern, err = fingerprint.Parse(rule.Statement)
	case rule.Digest != "":
		if rule.Digest, pattern, err = r.o.Pattern(ctx, rule.Digest); err != nil {
			return err
		}
	}
	if err != nil {
		return api.BadRequest("bad_rule", err.Error(), "")
	}
	if rule.Statement = string(pattern); limit.Releases(rule.Statement) {
		return api.BadRequest("bad_rule", "a rule cannot hold back a statement that ends transactions, locks or other statements",
			"limit the statements that begin the work instead")
	}
	if limit.AsksAboutLast(rule.Statement) {
		return api.BadRequest("bad_rule", "a rule cannot hold back a statement that only asks for the result of the previous statement",
			"limit the previous statement instead")
	}
	return checkKind(rule)
}

// checkKind rejects a rule whose statement can never have the rule's kind. A statement that looks like a read
// can be a write, because of a stored program or of the part that a pattern omits.
func checkKind(rule *api.Rule) error {
	if rule.Kind == "" || rule.Statement == "" {
		return nil
	}
	kind := limit.KindOf(rule.Statement, nil)
	if (kind == "" && !strings.HasSuffix(rule.Statement, "...")) || (kind == limit.Write && rule.Kind == string(limit.Read)) {
		return api.BadRequest("bad_rule", "the statement is not a "+rule.Kind, "omit the kind")
	}
	return nil
}

func (r *Rules) onAdd(ctx context.Context, _ paxos.NodeID, req api.RuleRequest) (changed, error) {
	return r.change(ctx, req.Name, req.By, func(all map[string]stored) (*stored, error) {
		switch _, exists := all[req.Name]; {
		case exists && !req.Replace:
			return nil, api.Refused("rule_exists", fmt.Sprintf("a rule named %s exists", req.Name), "choose another name, or use --overwrite")
		case !exists && len(all) >= api.MaxRules:
			return nil, tooManyRules()
		}
		return &stored{Rule: req.Rule}, nil
	})
}

func (r *Rules) onMode(ctx context.Context, _ paxos.NodeID, req api.RuleModeRequest) (changed, error) {
	return r.change(ctx, req.Name, req.By, func(all map[string]stored) (*stored, error) {
		rule, exists := all[req.Name]
		if !exists {
			return nil, noSuchRule(req.Name)
		}
		rule.CountOnly = *req.CountOnly
		return &rule, nil
	})
}

func (r *Rules) onRemove(ctx context.Context, _ paxos.NodeID, req api.RuleTarget) (changed, error) {
	return r.change(ctx, req.Name, req.By, func(all map[string]stored) (*stored, error) {
		if _, exists := all[req.Name]; !exists {
			return nil, noSuchRule(req.Name)
		}
		return nil, nil // no rule is the new value
	})
}

func tooManyRules() error {
	return api.Refused("too_many_rules", fmt.Sprintf("the cluster already has %d rules", api.MaxRules), "remove one with 'phxsql rule remove NAME'")
}

func noSuchRule(name string) error {
	return api.NotFound("no_such_rule", "there is no rule named "+name, "'phxsql rule' lists the rules")
}

// change calls compute with the existing rules, and stores the resulting rule. If compute returns
// nil, change removes the named rule instead.
func (r *Rules) change(ctx context.Context, name, by string, compute func(all map[string]stored) (*stored, error)) (res changed, err error) {
	s, err := r.o.Change(ctx, func(now *journal.Settings) (entry.Change, error) {
		all, c := r.allRules(now), entry.Change{By: by}
		rule, err := compute(all)
		if err != nil {
			return c, err
		}
		for other := range automaticKeys.All(now) {
			if _, current := all[other]; !current && other != name {
				automaticKeys.Key(other).Unset(&c, now)
			}
		}
		for _, keys := range []journal.Prefix[stored]{basicKeys, extendedKeys, automaticKeys} {
			if rule == nil || keys != rule.keys() {
				keys.Key(name).Unset(&c, now)
			}
		}
		if rule == nil {
			res.Rule = all[name].Rule
			return c, nil
		}
		res.Rule = rule.Rule
		rule.Changed, rule.By = time.Now().UTC().Truncate(time.Second), by
		err = rule.keys().Key(name).Set(&c, *rule)
		return c, err
	})
	if err == nil {
		res.At = s.At
	}
	return res, err
}
