package main

import (
	"context"
	"errors"
	"fmt"
	"io"

	"github.com/spf13/cobra"

	"github.com/phxsql/phxsql/internal/admin/config"
	"github.com/phxsql/phxsql/internal/mysql/install"
)

func configCommand(std stdio) *cobra.Command {
	sample := &cobra.Command{
		Use:   "sample",
		Short: "Print a commented configuration with every key at its default",
		Args:  noArgs,
		RunE: func(*cobra.Command, []string) error {
			_, err := fmt.Fprint(std.out, config.Sample)
			return err
		},
	}
	var running bool
	check := &cobra.Command{
		Use:   "check FILE",
		Short: "Report everything that is wrong with a configuration, and change nothing",
		Long: `Report everything that is wrong with a configuration, and change nothing: the file itself, the
machine (folders, secret, ports), and the options of mysqld, which the installed engine
is asked about. It may be run beside the node.`,
		Args: oneArg,
		RunE: func(cmd *cobra.Command, args []string) error {
			return checkConfig(cmd.Context(), args[0], running, std.out)
		},
	}
	check.Flags().BoolVar(&running, "running", false, "do not ask for free ports; without it, that is seen from the lock of a running node")
	return group("config", "Show or change cluster settings; print or check a configuration file",
		append(settingsCommands(std), sample, check)...)
}

// checkConfig reports what is wrong with a file and with this machine for it.
func checkConfig(ctx context.Context, path string, running bool, out io.Writer) error {
	c, err := config.Load(path)
	if err != nil {
		return err
	}
	look := c.CheckMachine
	if running || c.Running() {
		look = c.CheckFiles
	}
	noEngine := false
	var faults config.Faults
	errs := []error{look(), c.CheckEngine(ctx)}
	if running { // a restart is asked for; a start by hand is the way back to an older series
		errs = append(errs, c.CheckSeries(ctx))
	}
	for _, err := range errs {
		var some config.Faults
		switch {
		case errors.As(err, &some):
			faults = append(faults, some...)
		case errors.Is(err, install.ErrNotFound):
			noEngine = true
		case err != nil:
			return err
		}
	}
	if len(faults) > 0 {
		return fmt.Errorf("check this machine for %s: %w", path, faults)
	}
	if noEngine {
		fmt.Fprintln(out, "no engine is installed: engine.options were not tried ('phxsql engine fetch' gets one)")
	}
	fmt.Fprintf(out, "%s: fine\n", path)
	return nil
}
