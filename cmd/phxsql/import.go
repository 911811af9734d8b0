package main

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"github.com/phxsql/phxsql/internal/admin/config"
	"github.com/phxsql/phxsql/internal/migration/importer"
	"github.com/phxsql/phxsql/internal/migration/migrate"
	"github.com/phxsql/phxsql/internal/platform/hint"
)

type importOptions struct {
	target
	migrate.Options
	source sourceFlags
	check  bool
	rate   string
	output format
	// finish is the line of output that shows the command for the cut-over: 'phxsql import finish'
	// or 'phxsql standby promote'.
	finish string
}

func importCommand(io stdio) *cobra.Command {
	o := importOptions{finish: "cut over:            phxsql import finish"}
	cmd := o.command(io, &cobra.Command{
		Use:   "import --source USER@HOST:PORT",
		Short: "Migrate from a running MySQL server, which serves until the cut-over",
		Long: `Migrate from a running MySQL server (5.7 or later), which serves applications until the cut-over.

The command checks the source server and lists what affects the migration, with remedies. It then
copies rows, accounts, routines, views, triggers and events, and the cluster replicates from the
source server's binary log until 'phxsql import finish'. After an interruption, run the same command
again: rows that the cluster already has are compared, not copied.

MariaDB 10.5 and later is imported with --copy-only, while it is read-only.

A cluster that has data of its own does not replicate. --copy-only --include DB adds databases and
their accounts while that data stays in service. Stop the application that moves first: the copy is
verified, and is removed if it fails or if the selected data changes on the source server.

A pattern for --include or --exclude is DB or DB.TABLE. * matches any characters, and backticks quote
a name. --exclude takes precedence.

The source server must use TLS, unless you add --tls false. The command prints the fingerprint of its
CA or certificate, and the import refuses any other until 'phxsql import trust'.

The source account's password comes from --password-file, --password-stdin or the environment
variable ` + importer.PasswordVariable + `, or from a prompt.`,
		Example: `  phxsql import --source root@old-db:3306 --check
  phxsql import --source root@old-db:3306 --password-file old.password
  phxsql import --source root@old-db:3306 --include shop --exclude 'shop.tmp_*'
  phxsql import status
  phxsql import finish`,
	})
	cmd.Flags().BoolVar(&o.CopyOnly, "copy-only", false, "copy a consistent snapshot and do not replicate")
	cmd.MarkFlagsMutuallyExclusive("no-copy", "copy-only")
	cmd.AddCommand(importStatusCommand(io), importFinishCommand(io), importAbortCommand(io), importTrustCommand(io), failbackCommand(io))
	cmd.AddCommand(importResumeCommands(io)...)
	return cmd
}

// command makes cmd run the import, and adds the flags that 'import' and 'standby create' share.
func (o *importOptions) command(io stdio, cmd *cobra.Command) *cobra.Command {
	cmd.Args = noArgs
	cmd.RunE = func(cmd *cobra.Command, _ []string) error { return o.run(cmd.Context(), io) }
	o.target.flags(cmd)
	o.source.password.flags(cmd)
	outputFlag(cmd, &o.output)
	f := cmd.Flags()
	f.StringVar(&o.source.address, "source", "", "the source server, as USER@HOST:PORT; for a cluster, several members separated by commas")
	o.source.tlsFlags(cmd)
	f.BoolVar(&o.check, "check", false, "only check the source server and try its definitions in the cluster, if there is one")
	f.BoolVar(&o.NoCopy, "no-copy", false, "replicate without a copy: this cluster was restored from backups of the source cluster")
	f.BoolVar(&o.Verify, "verify", false, "compare all rows by checksum after they are copied, which a copy without replication always does")
	f.StringSliceVar(&o.Accept, "accept", nil,
		"names of findings that must not stop the import; "+importer.AcceptLeftOut+" omits the views and stored programs that the cluster rejects")
	f.StringArrayVar(&o.Filter.Include, "include", nil, "migrate only the databases and tables that match this `pattern`; can be repeated")
	f.StringArrayVar(&o.Filter.Exclude, "exclude", nil, "do not migrate the databases and tables that match this `pattern`; can be repeated")
	f.IntVar(&o.Workers, "workers", 4, "number of sessions that copy rows concurrently")
	f.StringVar(&o.rate, "max-rate", "",
		"`size` of the rows that are copied per second, such as 20MiB; 0 for no limit (default: "+
			config.Size(importer.LiveRate).String()+" if the cluster has data, else 0)")
	for _, other := range []string{"check", "verify"} {
		cmd.MarkFlagsMutuallyExclusive("no-copy", other)
	}
	return cmd
}

// maxWorkers is the highest allowed value of --workers. More workers would not make an import
// faster.
const maxWorkers = 64

func (o *importOptions) run(ctx context.Context, io stdio) (err error) {
	if o.Workers < 1 || o.Workers > maxWorkers {
		return hint.Usage(fmt.Sprintf("--workers is %d", o.Workers), fmt.Sprintf("use 1 to %d", maxWorkers))
	}
	if err := o.Filter.Validate(); err != nil {
		return hint.Usage(err.Error(), "use DB or DB.TABLE, with * as a wildcard")
	}
	if o.Rate, err = parseRate(o.rate); err != nil {
		return err
	}
	if o.Source, err = o.source.resolve(ctx, io); err != nil {
		return err
	}
	o.reportTo(io)
	imp, err := migrate.Open(ctx, o.Options)
	if err != nil {
		return err
	}
	defer imp.Close() //nolint:errcheck // the import only reads from the source
	c, err := o.connect()
	switch {
	case err == nil:
		defer c.Close()
	case o.check && o.config == "" && hint.IsUsage(err): // --check can run before a cluster exists, so ignore the missing configuration
	default:
		return err
	}
	if o.check {
		if err = imp.Check(ctx, c); errors.As(err, new(migrate.BlockedError)) {
			return &exitError{exitUnhealthy}
		}
		return err
	}
	res, err := imp.Run(ctx, c)
	if errors.As(err, new(migrate.BlockedError)) {
		printError(io.err, err)
		return &exitError{exitUnhealthy}
	}
	if err != nil {
		return err
	}
	if res.Follow != nil {
		renderReplicating(io.err, *res.Follow)
	}
	return o.output.print(io.out, res, func() {
		if res.Follow != nil {
			fmt.Fprintln(io.out, "show the progress:   phxsql import status\n"+o.finish)
		}
	})
}

// minRate is the lowest value of --max-rate. The source server closes a session that stops reading
// for too long.
const minRate config.Size = 64 << 10

// parseRate parses the value of --max-rate. It returns nil for the default.
func parseRate(text string) (*int64, error) {
	var rate config.Size
	switch text {
	case "":
		return nil, nil
	case "0":
	default:
		if err := rate.UnmarshalText([]byte(text)); err != nil || rate < minRate {
			return nil, hint.Usage(fmt.Sprintf("--max-rate is %q", text), "use a size of at least "+minRate.String()+", such as 20MiB, or 0 for no limit")
		}
	}
	return new(int64(rate)), nil
}

// reportTo makes the import print the report of the pre-migration check, and its progress. With
// --check, the report is the command's result and goes to standard output. Otherwise the report
// goes to standard error.
func (o *importOptions) reportTo(io stdio) {
	o.OnReport = func(r importer.Report) error {
		if o.check {
			return o.output.print(io.out, r, func() { renderReport(io.out, r) })
		}
		renderReport(io.err, r)
		return nil
	}
	printer := progressPrinter{w: io.err}
	o.OnProgress = func(p importer.Progress, elapsed time.Duration) {
		if elapsed >= progressPace {
			printer.print("copy", importProgressLine(p, elapsed))
		}
	}
	o.OnMessage = func(text string) { fmt.Fprintln(io.err, singleLine(text)) }
	o.OnCopied = func(res *migrate.Result) { renderCopied(io.err, res) }
}
