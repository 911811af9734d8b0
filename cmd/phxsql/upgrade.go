package main

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/mysql/install"
	"github.com/phxsql/phxsql/paxos"
)

// upgrade is one run of 'phxsql engine upgrade'.
type upgrade struct {
	first     string // the only member to restart
	newSeries bool   // an upgrade to a later series is allowed
	local     bool   // only allow this machine's node to upgrade
	limit     time.Duration
}

func upgradeCommand(io stdio) *cobra.Command {
	var t target
	var u upgrade
	cmd := &cobra.Command{
		Use:   "upgrade",
		Short: "Upgrade all nodes in turn to the MySQL release installed on their machines",
		Long: `Upgrade all nodes to the MySQL release that is installed on their machines. Nodes that run a
different release restart in turn, the master last, as with 'phxsql rolling-restart'.

First install the new release on all machines, with the system's package manager or with
'phxsql engine fetch'. Nothing is restarted if a machine lacks the release, or has an
older one than its node runs.

An upgrade to a later series, such as from 8.4 to 9.7, requires --new-series, because MySQL
cannot run on data that a later series has opened. No other restart changes a node's series, and
no LTS series can be skipped. Test the upgrade on one follower with --first.
docs/operating/upgrading.md describes how to roll back.

A node whose series was uninstalled does not start. To upgrade it instead of reinstalling that
series, run this command with --new-series --local on its machine, then restart its service.`,
		Example: "  phxsql engine upgrade --new-series --first node3\n  phxsql engine upgrade --new-series",
		Args:    noArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if cmd.Flags().Changed("basedir") {
				return &usageError{"each node selects its own MySQL installation", "set engine.basedir in each node's configuration file"}
			}
			if u.local {
				return u.allowLocally(cmd.Context(), &t, io)
			}
			c, err := t.connect()
			if err != nil {
				return err
			}
			defer c.Close()
			return u.run(cmd.Context(), c, io)
		},
	}
	t.flags(cmd)
	cmd.Flags().StringVar(&u.first, "first", "", "upgrade only this member, as a canary")
	cmd.Flags().BoolVar(&u.newSeries, "new-series", false, "allow an upgrade to a later MySQL series")
	cmd.Flags().BoolVar(&u.local, "local", false, "with --new-series: let this machine's node upgrade at its next start, without contacting the cluster")
	cmd.Flags().DurationVar(&u.limit, "timeout", 15*time.Minute, "maximum time for each node to serve again")
	return cmd
}

// allowLocally is for a node that cannot be reached because it refuses to start.
func (u *upgrade) allowLocally(ctx context.Context, t *target, io stdio) error {
	nodes, err := t.configs()
	if err != nil {
		return err
	}
	if !u.newSeries || u.first != "" || len(nodes) != 1 {
		return &usageError{"--local requires --new-series and one configuration file, and excludes --first",
			"phxsql engine upgrade --new-series --local --config FILE"}
	}
	c := &nodes[0]
	if err := becomeOwner(c.Node.DataDir); err != nil {
		return err
	}
	in, err := c.FindUpgrade(ctx)
	if err == nil {
		err = c.AllowUpgrade(in.Version.Series())
	}
	if err == nil {
		fmt.Fprintf(io.out, "node %d will run %s from its next start\n", c.Node.ID, in.Version)
	}
	return err
}

func (u *upgrade) run(ctx context.Context, c *api.Client, io stdio) error {
	st, err := c.Status(ctx)
	if err != nil {
		return err
	}
	engines, err := api.Engines(ctx, c)
	if err != nil {
		return err
	}
	todo, err := u.plan(st, engines)
	if err != nil {
		return err
	}
	if len(todo) == 0 {
		fmt.Fprintf(io.out, "all members already run MySQL %s, the version installed on their machines\n", engines[0].Next)
		return nil
	}
	r := rollingRestart{client: c, limit: u.limit, out: io.out, only: map[paxos.NodeID]bool{}, series: map[paxos.NodeID]string{}}
	for _, e := range todo {
		r.only[e.Member] = true
		if e.Latest != "" && install.NewerSeries(e.Next, e.Runs) { // older releases need no permission
			r.series[e.Member] = install.Series(e.Next)
		}
		fmt.Fprintf(io.out, "%s: MySQL %s -> %s\n", memberOf(st, e.Member), e.Runs, e.Next)
	}
	_, err = r.run(ctx)
	return err
}

// plan returns the members to restart.
func (u *upgrade) plan(st api.Status, engines []api.MemberEngine) ([]api.MemberEngine, error) {
	engines = slices.DeleteFunc(slices.Clone(engines), func(e api.MemberEngine) bool { return e.Runs == "" && e.Problem == "" }) // witnesses
	if u.first != "" {
		engines = slices.DeleteFunc(engines, func(e api.MemberEngine) bool { return !isNamed(st, e.Member, u.first) })
		if len(engines) == 0 {
			return nil, api.NotFound("unknown_member", u.first+" is not a member that runs MySQL", "'phxsql member list' shows the members")
		}
		if slices.ContainsFunc(st.Members, func(m api.MemberStatus) bool { return m.ID == engines[0].Member && isMaster(st, m) }) {
			return nil, api.Refused("is_master", u.first+" is the master, which is upgraded last", "specify a follower")
		}
	}
	u.selectLatest(engines)
	var unknown, older, unsupported, has []string
	var newest string
	for _, e := range engines {
		name := memberOf(st, e.Member)
		switch {
		case e.Problem != "":
			unknown = append(unknown, name+": "+e.Problem)
		case install.NewerSeries(e.Runs, e.Next):
			older = append(older, fmt.Sprintf("%s runs %s, but its machine has %s", name, e.Runs, e.Next))
		}
		if err := install.CheckUpgrade(e.Runs, e.Next); err != nil {
			unsupported = append(unsupported, name+": "+err.Error())
		}
		has = append(has, name+" "+e.Next)
		if install.NewerSeries(e.Next, newest) || newest == "" {
			newest = e.Next
		}
	}
	seriesDiffer := slices.ContainsFunc(engines, func(e api.MemberEngine) bool { return install.NewerSeries(newest, e.Next) })
	later := slices.ContainsFunc(engines, func(e api.MemberEngine) bool { return install.NewerSeries(e.Next, e.Runs) })
	switch {
	case len(unknown) > 0:
		return nil, api.Refused("engine_unknown", "cannot determine which MySQL version the members would start: "+strings.Join(unknown, "; "),
			"correct this, and upgrade phxsql on all machines first")
	case len(older) > 0:
		return nil, api.Refused("older_engine", "MySQL cannot open data from a later release series: "+strings.Join(older, "; "),
			"reinstall the newer version; docs/operating/upgrading.md describes how to downgrade")
	case len(unsupported) > 0:
		return nil, api.Refused("unsupported_upgrade", strings.Join(unsupported, "; "),
			"install that series with 'phxsql engine fetch --series', and upgrade to it first")
	case seriesDiffer:
		return nil, api.Refused("engines_differ", "the machines have different MySQL release series: "+strings.Join(has, ", "),
			"install the newest series on all machines first, or test it on one follower with --first")
	case later && !u.newSeries:
		return nil, api.Refused("new_series", "this upgrades to MySQL "+newest+", a later release series: the nodes' data cannot be downgraded",
			"read its release notes and 'Downgrading' in docs/operating/upgrading.md, then repeat the command with --new-series")
	}
	return slices.DeleteFunc(engines, func(e api.MemberEngine) bool { return e.Runs == e.Next }), nil
}

// selectLatest makes a later series the target where one is installed. Without --new-series, patch
// releases come first.
func (u *upgrade) selectLatest(engines []api.MemberEngine) {
	if !u.newSeries && slices.ContainsFunc(engines, func(e api.MemberEngine) bool { return e.Next != e.Runs }) {
		return
	}
	for i, e := range engines {
		if install.NewerSeries(e.Latest, e.Runs) {
			engines[i].Next = e.Latest
		}
	}
}

// refuseNewSeries keeps a plain restart from making an upgrade that cannot be undone.
func refuseNewSeries(engines []api.MemberEngine) error {
	for _, e := range engines {
		if install.NewerSeries(e.Next, e.Runs) {
			return api.Refused("new_series",
				fmt.Sprintf("a restart would upgrade node %d from MySQL %s to %s, and its data could not be downgraded", e.Member, e.Runs, e.Next),
				"upgrade with 'phxsql engine upgrade --new-series', or reinstall the series that the node runs")
		}
	}
	return nil
}

func isNamed(st api.Status, id paxos.NodeID, who string) bool {
	return who == fmt.Sprint(id) || who == memberOf(st, id)
}

func memberOf(st api.Status, id paxos.NodeID) string {
	return cmp.Or(name(st, func(m api.MemberStatus) bool { return m.ID == id }), fmt.Sprint("node ", id))
}
