package main

import (
	"context"
	"encoding/json"
	"io"
	"os"
	"strings"
	"sync"
	"time"

	"github.com/spf13/cobra"

	"github.com/phxsql/phxsql/internal/admin/api"
)

type statusOptions struct {
	target
	watchOptions
	exitCode bool
}

func statusCommand(io stdio) *cobra.Command {
	var o statusOptions
	cmd := &cobra.Command{
		Use:   "status",
		Short: "Show the members, the master, the log and any problems",
		Args:  noArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if err := checkOutput(o.output); err != nil {
				return err
			}
			c, err := o.connect()
			if err != nil {
				return err
			}
			defer c.Close()
			if o.watch {
				return watchStatus(cmd.Context(), c, o.watchOptions, io.out)
			}
			st, err := c.Status(cmd.Context())
			if err != nil {
				return err
			}
			if err := printStatus(cmd.Context(), io.out, c, st, o.output); err != nil {
				return err
			}
			if o.exitCode && !isHealthy(st) {
				return &exitError{exitUnhealthy}
			}
			return nil
		},
	}
	o.target.flags(cmd)
	o.watchOptions.flags(cmd, time.Second)
	cmd.Flags().BoolVar(&o.exitCode, "exit-code", false, "exit with code 4 if the cluster is not healthy")
	return cmd
}

func printStatus(ctx context.Context, w io.Writer, c *api.Client, st api.Status, output string) error {
	if output == "json" {
		return printJSON(w, st)
	}
	renderStatus(w, st, queryUnreachable(ctx, st, func(ctx context.Context, addr string) (api.Status, error) {
		return c.At(addr).Status(ctx)
	})...)
	return nil
}

// unreachableQueryTimeout limits the queries to the members that a partitioned node cannot reach.
const unreachableQueryTimeout = 1500 * time.Millisecond

// queryUnreachable asks the members that a partitioned node cannot reach whether they are serving.
// They may still be reachable over the clients' network.
func queryUnreachable(ctx context.Context, st api.Status, ask func(context.Context, string) (api.Status, error)) []string {
	if st.CutOff == nil || len(st.CutOff.Ask) == 0 {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, unreachableQueryTimeout)
	defer cancel()
	lines, serving := make([]string, len(st.CutOff.Ask)), make([]bool, len(st.CutOff.Ask))
	var wg sync.WaitGroup
	for i, addr := range st.CutOff.Ask {
		wg.Go(func() {
			other, err := ask(ctx, addr)
			switch {
			case err != nil:
				lines[i] = "asked " + addr + ": no answer"
			case other.CutOff != nil:
				lines[i] = "asked " + addr + ": it is also partitioned"
			default:
				serving[i] = true
				lines[i] = "asked " + addr + ": " + strings.TrimPrefix(headline(other), "cluster "+st.Cluster+": ")
			}
		})
	}
	wg.Wait()
	for i, addr := range st.CutOff.Ask {
		if serving[i] {
			return append(lines, "use that member: phxsql status --addr "+addr)
		}
	}
	return lines
}

func printJSON(w io.Writer, v any) error {
	e := json.NewEncoder(w)
	e.SetIndent("", "  ")
	return e.Encode(v)
}

func watchStatus(ctx context.Context, c *api.Client, o watchOptions, w io.Writer) error {
	return o.repeat(ctx, w, func(w io.Writer) error {
		st, err := c.Status(ctx)
		if err != nil {
			return err
		}
		return printStatus(ctx, w, c, st, o.output)
	})
}

func isTerminal(w io.Writer) bool {
	f, ok := w.(*os.File)
	if !ok {
		return false
	}
	fi, err := f.Stat()
	return err == nil && fi.Mode()&os.ModeCharDevice != 0
}
