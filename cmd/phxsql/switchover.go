package main

import (
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"github.com/phxsql/phxsql/internal/admin/api"
)

func switchoverCommand(io stdio) *cobra.Command {
	var t target
	var to string
	var output format
	cmd := &cobra.Command{
		Use:   "switchover [--to MEMBER]",
		Short: "Hand the master role over to another member (planned switchover)",
		Args:  noArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			return t.use(func(c *api.Client) error {
				res, err := api.Switchover.Call(cmd.Context(), c, api.SwitchoverRequest{To: to})
				if err != nil {
					return err
				}
				return output.print(io.out, res, func() {
					who := to
					if st, err := c.Status(cmd.Context()); err == nil {
						if m, ok := st.CurrentMaster(); ok {
							who = m.DisplayName()
						}
					}
					outcome := "the master is " + who
					if who == "" {
						outcome = "the switchover is complete, but this node does not know the new master yet"
					}
					fmt.Fprintf(io.out, "%s (took %v)\n", outcome, time.Duration(res.Took).Round(time.Millisecond))
					fmt.Fprint(io.out, res.DescribeHarm())
				})
			})
		},
	}
	t.flags(cmd)
	outputFlag(cmd, &output)
	cmd.Flags().StringVar(&to, "to", "", "name, ID or host of the new master (default: chosen by the cluster)")
	return cmd
}
