//go:build linux

package main

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/phxsql/phxsql/internal/lab/drill"
	"github.com/phxsql/phxsql/internal/platform/hint"
)

// environmentOptions are the flags of 'phxsql drill environment'.
type environmentOptions struct {
	plan  drill.EnvironmentPlan
	kinds []string
}

func environmentCommand(io stdio) *cobra.Command {
	var o environmentOptions
	cmd := &cobra.Command{
		Use:   "environment",
		Short: "Inject faults of DNS, firewalls, limits, certificates and clocks, and verify the status",
		Long: `Start a temporary cluster with host names and a virtual IP in network namespaces, which requires
root, and inject faults into its environment. A client keeps opening connections meanwhile.

If the client fails at the virtual IP for more than 10 s, the status must name the cause, and no
node may be able to serve the client at its own address. Without a fault, the status must report
no problem. The exit codes are those of 'phxsql drill'.`,
		Example: `  phxsql drill environment --faults 50
  phxsql drill environment --random-seed 7 --faults-of dns,certificate-expired`,
		Args: noArgs,
		RunE: func(cmd *cobra.Command, _ []string) error { return drillExit(io, o.run(cmd.Context(), io)) },
	}
	f := cmd.Flags()
	f.Uint64Var(&o.plan.Seed, "random-seed", 0, "seed of the fault schedule (default: random)")
	f.IntVar(&o.plan.Faults, "faults", drill.DefaultFaults, "number of faults")
	f.DurationVar(&o.plan.For, "for", 0, "inject no further fault after this long (default: no limit)")
	f.StringSliceVar(&o.kinds, "faults-of", nil, "faults or fault families to inject, see 'phxsql drill list' (default: all except port-client)")
	f.StringVar(&o.plan.Out, "dir", "", "directory for the report (default ./drill-SEED)")
	f.StringVar(&o.plan.Cluster.Program, "program", "", "phxsql program that the nodes run, such as another release (default: this one)")
	return cmd
}

// complete validates the flags and completes the plan.
func (o *environmentOptions) complete(io stdio) (err error) {
	p := &o.plan
	if p.Faults < 1 || p.For < 0 {
		return hint.Usage("--faults is less than 1, or --for is negative", "omit it")
	}
	if p.Kinds, err = drill.FindEnvironmentKinds(o.kinds); err != nil {
		return err
	}
	if os.Geteuid() != 0 {
		return hint.Add(errors.New("create network namespaces: root is required"), "run this command with sudo")
	}
	if p.Seed == 0 {
		p.Seed = uint64(rand.Uint32()) + 1
	}
	if p.Out == "" {
		p.Out = fmt.Sprintf("drill-%d", p.Seed)
	}
	p.Command = fmt.Sprintf("phxsql drill environment --random-seed %d --faults %d", p.Seed, p.Faults)
	if len(o.kinds) > 0 {
		p.Command += " --faults-of " + strings.Join(o.kinds, ",")
	}
	if p.Cluster.Program != "" {
		p.Command += " --program " + p.Cluster.Program
	} else if p.Cluster.Program, err = os.Executable(); err != nil {
		return fmt.Errorf("find this program: %w", err)
	}
	p.Cluster.Logf = timestamped(io)
	if p.Cluster.Dir, err = os.MkdirTemp("", "phxdrill"); err != nil {
		return fmt.Errorf("create cluster directory: %w", err)
	}
	return nil
}

func (o *environmentOptions) run(ctx context.Context, io stdio) error {
	if err := o.complete(io); err != nil {
		return err
	}
	p := o.plan
	fmt.Fprintf(io.out, "seed %d; to repeat: %s\n", p.Seed, p.Command)
	v, err := drill.RunEnvironment(ctx, p)
	if ctx.Err() != nil && len(v.Records) == 0 {
		return errors.Join(ctx.Err(), os.RemoveAll(p.Cluster.Dir))
	}
	if len(v.Records) > 0 {
		fmt.Fprintf(io.out, "\n%sreport: %s\n", v, p.Out)
	}
	if err != nil && !v.Violated() {
		return fmt.Errorf("%w\nthe nodes' files are in %s", err, p.Cluster.Dir)
	} else if err != nil {
		printError(io.err, err)
	}
	if v.Violated() {
		fmt.Fprintf(io.out, "the nodes' files are in %s\n", p.Cluster.Dir)
	} else if err := os.RemoveAll(p.Cluster.Dir); err != nil {
		return fmt.Errorf("remove the nodes' files: %w", err)
	}
	return verdictExit(&drill.Verdict{OK: !v.Violated(), Interrupted: ctx.Err() != nil}, io)
}

// timestamped returns a function that prints a progress message with the time of day.
func timestamped(io stdio) func(format string, args ...any) {
	return func(format string, args ...any) {
		fmt.Fprintf(io.out, time.Now().Format("15:04:05 ")+format+"\n", args...)
	}
}
