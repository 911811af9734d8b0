package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/platform/retry"
	"github.com/phxsql/phxsql/paxos"
)

const (
	rollingEvery = 200 * time.Millisecond // the polling interval for a restarting node
	// rollingLag is the replication lag, in transactions, up to which a node counts as caught up.
	// Under load, the lag is never zero.
	rollingLag = 1000
	// switchTries is the number of switchover attempts. A target that lags slightly too much may
	// qualify a moment later.
	switchTries = 5
	// restartedTries, one per second, outlast the longest lease, during which the members that were
	// just restarted cannot be elected.
	restartedTries = 65
)

// restarted is the result for one node, for -o json.
type restarted struct {
	Node paxos.NodeID `json:"node"`
	Name string       `json:"name"`
	Took api.Seconds  `json:"took_seconds"`
}

// rollingResult lists the completed restarts, also if the command has failed.
type rollingResult struct {
	Restarted []restarted  `json:"restarted"`
	Master    paxos.NodeID `json:"master"`
	Took      api.Seconds  `json:"took_seconds"`
}

func rollingRestartCommand(io stdio) *cobra.Command {
	var t target
	var output string
	var limit time.Duration
	cmd := &cobra.Command{
		Use:   "rolling-restart",
		Short: "Restart all nodes in turn, the master last, without downtime",
		Long: `Restart all nodes in turn, the master last. Each node lets its clients finish their
transactions, closes their connections, stops mysqld and restarts with the binary and the
configuration file that are then on disk. Use this command to apply an upgrade or a
configuration change.

The next node restarts only when the previous one serves again and has caught up. A switchover
precedes the restart of the master. A restart is refused if the cluster would lose its quorum,
if the node's binary or configuration would fail to start, or if it would upgrade MySQL to a later
series. The command is safe to interrupt and repeat.`,
		Args: noArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			return t.use(output, func(c *api.Client) error {
				if engines, err := api.Engines(cmd.Context(), c); err == nil { // earlier releases lack the route
					if err := refuseNewSeries(engines); err != nil {
						return err
					}
				}
				r := rollingRestart{client: c, limit: limit, out: io.out}
				if output == "json" {
					r.out = io.err
				}
				res, err := r.run(cmd.Context())
				if output == "json" {
					err = errors.Join(err, printJSON(io.out, res))
				}
				return err
			})
		},
	}
	t.flags(cmd)
	outputFlag(cmd, &output)
	cmd.Flags().DurationVar(&limit, "timeout", 5*time.Minute, "maximum time for each node to serve again")
	return cmd
}

// rollingRestart is one run of the command.
type rollingRestart struct {
	client *api.Client
	limit  time.Duration
	out    io.Writer
	only   map[paxos.NodeID]bool   // nil: all members
	series map[paxos.NodeID]string // the later MySQL series that a member upgrades to
}

func (r *rollingRestart) run(ctx context.Context) (res rollingResult, err error) {
	began := time.Now()
	defer func() { res.Took = api.Seconds(time.Since(began)) }()
	st, err := r.client.Status(ctx)
	if err != nil {
		return res, err
	}
	for _, m := range st.Members {
		r.client.Also(m.AdminAddr)
	}
	todo, err := restartOrder(st)
	if err != nil {
		return res, err
	}
	if r.only != nil {
		todo = slices.DeleteFunc(todo, func(m api.MemberStatus) bool { return !r.only[m.ID] })
	}
	for _, m := range todo {
		took, err := r.restartOne(ctx, m)
		if err != nil {
			return res, fmt.Errorf("restart %s: %w", memberName(m), err)
		}
		res.Restarted = append(res.Restarted, restarted{m.ID, memberName(m), api.Seconds(took)})
	}
	st, err = r.client.Status(ctx)
	if err != nil {
		return res, err
	}
	for _, m := range st.Members {
		if isMaster(st, m) {
			res.Master = m.ID
		}
	}
	what := fmt.Sprintf("all %d nodes are", len(todo))
	if r.only != nil {
		what = fmt.Sprintf("%d of %d nodes", len(todo), len(st.Members))
	}
	fmt.Fprintf(r.out, "%s restarted (%v); the master is %s\n", what, time.Since(began).Round(100*time.Millisecond),
		orDash(name(st, func(m api.MemberStatus) bool { return m.ID == res.Master })))
	return res, nil
}

// restartOrder puts the master last. It refuses an unhealthy cluster, in which a restart could
// cause a loss of quorum.
func restartOrder(st api.Status) ([]api.MemberStatus, error) {
	var bad []string
	var todo []api.MemberStatus
	var master *api.MemberStatus
	for i, m := range st.Members {
		switch {
		case isMaster(st, m):
			master = &st.Members[i]
			continue
		case !isReady(m):
			state := string(m.State)
			if !m.Alive {
				state = "unreachable"
			}
			bad = append(bad, memberName(m)+" is "+state)
		}
		todo = append(todo, m)
	}
	if len(bad) > 0 {
		return nil, api.Refused("not_well", "the cluster is not healthy: "+strings.Join(bad, ", "),
			"see the problems in 'phxsql status'; repeat the command when the cluster is healthy")
	}
	if master == nil {
		return nil, api.Refused("no_master", "the cluster has no master", "see the problems in 'phxsql status'")
	}
	return append(todo, *master), nil
}

// isReady reports whether a member is serving and has caught up.
func isReady(m api.MemberStatus) bool {
	switch m.State {
	case api.StateFollower:
		return m.Alive && m.LagTransactions <= rollingLag
	case api.StateWitness, api.StateMaster: // it may have been elected
		return m.Alive
	}
	return false
}

// restartOne restarts a member and returns when it serves again.
func (r *rollingRestart) restartOne(ctx context.Context, before api.MemberStatus) (time.Duration, error) {
	ctx, cancel := context.WithTimeout(ctx, r.limit)
	defer cancel()
	if err := r.makeFollower(ctx, before); err != nil {
		return 0, err
	}
	if series := r.series[before.ID]; series != "" {
		if err := api.AllowSeries(ctx, r.client, api.SeriesRequest{Member: before.ID, Series: series}); err != nil {
			return 0, err
		}
	}
	began := time.Now()
	if err := r.client.RestartMember(ctx, fmt.Sprint(before.ID)); err != nil {
		return 0, err
	}
	if err := r.awaitReady(ctx, before); err != nil {
		return 0, err
	}
	took := time.Since(began)
	fmt.Fprintf(r.out, "%s was restarted (%v)\n", memberName(before), took.Round(100*time.Millisecond))
	return took, nil
}

// makeFollower switches over to another member if m is the master.
func (r *rollingRestart) makeFollower(ctx context.Context, m api.MemberStatus) error {
	for try := 1; ; try++ {
		st, err := r.client.Status(ctx)
		if err != nil {
			return err
		}
		if !slices.ContainsFunc(st.Members, func(o api.MemberStatus) bool { return o.ID == m.ID && isMaster(st, o) }) {
			return nil
		}
		res, err := r.client.Switchover(ctx, "")
		if err == nil {
			fmt.Fprintf(r.out, "switched over from %s to another member (%v)\n", memberName(m), time.Duration(res.Took).Round(time.Millisecond))
			return nil
		}
		tries := switchTries
		if refusal, ok := errors.AsType[*api.Error](err); ok && refusal.Name == "target_restarted" {
			tries = restartedTries
		}
		if try >= tries {
			return err
		}
		if err := retry.Sleep(ctx, time.Second); err != nil {
			return err
		}
	}
}

// awaitReady waits until the cluster status shows that the member has restarted and is serving.
func (r *rollingRestart) awaitReady(ctx context.Context, before api.MemberStatus) error {
	last := "it is unreachable"
	for {
		st, err := r.client.Status(ctx)
		for _, m := range st.Members {
			if err != nil || m.ID != before.ID || m.Boot == before.Boot {
				continue
			}
			if isReady(m) && m.Log.Chosen+rollingLag >= maxChosen(st) {
				return nil
			}
			last = fmt.Sprintf("it is %s, %d transactions behind", m.State, m.LagTransactions)
		}
		if retry.Sleep(ctx, rollingEvery) != nil {
			return api.Unavailable("not_back", "it has not returned to service: "+last,
				"see its log and its problems in 'phxsql status', then repeat the command")
		}
	}
}

// maxChosen returns the highest chosen instance that any member reports.
func maxChosen(st api.Status) paxos.Instance {
	var i paxos.Instance
	for _, m := range st.Members {
		i = max(i, m.Log.Chosen)
	}
	return i
}
