package main

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/platform/telemetry"
)

func eventsCommand(io stdio) *cobra.Command {
	var t target
	var output format
	var follow bool
	cmd := &cobra.Command{
		Use:   "events",
		Short: "Show a node's recent events",
		Args:  noArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			return t.use(func(c *api.Client) error { return printEvents(cmd.Context(), c, io.out, output, follow) })
		},
	}
	t.flags(cmd)
	outputFlag(cmd, &output)
	cmd.Flags().BoolVarP(&follow, "follow", "f", false, "keep printing new events until Ctrl-C")
	return cmd
}

// printEvents prints the recent events and, if follow is set, new ones until ctx ends.
func printEvents(ctx context.Context, c *api.Client, w io.Writer, output format, follow bool) error {
	var after uint64
	var wait time.Duration
	for {
		res, err := api.GetEvents.Call(ctx, c, api.EventsQuery{After: after, Wait: wait})
		if err != nil {
			if follow && ctx.Err() != nil {
				return nil //nolint:nilerr // an interrupt is the normal end of --follow
			}
			return err
		}
		for _, e := range res.Events {
			if err := printEvent(w, e, output); err != nil {
				return err
			}
		}
		if !follow {
			return nil
		}
		after, wait = res.Last, 30*time.Second
	}
}

// printEvent writes one event on one line, as text or as a JSON object.
func printEvent(w io.Writer, e telemetry.Event, output format) error {
	if output == formatJSON {
		return json.NewEncoder(w).Encode(e)
	}
	var b strings.Builder
	fmt.Fprintf(&b, "%s  %-5s  %s", e.Time.Format("2006-01-02 15:04:05.000"), e.Level, e.Message)
	for _, a := range e.Attrs {
		fmt.Fprintf(&b, "  %s=%s", a.Key, a.Value)
	}
	_, err := fmt.Fprintln(w, b.String())
	return err
}
