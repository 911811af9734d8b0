package main

import (
	"context"
	"fmt"
	"io"

	"github.com/spf13/cobra"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/platform/hint"
)

func readOnlyCommand(std stdio) *cobra.Command {
	var force bool
	cmd := apiCommand(&cobra.Command{
		Use:   "read-only on|off",
		Short: "Stop or resume writes on the whole cluster",
		Long: `Turn the cluster's read-only mode on or off. In this mode the master runs with super_read_only=ON:
writes fail with error 1290 and scheduled events do not run, while reads and binary log readers go
on. The mode survives failovers and restarts. The command returns when the last write has committed.

Use it before a planned switchover to a standby cluster. 'phxsql standby promote' turns it off. After the
standby has taken over, and after a failback, 'off' is refused: both sides would accept writes.

After an outage, a primary cluster refuses writes until its standby has connected. If that standby is
lost, and has not been promoted, 'off' ends the wait.`,
		ValidArgs: []string{"on", "off"},
		Args: func(_ *cobra.Command, args []string) error {
			if len(args) != 1 || (args[0] != "on" && args[0] != "off") {
				return hint.Usage("expected on or off", "'phxsql status' shows whether the cluster is read-only")
			}
			return nil
		},
	}, std.out, func(ctx context.Context, c *api.Client, args []string) (api.ReadOnlyResult, error) {
		return api.SetReadOnly.Call(ctx, c, api.ReadOnlyRequest{Enabled: new(args[0] == "on"), Force: force, By: c.By})
	}, func(w io.Writer, res api.ReadOnlyResult) error {
		text := "the cluster accepts writes"
		if res.Enabled {
			text = fmt.Sprintf("the cluster is read-only; its binary log ends at %s:%d", res.File, res.Position)
		}
		_, err := fmt.Fprint(w, text, "\n", res.DescribeHarm())
		return err
	})
	acceptFlag(cmd, &force, "split_brain", "resume writes although another server has taken over from this cluster")
	return cmd
}

// renderReadOnly prints a note in the status output if the cluster is in read-only mode.
func renderReadOnly(w io.Writer, st api.Status) {
	switch {
	case st.Superseded && !st.HasSource():
		fmt.Fprintln(w, "\nanother server has taken over, so the cluster is read-only and lacks newer writes; 'phxsql standby rejoin' makes it a standby")
	case st.ReadOnly && !st.Superseded:
		fmt.Fprintln(w, "\nthe cluster is in read-only mode; 'phxsql read-only off' or 'phxsql import finish' ends it")
	}
}
