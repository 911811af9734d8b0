//go:build linux

package main

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/phxsql/phxsql/internal/admin/config"
	"github.com/phxsql/phxsql/internal/lab/drill"
	"github.com/phxsql/phxsql/internal/platform/hint"
)

// exitNotRun is the exit code of a drill that could not be run or checked.
const exitNotRun = 2

// drillOptions are the flags of the drill.
type drillOptions struct {
	seed      uint64
	faults    int
	rate      int
	sessions  int
	large     config.Size
	duration  time.Duration
	each      int
	restores  uint16
	nodes     int
	dir       string
	workloads []string
	kinds     []string
	loopback  bool
	encrypt   bool
	target    string
	confirmed bool
	keep      bool
}

func drillCommand(io stdio) *cobra.Command {
	var o drillOptions
	list := &cobra.Command{
		Use:   "list",
		Short: "List the available faults and workloads",
		Args:  noArgs,
		RunE:  func(*cobra.Command, []string) error { return listDrill(io) },
	}
	cmd := group("drill", "Inject faults into a cluster under load and verify its guarantees", list, soakCommand(io), controlCommand(io),
		environmentCommand(io))
	cmd.Long = `Start a temporary cluster on this machine, run workloads through its client ports, inject faults
on a schedule generated from a seed, and check the results that clients received against the
data on every node. No other cluster is affected unless --target is given.

As root, each node gets its own network namespace, so that nodes can be partitioned. Otherwise
all nodes run on loopback and network faults are skipped.

The report directory contains report.html, verdict.json, the history of all operations and each
node's log. The exit code is 0 if all guarantees held, 1 if one was violated, and 2 if the drill
could not be run or checked.`
	cmd.Example = `  phxsql drill
  phxsql drill --random-seed 7 --faults 50
  phxsql drill --for 10m --nodes 5 --faults-of partition,kill-master`
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		if o.target != "" {
			return drillExit(io, runOnTarget(cmd.Context(), o, io))
		}
		return drillExit(io, runDrill(cmd.Context(), o, io))
	}
	o.flags(cmd)
	f := cmd.Flags()
	f.IntVar(&o.faults, "faults", 0, fmt.Sprintf("number of faults (default %d, if --for is not given)", drill.DefaultFaults))
	f.DurationVar(&o.duration, "for", 0, "inject faults for this long, such as 10m")
	f.IntVar(&o.each, "each", 0, "inject each kind of fault this many times, in sequence")
	f.Uint16Var(&o.restores, "restores", 0, "back up to a faulty target, then restore and verify this many points in time")
	cmd.MarkFlagsMutuallyExclusive("each", "faults")
	cmd.MarkFlagsMutuallyExclusive("each", "for")
	f.StringVar(&o.dir, "dir", "", "directory for the report (default ./drill-SEED)")
	f.StringVar(&o.target, "target", "", "file that describes a running cluster to test, and the commands that inject its faults")
	acceptFlag(cmd, &o.confirmed, "cluster_damage", "inject faults into the cluster of --target")
	for _, own := range []string{"nodes", "loopback", "encrypt", "each", "faults-of", "restores"} {
		cmd.MarkFlagsMutuallyExclusive("target", own)
	}
	f.BoolVar(&o.keep, "keep", false, "keep the nodes' data even if no guarantee was violated")
	return cmd
}

// drillExit converts the error of a drill to an exit code. If err is nil or already an exitError,
// drillExit returns it unchanged. Any other error means that the drill could not be run or checked:
// drillExit prints the error and returns an exitError with the code exitNotRun.
func drillExit(io stdio, err error) error {
	var exit *exitError
	if err == nil || errors.As(err, &exit) {
		return err
	}
	if errors.Is(err, context.Canceled) {
		fmt.Fprintln(io.err, "interrupted before the first fault; nothing was checked")
		return &exitError{exitNotRun}
	}
	printError(io.err, err)
	return &exitError{exitNotRun}
}

// flags registers the flags that the drill and soak commands share.
func (o *drillOptions) flags(cmd *cobra.Command) {
	f := cmd.Flags()
	f.Uint64Var(&o.seed, "random-seed", 0, "seed of the fault schedule (default: random)")
	f.IntVar(&o.nodes, "nodes", 3, "number of nodes: 3 or 5")
	f.IntVar(&o.rate, "rate", drill.DefaultRate, "total operations per second of all clients; 0 is unlimited")
	f.TextVar(&o.large, "large", config.Size(drill.DefaultLarge),
		"maximum transaction `size` of the workload large, up to "+config.Size(drill.LargestTransaction).String())
	f.IntVar(&o.sessions, "sessions", drill.DefaultSessions, "number of idle sessions of the workload pool")
	f.StringSliceVar(&o.workloads, "workloads", nil, "workloads to run, see 'phxsql drill list' (default all)")
	f.StringSliceVar(&o.kinds, "faults-of", nil, "faults or fault families to inject, see 'phxsql drill list' (default all)")
	f.BoolVar(&o.loopback, "loopback", false, "do not use network namespaces, even as root")
	f.BoolVar(&o.encrypt, "encrypt", false, "turn on encryption at rest")
}

func soakCommand(io stdio) *cobra.Command {
	var o drillOptions
	var chunk int
	cmd := &cobra.Command{
		Use:   "soak",
		Short: "Run drills on fresh clusters until a total number of faults is reached",
		Long: `Run drills in sequence, each on a fresh cluster and with the next seed, until --faults faults
have been injected. The soak test also stops when a guarantee is violated or --for has elapsed.
A later run with the same --dir resumes it; after a violation, it resumes with the next cluster.

Unless --faults-of is given, every second cluster uses ordinary disks and gets no disk faults,
because disks with fault injection take as much time as everything else together.

An interrupt ends the current fault. The cluster must then become healthy again, and the
completed faults are checked and counted; if it does not, all its files are kept. A second
interrupt exits immediately. Several soak tests can run in parallel, each with its own --dir and
--random-seed.`,
		Args: noArgs,
		RunE: func(cmd *cobra.Command, _ []string) error { return drillExit(io, runSoak(cmd.Context(), o, chunk, io)) },
	}
	o.flags(cmd)
	f := cmd.Flags()
	f.IntVar(&o.faults, "faults", 1000, "total number of faults, across all runs")
	f.IntVar(&chunk, "chunk", 50, "number of faults per cluster")
	f.DurationVar(&o.duration, "for", 0, "start no new cluster after this long (default: no limit)")
	f.StringVar(&o.dir, "dir", ".soak", "directory for the state and the reports")
	return cmd
}

func runSoak(ctx context.Context, o drillOptions, chunk int, io stdio) error {
	if chunk < 1 {
		return hint.Usage(fmt.Sprintf("--chunk is %d", chunk), "use 1 or more")
	}
	first, err := o.plan(io) // validates the flags, which are the same for all drills
	if err != nil {
		return err
	}
	soak := drill.Soak{
		Dir: o.dir, Faults: o.faults, Chunk: chunk, For: o.duration, Logf: first.Cluster.Logf,
		Plan: func(seed uint64, faults int) (drill.Plan, error) {
			one := o
			one.seed = seed
			one.faults = faults
			one.duration = 0
			if len(o.kinds) == 0 && seed%2 == 1 {
				one.kinds = drill.FamiliesWithoutDisks()
			}
			p, err := one.plan(io)
			if err != nil {
				return p, err
			}
			p.Cluster.Dir, err = os.MkdirTemp("", "phxdrill")
			return p, err
		},
	}
	st, err := soak.Run(ctx, o.seed)
	if err != nil {
		return err
	}
	fmt.Fprintf(io.out, "\n%sreports: %s\n", st, o.dir)
	switch {
	case !st.OK():
		return &exitError{exitFailed}
	case ctx.Err() != nil:
		fmt.Fprintf(io.out, "interrupted after %d of %d faults; repeat the command to resume\n", st.Done, o.faults)
		return &exitError{exitNotRun}
	}
	return nil
}

func controlCommand(io stdio) *cobra.Command {
	var workloads []string
	var duration time.Duration
	cmd := &cobra.Command{
		Use:   "control",
		Short: "Run the same workloads against a single MySQL server, as a baseline",
		Args:  noArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			return drillExit(io, runControl(cmd.Context(), workloads, duration, io))
		},
	}
	f := cmd.Flags()
	f.StringSliceVar(&workloads, "workloads", nil, "workloads to run (default all)")
	f.DurationVar(&duration, "for", 20*time.Second, "duration of the run")
	return cmd
}

func runControl(ctx context.Context, workloads []string, duration time.Duration, io stdio) error {
	loads, err := drill.FindLoads(workloads)
	if err != nil {
		return err
	}
	dir, err := os.MkdirTemp("", "phxcontrol")
	if err != nil {
		return fmt.Errorf("create server directory: %w", err)
	}
	defer os.RemoveAll(dir)
	found, err := drill.Control(ctx, dir, loads, duration)
	if err != nil {
		return err
	}
	ok := true
	for _, f := range found {
		fmt.Fprint(io.out, f)
		ok = ok && len(f.Violations) == 0
	}
	if !ok {
		return &exitError{exitFailed}
	}
	return nil
}

func listDrill(io stdio) error {
	t := newTable(io.out)
	fmt.Fprintln(t, "FAULT\tFAMILY\tWHAT IT DOES")
	for _, k := range drill.Kinds {
		text := k.Make(rand.New(rand.NewPCG(1, 1))).Name
		if k.ViolatedAssumption != "" {
			text += " (only on request: it is assumed that " + k.ViolatedAssumption + ")"
		}
		fmt.Fprintf(t, "%s\t%s\t%s\n", k.Name, k.Family, text)
	}
	fmt.Fprintln(t, "\nENVIRONMENT\tFAMILY\tWHAT IT DOES")
	for _, k := range drill.EnvironmentKinds {
		fmt.Fprintf(t, "%s\t%s\t%s\n", k.Name, k.Family, k.Description)
	}
	fmt.Fprintln(t, "\nWORKLOAD\t\tWHAT IT DOES")
	for _, l := range drill.Loads {
		fmt.Fprintf(t, "%s\t\t%s\n", l.Name, l.Description)
	}
	return t.Flush()
}

// command returns the command line that repeats this drill.
func (o drillOptions) command() string {
	c := fmt.Sprintf("phxsql drill --random-seed %d --nodes %d", o.seed, o.nodes)
	if o.target != "" {
		c = fmt.Sprintf("phxsql drill --random-seed %d --target %s --accept cluster_damage", o.seed, o.target)
	}
	if o.faults > 0 {
		c += fmt.Sprintf(" --faults %d", o.faults)
	}
	if o.each > 0 {
		c += fmt.Sprintf(" --each %d", o.each)
	}
	if o.restores > 0 {
		c += fmt.Sprintf(" --restores %d", o.restores)
	}
	if o.duration > 0 {
		c += fmt.Sprintf(" --for %v", o.duration)
	}
	if len(o.workloads) > 0 {
		c += " --workloads " + strings.Join(o.workloads, ",")
	}
	if len(o.kinds) > 0 {
		c += " --faults-of " + strings.Join(o.kinds, ",")
	}
	if o.rate != drill.DefaultRate {
		c += fmt.Sprintf(" --rate %d", o.rate)
	}
	if o.sessions != drill.DefaultSessions {
		c += fmt.Sprintf(" --sessions %d", o.sessions)
	}
	if o.large != drill.DefaultLarge {
		c += " --large " + o.large.String()
	}
	if o.encrypt {
		c += " --encrypt"
	}
	if o.loopback && o.target == "" {
		c += " --loopback"
	}
	return c
}

// plan validates the flags and builds the plan of a drill.
func (o *drillOptions) plan(io stdio) (drill.Plan, error) {
	var p drill.Plan
	if o.nodes != 3 && o.nodes != 5 {
		return p, hint.Usage(fmt.Sprintf("--nodes is %d", o.nodes), "use 3 or 5")
	}
	if o.large < 1<<20 || o.large > drill.LargestTransaction {
		return p, hint.Usage(fmt.Sprintf("--large is %s", o.large), "use 1MiB to "+config.Size(drill.LargestTransaction).String())
	}
	if o.sessions < 1 {
		return p, hint.Usage(fmt.Sprintf("--sessions is %d", o.sessions), "use 1 or more, or leave pool out of --workloads")
	}
	if o.faults < 0 || o.duration < 0 || o.each < 0 {
		return p, hint.Usage("--faults, --for or --each is negative", "omit it")
	}
	if o.seed == 0 {
		o.seed = uint64(rand.Uint32()) + 1
	}
	if o.dir == "" {
		o.dir = fmt.Sprintf("drill-%d", o.seed)
	}
	if !o.loopback && os.Geteuid() != 0 {
		fmt.Fprintln(io.err, "not running as root: all nodes use loopback, and network faults are skipped")
		o.loopback = true
	}
	program, err := os.Executable()
	if err != nil {
		return p, fmt.Errorf("find this program: %w", err)
	}
	options := drill.Options{Program: program, Nodes: o.nodes, Namespaces: !o.loopback, Encrypted: o.encrypt, Logf: timestamped(io)}
	kinds, err := drill.FindKinds(o.kinds, options)
	if err != nil {
		return p, err
	}
	loads, err := drill.FindLoads(o.workloads)
	if err != nil {
		return p, err
	}
	if slices.ContainsFunc(loads, func(l drill.LoadKind) bool { return l.Name == "pool" }) {
		options.PooledSessions = o.sessions
	}
	return drill.Plan{
		Seed: o.seed, Faults: o.faults, For: o.duration, Each: o.each, Rate: o.rate, Large: int64(o.large), Loads: loads, Kinds: kinds,
		Restores: int(o.restores), Out: o.dir, Command: o.command(), Cluster: options,
	}, nil
}

// runOnTarget runs a drill against the existing cluster that --target describes.
func runOnTarget(ctx context.Context, o drillOptions, io stdio) error {
	stage, err := drill.LoadStage(o.target)
	if err != nil {
		return err
	}
	if !o.confirmed {
		fmt.Fprintf(io.out, "These faults would be injected into a running cluster:\n\n%s\n", stage)
		return hint.Usage("nothing was done: the cluster of "+o.target+" was not started by the drill",
			"to allow faults in that cluster, add --accept cluster_damage")
	}
	o.loopback = true // an existing cluster needs no network namespaces
	p, err := o.plan(io)
	if err != nil {
		return err
	}
	if len(o.workloads) == 0 {
		p.Loads = drill.LoadsForStages()
	}
	fmt.Fprintf(io.out, "seed %d\n", o.seed)
	v, err := drill.RunStage(ctx, p, stage)
	if len(v.Faults) > 0 {
		fmt.Fprintf(io.out, "\n%sreport: %s\n", v, filepath.Join(o.dir, "report.html"))
	}
	if err != nil && !v.Violated() {
		return err
	} else if err != nil {
		printError(io.err, err)
	}
	return verdictExit(v, io)
}

// verdictExit converts a verdict to an exit code.
func verdictExit(v *drill.Verdict, io stdio) error {
	switch {
	case !v.OK:
		return &exitError{exitFailed}
	case v.Interrupted:
		fmt.Fprintln(io.out, "interrupted; the operations up to that point were checked")
		return &exitError{exitNotRun}
	}
	return nil
}

func runDrill(ctx context.Context, o drillOptions, io stdio) error {
	p, err := o.plan(io)
	if err != nil {
		return err
	}
	// Give the cluster its own directory with a short path, because the paths of its Unix sockets
	// have a length limit.
	if p.Cluster.Dir, err = os.MkdirTemp("", "phxdrill"); err != nil {
		return fmt.Errorf("create cluster directory: %w", err)
	}
	fmt.Fprintf(io.out, "seed %d; to repeat: %s\n", o.seed, p.Command)
	v, err := drill.Run(ctx, p)
	if ctx.Err() != nil && len(v.Faults) == 0 {
		return errors.Join(ctx.Err(), os.RemoveAll(p.Cluster.Dir))
	}
	if len(v.Faults) > 0 {
		fmt.Fprintf(io.out, "\n%sreport: %s\n", v, filepath.Join(o.dir, "report.html"))
	}
	if err != nil && !v.Violated() {
		return fmt.Errorf("%w\nthe nodes' files are in %s", err, p.Cluster.Dir)
	} else if err != nil {
		printError(io.err, err)
	}
	if !v.OK || o.keep {
		fmt.Fprintf(io.out, "the nodes' files are in %s\n", p.Cluster.Dir)
	} else if err := os.RemoveAll(p.Cluster.Dir); err != nil {
		return fmt.Errorf("remove the nodes' files: %w", err)
	}
	if !v.OK {
		fmt.Fprintf(io.out, "to repeat: %s\n", p.Command)
	}
	return verdictExit(v, io)
}
