package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/spf13/cobra"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/platform/display"
	"github.com/phxsql/phxsql/internal/platform/hint"
)

func readersCommand(io stdio) *cobra.Command {
	list := apiCommand(&cobra.Command{
		Use:   "list",
		Short: "List the readers of the binary log and their positions",
		Long: `List the readers of the cluster's binary log, such as replicas and change data capture (CDC)
tools. AT is the position sent to the reader, in the binary log files that all members present.
BEHIND is the amount of log after that position. To disconnect a reader, use
'phxsql session end SESSION'.

A second list shows the readers for which the log is retained while they are disconnected; see
'phxsql reader keep'.`,
		Args: noArgs,
	}, io.out, func(ctx context.Context, c *api.Client, _ []string) (api.ReaderList, error) {
		return api.ListReaders.Call(ctx, c)
	}, renderReaders)
	keep := apiCommand(&cobra.Command{
		Use:   "keep NAME",
		Short: "Retain the log for a disconnected reader, up to log.limit",
		Long: `Retain the log for a disconnected reader, up to log.limit and without a time limit. The reader
can then resume from its position on any member.

NAME is a NAME or ACCOUNT shown by 'phxsql reader list', or the user name of an account. Use the
account if the tool has a dedicated one. The reader need not have connected yet: until it does,
the whole log is retained.`,
		Example: "  phxsql reader keep debezium",
		Args:    oneArg,
	}, io.out, func(ctx context.Context, c *api.Client, args []string) (api.KeptReader, error) {
		return api.KeepReader.Call(ctx, c, api.ReaderRequest{Name: args[0], By: c.By})
	}, renderKept)
	forget := apiCommand(&cobra.Command{
		Use:   "forget NAME",
		Short: "Stop retaining the log for a reader",
		Long: `Stop retaining the log for a reader, forget the position at which it was last seen, and undo
'phxsql reader allow'.`,
		Args: oneArg,
	}, io.out, func(ctx context.Context, c *api.Client, args []string) (api.KeptReader, error) {
		return api.ForgetReader.Call(ctx, c, api.ReaderRequest{Name: args[0], By: c.By})
	}, renderForgotten)
	return collection("reader", "List the readers of the binary log, and retain the log for them", list, keep, allowReaderCommand(io), forget)
}

func allowReaderCommand(io stdio) *cobra.Command {
	accepted := false
	cmd := apiCommand(&cobra.Command{
		Use:   "allow NAME --accept " + api.MissingCascades,
		Short: "Let a reader read a log that lacks the changes of cascading foreign keys",
		Long: `With native foreign keys, the binary log lacks the rows that ON DELETE and ON UPDATE actions
change. While the schema has such actions, the cluster refuses each reader that would miss these
rows. This command lifts the refusal for one reader, also for actions that are added later. The
reader can then resume at its position. Replicas, standby clusters and mysqlbinlog do not need it.

NAME is as for 'phxsql reader keep', but no log is retained. 'phxsql reader forget' undoes the command.`,
		Example: "  phxsql reader allow debezium --accept " + api.MissingCascades,
		Args:    oneArg,
	}, io.out, func(ctx context.Context, c *api.Client, args []string) (api.AllowedReader, error) {
		if !accepted {
			return api.AllowedReader{}, hint.Usage("the reader will not receive the rows that foreign keys change or delete",
				"add --accept "+api.MissingCascades+" if it does not need them")
		}
		res, err := api.AllowReader.Call(ctx, c, api.ReaderRequest{Name: args[0], By: c.By})
		if refusal, ok := errors.AsType[*api.Error](err); ok && refusal.Name == "no_such_route" { // the node is yet to be upgraded
			_, err = api.KeepReader.Call(ctx, c, api.ReaderRequest{Name: api.AllowedPrefix + args[0], By: c.By})
			res.Name = args[0]
		}
		return res, err
	}, renderAllowed)
	acceptFlag(cmd, &accepted, api.MissingCascades, "the reader does not need the rows that foreign keys change")
	return cmd
}

func renderAllowed(w io.Writer, r api.AllowedReader) error {
	_, err := fmt.Fprintf(w, "%s may now read the log without the rows that foreign keys change\n", tableCell(r.Name))
	return err
}

func renderKept(w io.Writer, r api.KeptReader) error {
	_, err := fmt.Fprintf(w, "the log is now retained for %s; it %s\n", tableCell(r.Name), readsText(r))
	return err
}

func renderForgotten(w io.Writer, r api.KeptReader) error {
	if r.Kept == 0 && r.Seen.IsZero() { // it was not registered
		_, err := fmt.Fprintf(w, "the cluster has forgotten the reader %s\n", tableCell(r.Name))
		return err
	}
	_, err := fmt.Fprintf(w, "the log is no longer retained for %s; it %s\n", tableCell(r.Name), readsText(r))
	return err
}

// readsText describes whether a binary log reader is connected, or when it was last connected.
func readsText(r api.KeptReader) string {
	switch {
	case r.Connected:
		return fmt.Sprintf("is connected to member %d", r.Server)
	case r.Seen.IsZero():
		return "has not connected yet"
	}
	return "was last seen " + shortTime(time.Since(r.Seen)) + " ago"
}

func renderReaders(w io.Writer, list api.ReaderList) error {
	t := newTable(w)
	fmt.Fprintln(t, "SESSION\tACCOUNT\tNAME\tAT\tBEHIND\tSINCE")
	for _, r := range list.Readers {
		fmt.Fprintf(t, "%s\t%s\t%s\t%s:%d\t%s\t%s\n", r.Session(), tableCell(r.Account), orDash(tableCell(r.Name)), r.File, r.Position,
			display.Size(int64(r.Behind)), shortTime(time.Since(r.Since)))
	}
	if len(list.Kept) > 0 {
		fmt.Fprintln(t, "\nLOG KEPT FOR\tAT\tBEHIND\tSTATE")
	}
	for _, r := range list.Kept {
		at := "-"
		behind := "-"
		state := readsText(r)
		if r.File != "" {
			at, behind = fmt.Sprintf("%s:%d", r.File, r.Position), display.Size(int64(r.Behind))
		}
		if r.Lost {
			state += "; its position has been trimmed from the log"
		}
		fmt.Fprintf(t, "%s\t%s\t%s\t%s\n", tableCell(r.Name), at, behind, state)
	}
	if err := t.Flush(); err != nil {
		return err
	}
	for _, name := range list.Allowed {
		fmt.Fprintf(w, "allowed to miss cascaded changes: %s\n", tableCell(name))
	}
	renderIncomplete(w, list.Incomplete)
	for _, note := range list.Notes {
		fmt.Fprintf(w, "note: %s\n", singleLine(note))
	}
	return nil
}
