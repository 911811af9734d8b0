package main

import (
	"fmt"

	"github.com/spf13/cobra"

	"github.com/phxsql/phxsql/internal/admin/api"
)

func promoteCommand(io stdio) *cobra.Command {
	var t target
	var req api.PromoteRequest
	var output string
	cmd := &cobra.Command{
		Use:   "promote NODE",
		Short: "Make a member the master although its data may be wrong",
		Long: `Promote a member whose data differs or is unverified, when 'phxsql status' reports
no_eligible_member. Its rows then replace those of all other members, so acknowledged changes may be
lost. Without --accept-data-loss, the command only says what is at stake.`,
		Args: oneArg,
		RunE: func(cmd *cobra.Command, args []string) error {
			return t.use(output, func(c *api.Client) error {
				req.Member = args[0]
				res, err := api.Promote(cmd.Context(), c, req)
				if err != nil {
					return err
				}
				if output == "json" {
					return printJSON(io.out, res)
				}
				fmt.Fprintf(io.out, "the master is %s, although %s\n", req.Member, singleLine(res.Reason))
				return nil
			})
		},
	}
	t.flags(cmd)
	outputFlag(cmd, &output)
	cmd.Flags().BoolVar(&req.AcceptDataLoss, "accept-data-loss", false, "promote the member")
	return cmd
}
