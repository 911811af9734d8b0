package main

import (
	"context"
	"fmt"
	"io"
	"time"

	"github.com/spf13/cobra"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/platform/hint"
)

func pauseCommand(std stdio) *cobra.Command {
	var length time.Duration
	cmd := apiCommand(&cobra.Command{
		Use:   "pause [--for 10m]",
		Short: "Suspend automatic failover, for example during network maintenance",
		Long: `Suspend automatic failover for a limited time: no other member takes over from the master. A
partitioned master accepts no writes and resumes when it reaches the other members again. If the
master fails permanently, the cluster is unavailable until the pause expires or 'phxsql resume'
ends it. Switchovers, rolling restarts and the master's maintenance are refused meanwhile.`,
		Args: noArgs,
	}, std.out, func(ctx context.Context, c *api.Client, _ []string) (api.PauseResult, error) {
		if length < time.Second {
			return api.PauseResult{}, hint.Usage(fmt.Sprintf("--for is %v", length), "use at least 1s")
		}
		return api.Pause.Call(ctx, c, api.PauseRequest{For: api.Seconds(length), By: c.By})
	}, func(w io.Writer, res api.PauseResult) error {
		_, err := fmt.Fprintf(w, "member %d remains the master until %s; 'phxsql resume' ends the pause\n", res.Master, res.Until.Local().Format(time.DateTime))
		return err
	})
	cmd.Flags().DurationVar(&length, "for", 10*time.Minute, "duration of the pause, at most 4h")
	return cmd
}

func resumeCommand(std stdio) *cobra.Command {
	return apiCommand(&cobra.Command{
		Use:   "resume",
		Short: "Resume automatic failover",
		Args:  noArgs,
	}, std.out, func(ctx context.Context, c *api.Client, _ []string) (api.PauseResult, error) {
		return api.Pause.Call(ctx, c, api.PauseRequest{By: c.By})
	}, func(w io.Writer, _ api.PauseResult) error {
		_, err := fmt.Fprintln(w, "failover is enabled again")
		return err
	})
}
