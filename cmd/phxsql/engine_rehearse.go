package main

import (
	"context"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/admin/config"
	"github.com/phxsql/phxsql/internal/cluster/members/noderestart"
	"github.com/phxsql/phxsql/internal/cluster/members/rolling"
	"github.com/phxsql/phxsql/internal/platform/hint"
)

const (
	// rehearsalPoll is the interval at which the command renews the rehearsal's lease.
	rehearsalPoll = 500 * time.Millisecond
	// Within a phase, a line is printed after rehearsalPace, or after rehearsalStepPace if the progress has changed.
	rehearsalPace     = 30 * time.Second
	rehearsalStepPace = 3 * time.Second
)

// engineRehearse is the command 'phxsql engine rehearse'.
type engineRehearse struct {
	*engineOptions
	target
	member, bufferPool string
	duration           time.Duration
	output             format
}

func rehearseCommand(engine *engineOptions, io stdio) *cobra.Command {
	o := engineRehearse{engineOptions: engine}
	cmd := &cobra.Command{
		Use:   "rehearse",
		Short: "Compare the clients' real statements on another MySQL build, before an upgrade or a cut-over",
		Long: `Run samples of the clients' statements on the current MySQL and on a candidate, with the same
data, and report new errors, warnings, results, plans and times. Writes are prepared, and run
only as a SELECT of their rows and expressions. The report names each statement that was not fully
checked, and the variables that differ. Clients never wait for the candidate.

One follower is the host. It checks the candidate as 'phxsql engine check' does, and starts it on a
temporary copy of its data. The candidate must be installed on the host's machine: it is the one
that --series or --engine selects, or else the one that 'phxsql engine upgrade' would use. During an
import, the command compares the source server with the cluster instead.

The rehearsal ends after --for, with Ctrl-C, or 15 seconds after this command has died. The exit
code is 0 without differences, 4 with differences, and 1 if the rehearsal is inconclusive.`,
		Example: "  phxsql engine rehearse --series 9.7 --for 1h\n  phxsql engine rehearse report -o json",
		Args:    noArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			req, err := o.request()
			if err != nil {
				return err
			}
			return o.use(func(c *api.Client) error { return o.run(cmd.Context(), c, req, io) })
		},
	}
	o.flags(cmd)
	outputFlag(cmd, &o.output)
	cmd.Flags().StringVar(&o.series, "series", "", "rehearse the MySQL of this series, such as 9.7, that is installed on the host's machine")
	cmd.Flags().StringVar(&o.member, "on", "", "member that is the host (default: a learner, or else a follower)")
	cmd.Flags().StringVar(&o.bufferPool, "buffer-pool", "",
		"InnoDB buffer pool size of the candidate, such as 8GiB (default: the host's, at most a quarter of the remaining memory)")
	cmd.Flags().DurationVar(&o.duration, "for", 10*time.Minute, "sample statements for this long; 0 is until Ctrl-C")
	cmd.AddCommand(rehearsalReportCommand(io), rehearsalStopCommand(io))
	return cmd
}

func rehearsalReportCommand(io stdio) *cobra.Command {
	var t target
	var output format
	cmd := &cobra.Command{
		Use:   "report",
		Short: "Print the report of the running or the latest rehearsal, and exit with its verdict",
		Args:  noArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			return t.use(func(c *api.Client) error { return printRehearsal(cmd.Context(), c, "", output, io.out) })
		},
	}
	t.flags(cmd)
	outputFlag(cmd, &output)
	return cmd
}

func rehearsalStopCommand(streams stdio) *cobra.Command {
	cmd := &cobra.Command{Use: "stop", Short: "End the running rehearsal, and keep its report", Args: noArgs}
	stop := func(ctx context.Context, c *api.Client, _ []string) (api.Rehearsal, error) {
		r, err := api.StopRehearsal.Call(ctx, c, api.RehearsalTarget{})
		for err == nil && r.Phase != api.RehearsalEnded {
			fmt.Fprintln(streams.err, rehearsalProgress(r))
			r, err = api.StopRehearsal.Call(ctx, c, api.RehearsalTarget{ID: r.ID})
		}
		return r, err
	}
	return apiCommand(cmd, streams.out, stop, func(w io.Writer, r api.Rehearsal) error {
		_, err := fmt.Fprintf(w, "the rehearsal on %s has ended; 'phxsql engine rehearse report' prints its report\n", r.Host)
		return err
	})
}

func (o *engineRehearse) request() (api.RehearsalRequest, error) {
	req := api.RehearsalRequest{Member: o.member, Series: o.series, Basedir: o.basedir, For: api.Seconds(o.duration)}
	if o.duration != 0 && o.duration < time.Second {
		return req, hint.Usage(fmt.Sprintf("--for is %v", o.duration), "use at least 1s, or 0 to run until Ctrl-C")
	}
	if o.bufferPool != "" {
		if err := (*config.Size)(&req.BufferPool).UnmarshalText([]byte(o.bufferPool)); err != nil {
			return req, hint.Usage("--buffer-pool: "+err.Error(), "use a size such as 8GiB")
		}
	}
	return req, checkSeries(o.series)
}

// run performs a rehearsal. An interruption ends it, and the report is still printed.
func (o *engineRehearse) run(interrupted context.Context, c *api.Client, req api.RehearsalRequest, io stdio) error {
	ctx, cancel := context.WithCancel(context.WithoutCancel(interrupted))
	defer cancel()
	started, err := api.StartRehearsal.Call(ctx, c, req)
	if err != nil {
		return err
	}
	defer context.AfterFunc(interrupted, func() {
		fmt.Fprintln(io.err, "checking the last samples")
		_, _ = api.StopRehearsal.Call(ctx, c, api.RehearsalTarget{ID: started.ID}) // after a failure, another Ctrl-C ends the lease
	})()
	if err := followRehearsal(ctx, c, started, io.err); err != nil {
		return err
	}
	return printRehearsal(ctx, c, started.ID, o.output, io.out)
}

// followRehearsal renews a rehearsal's lease and prints its progress, until it has ended.
func followRehearsal(ctx context.Context, c *api.Client, started api.RehearsalStarted, w io.Writer) error {
	var shown api.Rehearsal
	var printed time.Time
	for renewed := time.Now(); ; time.Sleep(rehearsalPoll) {
		limited, cancel := context.WithTimeout(ctx, api.RehearsalLease/2)
		r, err := api.GetRehearsal.Call(limited, c, api.RehearsalQuery{ID: started.ID, Renew: started.Ticket, Brief: true})
		cancel()
		switch {
		case err != nil && time.Since(renewed) > api.RehearsalLease:
			return hint.Add(fmt.Errorf("the rehearsal has ended, because its host was unreachable: %w", err),
				"when the host is running, 'phxsql engine rehearse report' prints what was found")
		case err != nil:
			continue
		case r.Phase == api.RehearsalEnded:
			return nil
		}
		renewed = time.Now()
		if r.Phase != shown.Phase || time.Since(printed) > rehearsalPace || (r.Progress != shown.Progress && time.Since(printed) > rehearsalStepPace) {
			fmt.Fprintln(w, rehearsalProgress(r))
			shown, printed = r, time.Now()
		}
	}
}

func rehearsalProgress(r api.Rehearsal) string {
	if r.Progress == "" {
		return rehearsalPhaseText(r)
	}
	return rehearsalPhaseText(r) + " (" + singleLine(r.Progress) + ")"
}

func rehearsalPhaseText(r api.Rehearsal) string {
	switch r.Phase {
	case api.RehearsalChecking:
		return r.Host + ": checking the candidate"
	case api.RehearsalCopying:
		return r.Host + ": copying the data"
	case api.RehearsalStarting:
		return r.Host + ": starting the candidate"
	default:
	}
	line := fmt.Sprintf("%s: comparing statements: %d seen, %d with differences", r.Host, r.Report.Total.Statements, r.Report.Different.Statements)
	if r.Stalled != "" {
		line += "; " + singleLine(string(r.Stalled))
	}
	return line
}

// printRehearsal prints a rehearsal, and returns its verdict as an exit code.
func printRehearsal(ctx context.Context, c *api.Client, id string, output format, w io.Writer) error {
	r, err := api.GetRehearsal.Call(ctx, c, api.RehearsalQuery{ID: id})
	if err != nil {
		return err
	}
	if err := output.print(w, r, func() { renderRehearsal(w, r) }); err != nil {
		return err
	}
	switch r.Verdict {
	case api.RehearsalPassed:
		return nil
	case api.RehearsalDiffers:
		return &exitError{exitUnhealthy}
	default:
		return &exitError{exitFailed}
	}
}

func renderRehearsal(w io.Writer, r api.Rehearsal) {
	fmt.Fprintf(w, "rehearsal on %s, started %s, %s\n", r.Host, localTime(r.Began), r.Phase)
	if r.Progress != "" {
		fmt.Fprintln(w, rehearsalProgress(r))
	}
	if r.Source != "" {
		fmt.Fprintf(w, "the baseline is the source server %s, and the candidate is the cluster\n", r.Source)
	}
	if r.Check != nil {
		renderCandidateCheck(w, r.Check)
	}
	fmt.Fprintln(w)
	if endedEarly := r.Failure != "" || r.Interrupted != ""; !endedEarly || r.Report.Total.Executions > 0 {
		renderRehearsalReport(w, r.Report)
		if r.Verdict == api.RehearsalDiffers && len(r.Report.Open) > 0 {
			fmt.Fprintf(w, "Also open: %s.\n", singleLine(strings.Join(r.Report.Open, "; ")))
		}
		if r.Report.Verdict == r.Verdict { // a failure or the engine check can overrule the statements
			fmt.Fprintln(w, rehearsalVerdictText(r.Report))
		}
	}
	renderIncomplete(w, r.Incomplete)
	switch {
	case r.Failure != "":
		fmt.Fprintln(w, "failure: "+singleLine(string(r.Failure)))
	case r.Interrupted != "":
		fmt.Fprintln(w, "interrupted: "+singleLine(string(r.Interrupted)))
	case r.Stalled != "":
		fmt.Fprintln(w, "the latest round has failed: "+singleLine(string(r.Stalled)))
	}
	fmt.Fprintf(w, "verdict: %s\n", r.Verdict)
}

// renderCandidateCheck prints the findings of an engine check that an upgrade would cause.
func renderCandidateCheck(w io.Writer, c *api.EngineCheck) {
	fmt.Fprintf(w, "the candidate is MySQL %s in %s\n", c.Release, c.Basedir)
	findings := slices.DeleteFunc(slices.Clone(c.Cluster.Findings), func(f api.EngineFinding) bool { return !f.New })
	for _, f := range findings {
		rolling.PrintFinding(w, f)
	}
	for _, p := range c.Probes {
		if noderestart.IsUnexpected(p) {
			fmt.Fprintf(w, "%s: %s\n", p.Name, probeSummary(p))
		}
	}
	if len(findings) == 0 && !slices.ContainsFunc(c.Probes, noderestart.IsUnexpected) {
		fmt.Fprintln(w, "the engine check has found nothing new")
	}
	rolling.PrintNotes(w, *c.Cluster)
}
