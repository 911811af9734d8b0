package rules

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/mysql/logtext"
	"github.com/phxsql/phxsql/internal/platform/display"
	"github.com/phxsql/phxsql/internal/platform/problem"
	"github.com/phxsql/phxsql/paxos"
)

// An automatic rule refuses a statement that has crashed servers. Each member ignores it once it has expired by
// the cluster's time, and the next change of any rule deletes it.

// automaticAuthor is the author of automatic rules in listings.
const automaticAuthor = "phxsql"

type automaticRequest struct {
	Rule     api.Rule      `json:"rule"`
	Lifetime time.Duration `json:"lifetime_ns"`
}

// AddAutomatic adds an automatic rule. An existing rule of that name stays, because an operator may have changed it.
func (r *Rules) AddAutomatic(ctx context.Context, rule api.Rule, lifetime time.Duration) error {
	_, err := request(ctx, r, callAddAutomatic, automaticRequest{Rule: rule, Lifetime: lifetime})
	return err
}

func (r *Rules) onAddAutomatic(ctx context.Context, _ paxos.NodeID, req automaticRequest) (changed, error) {
	return r.change(ctx, req.Rule.Name, automaticAuthor, func(all map[string]stored) (*stored, error) {
		if existing, exists := all[req.Rule.Name]; exists {
			return &existing, nil
		}
		if len(all) >= api.MaxRules {
			return nil, tooManyRules()
		}
		now, _ := r.o.Peers.Now()
		return &stored{Rule: req.Rule, Expires: now.Add(req.Lifetime).UTC().Round(time.Second)}, nil
	})
}

// Problems reports the automatic rules that are enforced. They concern the whole cluster.
func (r *Rules) Problems() (problems []api.Problem) {
	s, _ := r.o.Journal.Settings()
	all := r.allRules(s)
	for _, name := range slices.Sorted(maps.Keys(all)) {
		rule := all[name]
		if rule.Expires.IsZero() || rule.CountOnly {
			continue
		}
		problems = append(problems, api.Problem{
			Name: problem.StatementRefused,
			Reason: fmt.Sprintf("a statement of the user %q has crashed two servers, and is refused until %s UTC: %q",
				rule.User, rule.Expires.Format(time.DateTime), display.ClipRunes(rule.Statement, logtext.LineLength)),
			Hint: fmt.Sprintf("see 'phxsql why', and change the statement or upgrade MySQL; 'phxsql rule remove %s' allows it again", name),
		})
	}
	return problems
}
