package main

import (
	"github.com/spf13/cobra"

	"github.com/phxsql/phxsql/internal/migration/importer"
)

// standbyCommand returns the commands for a standby cluster. A standby cluster is a continuous
// import from another cluster. 'standby create' therefore works like 'import', and 'standby
// promote' like 'import finish'.
func standbyCommand(io stdio) *cobra.Command {
	return group("standby", "Create and promote a standby cluster for disaster recovery",
		standbyCreateCommand(io), standbyPromoteCommand(io), standbyRejoinCommand(io))
}

func standbyCreateCommand(io stdio) *cobra.Command {
	o := importOptions{finish: "promote:             phxsql standby promote", source: sourceFlags{standby: true}}
	return o.command(io, &cobra.Command{
		Use:   "create --source USER@HOST:PORT,HOST:PORT",
		Short: "Make this cluster the standby of a primary cluster",
		Long: `Copy the data of a primary cluster into this cluster, which then replicates from it asynchronously
until 'phxsql standby promote'. --source lists the primary's read-write ports. After an interruption,
run the same command again. If this cluster was restored from the primary's backups, add --no-copy.

This is an alias of 'phxsql import', and its messages call the primary the source server.
'phxsql import status' shows the replication lag, and 'phxsql import abort' ends the replication.

The account's password comes from --password-file, --password-stdin or the environment variable
` + importer.PasswordVariable + `, or from a prompt.`,
		Example: `  phxsql standby create --source site@db1:3306,db2:3306,db3:3306
  phxsql import status`,
	})
}

func standbyPromoteCommand(io stdio) *cobra.Command {
	return cutoverCommand(io, &cobra.Command{
		Use:   "promote",
		Short: "Make this standby cluster the primary",
		Long: `Stop replicating from the primary cluster, and open this cluster for writes. This is an alias of
'phxsql import finish'.

For a planned switchover, first run 'phxsql read-only on' on the primary. The command then waits for
the last transaction, so nothing is lost. It is refused if rows differ.

If the primary is lost, add --accept data_loss. Transactions that have not arrived are then missing. The
former primary starts read-only after an outage. If it is only cut off, it accepts writes until this
cluster reaches it.

'phxsql standby rejoin' makes the former primary the standby.`,
		Example: `  phxsql standby promote
  phxsql standby promote --accept data_loss`,
		Args: noArgs,
	})
}
