package main

import (
	"context"
	"errors"
	"fmt"

	"github.com/go-sql-driver/mysql"
	"github.com/spf13/cobra"

	"github.com/phxsql/phxsql/internal/migration/importer"
	"github.com/phxsql/phxsql/internal/replication/binlogserver"
)

func importBackCommand(io stdio) *cobra.Command {
	var o importOptions
	var gtids string
	cmd := &cobra.Command{
		Use:   "back --from USER@HOST:PORT",
		Short: "Make this former primary cluster the standby of the new one",
		Long: `Replicate from the cluster that has taken over from this one, without a new copy. If this cluster has
transactions that the other one lacks, the command names them and changes nothing.

Read-only mode stays set, so that 'phxsql import abort' cannot leave two writable clusters. The next
'phxsql import finish' ends it.`,
		Args: noArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			source, err := o.source(cmd.Context(), io)
			if err != nil {
				return err
			}
			if gtids == "" {
				if gtids, err = cutoverGTIDs(cmd.Context(), source); err != nil {
					return err
				}
			}
			c, err := o.connect()
			if err != nil {
				return err
			}
			defer c.Close()
			o.back = true
			st, err := o.follow(cmd.Context(), c, source, importer.Position{GTIDs: gtids})
			if err == nil {
				fmt.Fprintf(io.out, "the cluster is replicating from %s\n", st.Source)
			}
			return err
		},
	}
	o.target.flags(cmd)
	o.password.flags(cmd)
	cmd.Flags().StringVar(&o.from, "from", "", "ports of the other cluster, as USER@HOST:PORT,HOST:PORT")
	cmd.Flags().StringVar(&o.ca, "tls-ca", "", "file with the CA that has signed the other cluster's certificates: members refuse any other server")
	cmd.Flags().StringVar(&gtids, "gtids", "", "the other cluster's GTID set at the cut-over (default: read from that cluster)")
	return cmd
}

// cutoverGTIDs asks a cluster for its GTID set at the time when it took over.
func cutoverGTIDs(ctx context.Context, source *mysql.Config) (string, error) {
	other, err := importer.OpenSource(ctx, source)
	if err != nil {
		return "", err
	}
	defer other.Close() //nolint:errcheck // only read
	set, err := other.Value(ctx, binlogserver.CutoverQuery)
	switch {
	case err != nil:
		return "", &hintError{fmt.Errorf("ask %s when it took over: %w", source.Addr, err),
			"if it runs an older release, pass --gtids as 'phxsql import status' prints them there"}
	case set == "":
		return "", &hintError{errors.New(source.Addr + " has not taken over from another cluster"), "run 'phxsql import finish' there first"}
	}
	return set, nil
}
