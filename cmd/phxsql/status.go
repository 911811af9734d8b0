package main

import (
	"context"
	"io"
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
			return o.use(func(c *api.Client) error { return o.run(cmd.Context(), c, io.out) })
		},
	}
	o.target.flags(cmd)
	o.watchOptions.flags(cmd, time.Second)
	cmd.Flags().BoolVar(&o.exitCode, "exit-code", false, "exit with code 4 if the cluster is not healthy")
	return cmd
}

func (o *statusOptions) run(ctx context.Context, c *api.Client, w io.Writer) error {
	return o.show(ctx, w, func(w io.Writer) error {
		st, err := c.Status(ctx)
		if err != nil {
			return err
		}
		err = o.output.print(w, st, func() {
			renderStatus(w, st, queryUnreachable(ctx, st, func(ctx context.Context, addr string) (api.Status, error) {
				return c.At(addr).Status(ctx)
			})...)
		})
		if err == nil && o.exitCode && !o.watch && !st.Healthy() {
			return &exitError{exitUnhealthy}
		}
		return err
	})
}

// unreachableQueryTimeout is the timeout for the requests that queryUnreachable sends to other
// members.
const unreachableQueryTimeout = 1500 * time.Millisecond

// queryUnreachable does nothing unless st comes from a partitioned node. In that case, it asks the
// other members directly for their status, and returns the answers as lines to print. The
// operator's machine may be able to reach members that the partitioned node cannot reach.
func queryUnreachable(ctx context.Context, st api.Status, ask func(context.Context, string) (api.Status, error)) []string {
	if st.Partition == nil || len(st.Partition.AdminAddrs) == 0 {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, unreachableQueryTimeout)
	defer cancel()
	lines, serving := make([]string, len(st.Partition.AdminAddrs)), make([]bool, len(st.Partition.AdminAddrs))
	var wg sync.WaitGroup
	for i, addr := range st.Partition.AdminAddrs {
		wg.Go(func() {
			other, err := ask(ctx, addr)
			switch {
			case err != nil:
				lines[i] = "queried " + addr + ": no response"
			case other.Partition != nil:
				lines[i] = "queried " + addr + ": it is also partitioned"
			default:
				serving[i] = true
				lines[i] = "queried " + addr + ": " + strings.TrimPrefix(headline(other), "cluster "+st.Cluster+": ")
			}
		})
	}
	wg.Wait()
	for i, addr := range st.Partition.AdminAddrs {
		if serving[i] {
			return append(lines, "use that member: phxsql status --addr "+addr)
		}
	}
	return lines
}
