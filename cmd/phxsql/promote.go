package main

import (
	"context"
	"fmt"
	"io"

	"github.com/spf13/cobra"

	"github.com/phxsql/phxsql/internal/admin/api"
)

func promoteCommand(std stdio) *cobra.Command {
	var req api.PromoteRequest
	cmd := apiCommand(&cobra.Command{
		Use:   "promote MEMBER",
		Short: "Make a member the master although its data may be wrong",
		Long: `Promote a member whose data differs or is unverified, when 'phxsql status' reports
no_eligible_member. Its rows then replace those of all other members, so acknowledged changes may be
lost. Without --accept data_loss, the command only describes the possible data loss.`,
		Args: oneArg,
	}, std.out, func(ctx context.Context, c *api.Client, args []string) (api.PromoteResult, error) {
		req.Member = args[0]
		return api.Promote.Call(ctx, c, req)
	}, func(w io.Writer, res api.PromoteResult) error {
		_, err := fmt.Fprintf(w, "the master is %s, although %s\n", req.Member, singleLine(res.Reason))
		return err
	})
	acceptFlag(cmd, &req.AcceptDataLoss, "data_loss", "promote the member although acknowledged changes may be lost")
	return cmd
}
