package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"time"

	"github.com/spf13/cobra"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/cluster/insight/diagnose"
	"github.com/phxsql/phxsql/internal/platform/hint"
)

type diagnoseOptions struct {
	target
	output    format
	file, log string
	profile   time.Duration
}

// diagnoseResult is the output of 'phxsql diagnose'.
type diagnoseResult struct {
	File string `json:"file"`
	diagnose.Summary
}

func diagnoseCommand(std stdio) *cobra.Command {
	var o diagnoseOptions
	cmd := &cobra.Command{
		Use:   "diagnose",
		Short: "Write an archive for a bug report",
		Long: `Write one archive with the status, events, settings, logs, versions and profiles of all
reachable members. It contains no secrets and no row data, but names of hosts and tables.

The command needs neither a quorum nor mysqld. If the node on this machine is down, its files are
read from its disk. If anything is missing, the archive is still written, and the exit code is 4.`,
		Args: noArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if o.profile < 0 || o.profile > api.MaxProfile {
				return hint.Usage(fmt.Sprintf("--profile is %v", o.profile), fmt.Sprintf("use at most %v, or 0s for no CPU profile", api.MaxProfile))
			}
			return o.use(func(c *api.Client) error { return o.run(cmd.Context(), c, std.out) })
		},
	}
	o.flags(cmd)
	outputFlag(cmd, &o.output)
	cmd.Flags().StringVar(&o.file, "file", "", "archive to create (default: phxsql-diagnose-TIME.tar.gz)")
	cmd.Flags().StringVar(&o.log, "log", "", "file with a node's own log to include (default: the journal of the service on this machine)")
	cmd.Flags().DurationVar(&o.profile, "profile", 5*time.Second, "duration of the CPU profiles; 0s omits them")
	return cmd
}

func (o *diagnoseOptions) run(ctx context.Context, c *api.Client, w io.Writer) error {
	options, err := o.options(c)
	if err != nil {
		return err
	}
	if o.file == "" {
		o.file = "phxsql-diagnose-" + time.Now().UTC().Format("20060102-150405") + ".tar.gz"
	}
	summary, err := writeDiagnosis(ctx, o.file, options)
	if err != nil {
		return err
	}
	res := diagnoseResult{o.file, summary}
	if err := o.output.print(w, res, func() { renderDiagnosis(w, res) }); err != nil || summary.Complete() {
		return err
	}
	return &exitError{exitUnhealthy}
}

func (o *diagnoseOptions) options(c *api.Client) (options diagnose.Options, err error) {
	options = diagnose.Options{Client: c, Profile: o.profile, Version: buildVersion()}
	if o.token == "" && o.accessFile() == "" {
		options.Local, err = o.configs()
	}
	if o.log != "" {
		options.Log = diagnose.LogFile(o.log)
	} else if len(options.Local) == 1 { // several configurations belong to a demo, which is no service
		options.Log = diagnose.Journal()
	}
	return options, err
}

// writeDiagnosis collects the archive into a new file, which it removes after a failure.
func writeDiagnosis(ctx context.Context, path string, o diagnose.Options) (diagnose.Summary, error) {
	f, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if errors.Is(err, fs.ErrExist) {
		return diagnose.Summary{}, hint.Usage(path+" already exists", "choose another name with --file")
	}
	if err != nil {
		return diagnose.Summary{}, hint.Add(fmt.Errorf("create the archive: %w", err), "choose another location with --file")
	}
	archive, err := diagnose.Collect(ctx, o)
	if err == nil {
		err = archive.Write(f)
	}
	if err := cmp.Or(err, f.Close()); err != nil {
		os.Remove(path)
		return diagnose.Summary{}, err
	}
	return archive.Summary, nil
}

func renderDiagnosis(w io.Writer, res diagnoseResult) {
	for _, m := range res.Members {
		name := api.MemberStatus{ID: m.ID, Name: m.Name}
		if len(m.Incomplete) == 0 {
			fmt.Fprintf(w, "%s: complete\n", name.DisplayName())
		}
		for _, why := range m.Incomplete {
			fmt.Fprintf(w, "%s: %s\n", name.DisplayName(), singleLine(why))
		}
	}
	renderIncomplete(w, res.Incomplete)
	fmt.Fprintf(w, "wrote %s\n", res.File)
}
