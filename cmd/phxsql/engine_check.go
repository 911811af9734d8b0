package main

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"os"
	"slices"

	"github.com/spf13/cobra"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/cluster/members/noderestart"
	"github.com/phxsql/phxsql/internal/cluster/members/rolling"
	"github.com/phxsql/phxsql/internal/cluster/members/setup"
	"github.com/phxsql/phxsql/internal/mysql/install"
	"github.com/phxsql/phxsql/internal/platform/hint"
)

// engineCheck is the command 'phxsql engine check'.
type engineCheck struct {
	*engineOptions
	target
	noCluster bool
	output    format
}

func engineCheckCommand(engine *engineOptions, io stdio) *cobra.Command {
	o := engineCheck{engineOptions: engine}
	cmd := &cobra.Command{
		Use:   "check",
		Short: "Check a MySQL build for known defects, and find what they affect in the cluster",
		Long: `Check a MySQL build for known defects and incompatibilities. Each has a short probe, which runs on
a temporary server of that build. The build is the one that this machine's node would use, or the
one that --series or --engine selects.

If a node's configuration is found, the command also lists the cluster's objects and accounts that
the build's defects would affect. It changes nothing in the cluster.

The exit code is 4 if something in the cluster is affected, or if a probe gets an unexpected wrong
answer.`,
		Example: "  phxsql engine check\n  phxsql engine check --series 9.7\n  phxsql engine check --engine /opt/mysql --no-cluster",
		Args:    noArgs,
		RunE:    func(cmd *cobra.Command, _ []string) error { return o.run(cmd.Context(), io) },
	}
	o.flags(cmd)
	outputFlag(cmd, &o.output)
	cmd.Flags().StringVar(&o.series, "series", "", "check the installed MySQL of this series, such as 9.7")
	cmd.Flags().BoolVar(&o.noCluster, "no-cluster", false, "only run the probes")
	return cmd
}

func (o *engineCheck) run(ctx context.Context, io stdio) error {
	client, err := o.cluster()
	if err != nil {
		return err
	}
	if client != nil {
		defer client.Close()
	}
	in, err := o.build(ctx, io)
	if err != nil {
		return err
	}
	res := noderestart.Describe(in)
	if client != nil {
		report, err := api.CheckEngine.Call(ctx, client, api.EngineQuery{Release: res.Release})
		if err != nil {
			return err
		}
		res.Cluster = &report
	}
	if res.Probes, err = runProbes(ctx, in); err != nil {
		return err
	}
	if err := o.output.print(io.out, res, func() { renderEngineCheck(io.out, res) }); err != nil {
		return err
	}
	if slices.ContainsFunc(res.Probes, noderestart.IsUnexpected) || (res.Cluster != nil && len(res.Cluster.Findings) > 0) {
		return &exitError{exitUnhealthy}
	}
	return nil
}

// cluster returns nil if there is no cluster to check.
func (o *engineCheck) cluster() (*api.Client, error) {
	if o.noCluster {
		return nil, nil // see above
	}
	c, err := o.connect()
	if hint.IsUsage(err) && o.config == "" && o.token == "" && len(o.addrs) == 0 {
		return nil, nil // no configuration was found
	}
	return c, err
}

// build returns the installation to check. Root continues as the node's user, who may have
// replaced its programs.
func (o *engineCheck) build(ctx context.Context, io stdio) (install.Install, error) {
	node := o.localNode()
	if nodes, err := o.configs(); err == nil && len(nodes) > 0 {
		node = &nodes[0]
		node.Engine.Basedir = cmp.Or(o.basedir, node.Engine.Basedir)
	}
	options, err := seriesOptions(node, o.series, io)
	if err == nil {
		err = setup.FileOwner(node.Node.DataDir).Become()
	}
	if err != nil {
		return install.Install{}, err
	}
	if o.series == "" {
		return findEngine(ctx, node)
	}
	in, err := install.Find(ctx, options)
	if err != nil {
		err = hint.Add(err, "fetch it with 'phxsql engine fetch --series "+o.series+"', or specify it with --engine")
	}
	return in, err
}

func runProbes(ctx context.Context, in install.Install) ([]api.EngineProbe, error) {
	dir, err := os.MkdirTemp("", "phxsql-check-")
	if err != nil {
		return nil, fmt.Errorf("create a directory for the temporary server: %w", err)
	}
	return noderestart.Probe(ctx, in, dir)
}

func probeSummary(p api.EngineProbe) string {
	if noderestart.IsUnexpected(p) {
		return fmt.Sprintf("%s (the answer is %q instead of %q)", p.Summary, p.Answer, p.Want)
	}
	return p.Summary
}

func renderEngineCheck(w io.Writer, r api.EngineCheck) {
	fmt.Fprintf(w, "MySQL %s in %s\n", r.Release, r.Basedir)
	if r.Outdated != "" {
		fmt.Fprintln(w, "warning: "+r.Outdated)
	}
	t := newTable(w)
	fmt.Fprintln(t, "\nPROBE\tRESULT\tDESCRIPTION")
	for _, p := range r.Probes {
		fmt.Fprintf(t, "%s\t%s\t%s\n", p.Name, p.Verdict, probeSummary(p))
	}
	_ = t.Flush() // like the other writes
	switch {
	case r.Cluster == nil:
		fmt.Fprintln(w, "\nno cluster was checked")
	case len(r.Cluster.Findings) == 0:
		fmt.Fprintf(w, "\nno object or account of the cluster is affected; its master runs MySQL %s\n", r.Cluster.Running)
	default:
		fmt.Fprintf(w, "\naffected in the cluster, whose master runs MySQL %s:\n", r.Cluster.Running)
		for _, f := range r.Cluster.Findings {
			rolling.PrintFinding(w, f)
		}
	}
	if r.Cluster != nil {
		rolling.PrintNotes(w, *r.Cluster)
	}
}
