package main

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"math"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/platform/hint"
)

func ruleCommand(std stdio) *cobra.Command {
	list := apiCommand(&cobra.Command{
		Use:   "list",
		Short: "List the rules and what they have done",
		Long: `List the rules and what they have done since their last change. For a rule that only counts, the
numbers tell what it would have done. Rules are stored in the log, apply on every client port, and
survive a failover.`,
		Args: noArgs,
	}, std.out, func(ctx context.Context, c *api.Client, _ []string) (api.RuleList, error) {
		return api.ListRules.Call(ctx, c)
	}, renderRules)
	mode := func(use, short string, countOnly bool) *cobra.Command {
		return apiCommand(&cobra.Command{Use: use, Short: short, Args: oneArg}, std.out,
			func(ctx context.Context, c *api.Client, args []string) (api.RuleResult, error) {
				return api.SetRuleMode.Call(ctx, c, api.RuleModeRequest{RuleTarget: api.RuleTarget{Name: args[0], By: c.By}, CountOnly: &countOnly})
			}, renderRule)
	}
	return collection("rule", "Limit, end or refuse statements, and end idle transactions", list, ruleAddCommand(std),
		mode("enforce NAME", "Enforce a rule that only counts", false), mode("count-only NAME", "Stop enforcing a rule, and only count", true),
		apiCommand(&cobra.Command{Use: "remove NAME", Short: "Remove a rule", Args: oneArg}, std.out,
			func(ctx context.Context, c *api.Client, args []string) (api.RuleResult, error) {
				return api.RemoveRule.Call(ctx, c, api.RuleTarget{Name: args[0], By: c.By})
			}, func(w io.Writer, r api.RuleResult) error {
				fmt.Fprintf(w, "rule %s is removed\n", r.Rule.Name)
				renderIncomplete(w, r.Incomplete)
				return nil
			}))
}

func ruleAddCommand(io stdio) *cobra.Command {
	var req api.RuleRequest
	var wait time.Duration
	cmd := &cobra.Command{
		Use:   "add NAME",
		Short: "Add a rule",
		Long: `Add a rule for the statements that meet all given conditions: --digest or --statement, --kind,
--user and --database. Literals, comments and the case of letters do not matter in a statement.

A statement above --concurrency or --rate waits for up to --max-wait, and then gets error 1226. When
the rule takes effect, running queries above its limit are ended; running writes are ended only by
--timeout. Each error names the rule.`,
		Example: `  phxsql rule add report --digest 3fa85f64 --concurrency 2
  phxsql rule add search --statement 'SELECT * FROM posts WHERE body LIKE ?' --refuse --count-only
  phxsql rule add analysts --user analyst --timeout 30s
  phxsql rule add writes --kind write --rate 2000
  phxsql rule add idle --idle-transaction 1m`,
	}
	f := cmd.Flags()
	f.StringVar(&req.Digest, "digest", "", "match the statement of 'phxsql top' whose digest begins with this text")
	f.StringVar(&req.Statement, "statement", "", "match statements like this one; with ... at its end, all that begin like it")
	f.StringVar(&req.Kind, "kind", "", "match the statements of this kind: read or write")
	f.StringVar(&req.User, "user", "", "match the sessions of accounts with this user name")
	f.StringVar(&req.Database, "database", "", "match the sessions with this default database")
	f.IntVar(&req.Concurrency, "concurrency", 0, "run at most this many statements at a time")
	f.Float64Var(&req.Rate, "rate", 0, "begin at most this many statements per second")
	f.DurationVar(&wait, "max-wait", api.DefaultRuleWait, "how long a statement above --concurrency or --rate waits")
	f.DurationVar((*time.Duration)(&req.Timeout), "timeout", 0, "end a statement after this time")
	f.BoolVar(&req.Refuse, "refuse", false, "refuse the statements")
	f.DurationVar((*time.Duration)(&req.IdleTransaction), "idle-transaction", 0, "close a session whose transaction holds locks and is idle for this time")
	f.BoolVar(&req.CountOnly, "count-only", false, "only count what the rule would do; see 'phxsql rule enforce'")
	f.BoolVar(&req.Replace, "overwrite", false, "replace the rule with this name, if there is one")
	cmd.Args = cobra.MatchAll(oneArg, checkRuleFlags)
	return apiCommand(cmd, io.out, func(ctx context.Context, c *api.Client, args []string) (api.RuleResult, error) {
		req.Name, req.By = args[0], c.By
		if f.Changed("max-wait") {
			req.Wait = (*api.Seconds)(&wait)
		}
		return api.AddRule.Call(ctx, c, req)
	}, renderRule)
}

// checkRuleFlags rejects flags that are set to an empty or zero value, because the request would
// treat them as omitted. For example, --user "$NAME" with an unset shell variable would make the
// rule match all users.
func checkRuleFlags(cmd *cobra.Command, _ []string) error {
	f := cmd.Flags()
	if f.Changed("digest") && f.Changed("statement") {
		return hint.Usage("--digest and --statement exclude each other", "")
	}
	for _, name := range []string{"digest", "statement", "kind", "user", "database"} {
		if f.Changed(name) && f.Lookup(name).Value.String() == "" {
			return hint.Usage("--"+name+" is empty", "omit it to match everything")
		}
	}
	for _, name := range []string{"concurrency", "rate"} {
		if n, _ := strconv.ParseFloat(f.Lookup(name).Value.String(), 64); f.Changed(name) && (!(n > 0) || math.IsInf(n, 0)) {
			return hint.Usage("--"+name+" must be a positive number", "use --refuse to admit no statement")
		}
	}
	for _, name := range []string{"timeout", "idle-transaction"} {
		if d, _ := f.GetDuration(name); f.Changed(name) && d < time.Millisecond {
			return hint.Usage("--"+name+" is too short", "")
		}
	}
	return nil
}

func renderRule(w io.Writer, r api.RuleResult) error {
	mode := "is enforced"
	if r.Rule.CountOnly {
		mode = "only counts"
	}
	fmt.Fprintf(w, "rule %s %s\n  matches: %s\n  limits:  %s\n", r.Rule.Name, mode, singleLine(r.Rule.Conditions()), r.Rule.Limits())
	if strings.HasSuffix(r.Rule.Statement, "...") {
		fmt.Fprintln(w, "note: it matches every statement that begins in this way")
	}
	renderIncomplete(w, r.Incomplete)
	return nil
}

func renderRules(w io.Writer, list api.RuleList) error {
	if len(list.Rules) == 0 {
		_, err := fmt.Fprintln(w, "there are no rules; see 'phxsql rule add --help'")
		return err
	}
	t := newTable(w)
	fmt.Fprintln(t, "NAME\tMODE\tLIMITS\tMATCHED\tDELAYED\tREFUSED\tENDED\tMATCHES")
	for _, r := range list.Rules {
		mode, c := "enforce", r.Counts
		if r.CountOnly {
			mode = "count-only"
		}
		limits := r.Limits()
		if !r.Expires.IsZero() {
			limits += " until " + r.Expires.Format("15:04:05 UTC")
		}
		r.Statement = cmp.Or(r.Summary, r.Statement)
		fmt.Fprintf(t, "%s\t%s\t%s\t%d\t%d\t%d\t%d\t%s\n", r.Name, mode, limits, c.Matched, c.Delayed, c.Refused, c.Ended, statementCell(r.Conditions()))
	}
	if err := t.Flush(); err != nil {
		return err
	}
	renderIncomplete(w, list.Incomplete)
	return nil
}
