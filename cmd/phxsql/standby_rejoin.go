package main

import (
	"github.com/spf13/cobra"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/migration/migrate"
)

func standbyRejoinCommand(io stdio) *cobra.Command {
	var t target
	from := sourceFlags{standby: true}
	var gtids string
	cmd := &cobra.Command{
		Use:   "rejoin --source USER@HOST:PORT",
		Short: "Make this former primary cluster the standby of the new one",
		Long: `Replicate from the cluster that has taken over from this one, without a new copy. If this cluster has
transactions that the other one lacks, the command names them and changes nothing.

Read-only mode is set, so that 'phxsql import abort' cannot leave two writable clusters. The next
'phxsql standby promote' ends it.`,
		Args: noArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			source, err := from.resolve(cmd.Context(), io)
			if err != nil {
				return err
			}
			return t.use(func(c *api.Client) error {
				st, err := migrate.Reverse(cmd.Context(), c, source, gtids)
				if err == nil {
					renderReplicating(io.out, st)
				}
				return err
			})
		},
	}
	t.flags(cmd)
	from.password.flags(cmd)
	cmd.Flags().StringVar(&from.address, "source", "", "ports of the other cluster, as USER@HOST:PORT,HOST:PORT")
	from.tlsFlags(cmd)
	cmd.Flags().StringVar(&gtids, "gtid", "", "the other cluster's GTID set at the cut-over (default: read from that cluster)")
	return cmd
}
