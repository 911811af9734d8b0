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
	"github.com/phxsql/phxsql/internal/platform/display"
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
			return t.use(func(c *api.Client) error { return printEvents(cmd.Context(), c, io, output, follow) })
		},
	}
	t.flags(cmd)
	outputFlag(cmd, &output)
	cmd.Flags().BoolVarP(&follow, "follow", "f", false, "keep printing new events until Ctrl-C")
	return cmd
}

// printEvents prints the recent events and, if follow is set, new ones until ctx ends.
func printEvents(ctx context.Context, c *api.Client, std stdio, output format, follow bool) error {
	cursor := eventCursor{get: func(q api.EventsQuery) (api.EventsResult, error) { return api.GetEvents.Call(ctx, c, q) }}
	for wait := time.Duration(0); ; wait = 30 * time.Second {
		events, gap, err := cursor.next(wait)
		if err != nil {
			if follow && ctx.Err() != nil {
				return nil //nolint:nilerr // an interrupt is the normal end of --follow
			}
			return err
		}
		if gap {
			fmt.Fprintln(std.err, "warning: the sequence of events is interrupted: another node responds, the node has restarted, or it has dropped events")
		}
		for _, e := range events {
			if err := printEvent(std.out, e, output); err != nil {
				return err
			}
		}
		if !follow {
			return nil
		}
	}
}

// eventCursor reads a node's recent log messages (events) in order. Sequence numbers of events are
// valid only within one node process, but the next request may reach another node or a restarted
// one. To detect that, the cursor fetches its last event a second time. If the event is missing or
// has a different timestamp, a different process has responded.
type eventCursor struct {
	get  func(api.EventsQuery) (api.EventsResult, error)
	last telemetry.Event // the last event that next has returned; zero if there is none
}

// next returns the events that follow c.last. If there are none yet, it waits for up to the given
// time. If the responding node does not have the event c.last, events may have been missed: next
// then returns all of that node's events, and sets gap.
func (c *eventCursor) next(wait time.Duration) (events []telemetry.Event, gap bool, err error) {
	res, err := c.get(api.EventsQuery{After: c.last.Seq, Wait: wait})
	if err == nil && c.last.Seq != 0 {
		res, err = c.get(api.EventsQuery{After: c.last.Seq - 1})
		switch {
		case err != nil:
		case len(res.Events) > 0 && res.Events[0].Seq == c.last.Seq && res.Events[0].Time.Equal(c.last.Time):
			res.Events = res.Events[1:]
		default:
			gap, c.last = true, telemetry.Event{}
			res, err = c.get(api.EventsQuery{})
		}
	}
	if err != nil {
		return nil, false, err
	}
	if n := len(res.Events); n > 0 {
		c.last = res.Events[n-1]
	}
	return res.Events, gap, nil
}

// printEvent writes one event on one line, as text or as a JSON object.
func printEvent(w io.Writer, e telemetry.Event, output format) error {
	if output == formatJSON {
		return json.NewEncoder(w).Encode(e)
	}
	var b strings.Builder
	fmt.Fprintf(&b, "%s  %-5s  %s", e.Time.Format("2006-01-02 15:04:05.000"), e.Level, e.Message)
	for _, a := range e.Attrs {
		fmt.Fprintf(&b, "  %s=%s", a.Key, display.ErrorText(a.Value))
	}
	_, err := fmt.Fprintln(w, b.String())
	return err
}
