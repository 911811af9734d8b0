package main

import (
	"fmt"

	"github.com/spf13/cobra"

	"github.com/phxsql/phxsql/internal/migration/importer"
)

func importBackCommand(io stdio) *cobra.Command {
	var o importOptions
	var gtids string
	cmd := &cobra.Command{
		Use:   "back --from USER@HOST:PORT --gtids SET",
		Short: "Follow the cluster that has taken over from this one",
		Long: `Have this cluster follow the one that has taken over from it, without another copy. The set of
GTIDs is what that one had then: 'phxsql import status' there prints it. A cluster that has
transactions which the other one never got is told which, and stays as it is.`,
		Args: noArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if gtids == "" {
				return &usageError{"it is not said what the other cluster had", "run 'phxsql import status' there"}
			}
			source, err := o.source(cmd.Context(), io)
			if err != nil {
				return err
			}
			c, err := o.connect()
			if err != nil {
				return err
			}
			defer c.Close()
			o.back = true
			st, err := o.follow(cmd.Context(), c, source, importer.Position{GTIDs: gtids})
			if err == nil {
				fmt.Fprintf(io.out, "the cluster follows %s now\n", st.Source)
			}
			return err
		},
	}
	o.target.flags(cmd)
	o.password.flags(cmd)
	cmd.Flags().StringVar(&o.from, "from", "", "ports of the other cluster, as USER@HOST:PORT,HOST:PORT")
	cmd.Flags().StringVar(&o.ca, "tls-ca", "", "file with the CA that has signed the other cluster's certificates: members refuse any other server")
	cmd.Flags().StringVar(&gtids, "gtids", "", "what the other cluster had when it took over")
	return cmd
}
