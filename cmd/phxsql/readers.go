package main

import (
	"context"
	"fmt"
	"io"
	"text/tabwriter"
	"time"

	"github.com/spf13/cobra"

	"github.com/phxsql/phxsql/internal/admin/api"
)

func readersCommand(io stdio) *cobra.Command {
	cmd := asked(&cobra.Command{
		Use:   "readers",
		Short: "List the readers of the binary log and their positions",
		Long: `List who reads the cluster's binary log: replicas, and tools that follow changes. AT is the place
that a reader has been sent, in the files that all members show; BEHIND is how much follows it. A
reader's session ends like every other one, by 'phxsql sessions end SESSION'.

Below stand the readers that the log is kept for while they are away: see 'phxsql readers keep'.`,
		Args: noArgs,
	}, io.out, func(ctx context.Context, c *api.Client, _ []string) (api.ReaderList, error) {
		return c.Readers(ctx)
	}, renderReaders)
	cmd.AddCommand(asked(&cobra.Command{
		Use:   "keep NAME",
		Short: "Keep the log for a reader while it is away, up to log.limit",
		Long: `Keep the log for a reader while it is away, up to log.limit. Then it goes on where it was,
at any member, however long that takes.

NAME is a NAME or an ACCOUNT of 'phxsql readers', or an account's user. Take the account for a tool that
has one of its own. The reader need not be there yet: until it reads, everything is kept.`,
		Example: "  phxsql readers keep debezium",
		Args:    oneArg,
	}, io.out, func(ctx context.Context, c *api.Client, args []string) (api.KeptReader, error) {
		return api.KeepReader(ctx, c, api.KeepRequest{Name: args[0], By: whoAsks()})
	}, renderKept))
	cmd.AddCommand(asked(&cobra.Command{
		Use:   "forget NAME",
		Short: "Keep the log for a reader no longer",
		Args:  oneArg,
	}, io.out, func(ctx context.Context, c *api.Client, args []string) (api.KeptReader, error) {
		return api.ForgetReader(ctx, c, api.KeepRequest{Name: args[0], By: whoAsks()})
	}, renderForgotten))
	return cmd
}

func renderKept(w io.Writer, r api.KeptReader) error {
	_, err := fmt.Fprintf(w, "the log is kept for %s from now on; it %s\n", oneLine(r.Name), readsText(r))
	return err
}

func renderForgotten(w io.Writer, r api.KeptReader) error {
	_, err := fmt.Fprintf(w, "the log is not kept for %s any longer; it %s\n", oneLine(r.Name), readsText(r))
	return err
}

// readsText says whether a reader reads.
func readsText(r api.KeptReader) string {
	switch {
	case r.Reads:
		return fmt.Sprintf("reads at member %d", r.Server)
	case r.Seen.IsZero():
		return "has not read yet"
	}
	return "was seen " + shortTime(time.Since(r.Seen)) + " ago"
}

func renderReaders(w io.Writer, list api.ReaderList) error {
	t := tabwriter.NewWriter(w, 0, 0, 2, ' ', 0)
	fmt.Fprintln(t, "SESSION\tACCOUNT\tNAME\tAT\tBEHIND\tSINCE")
	for _, r := range list.Readers {
		fmt.Fprintf(t, "%s\t%s\t%s\t%s:%d\t%s\t%s\n", r.Session(), oneLine(r.Account), orDash(oneLine(r.Name)), r.File, r.Position,
			sizeText(int64(r.Behind)), shortTime(time.Since(r.Since)))
	}
	if len(list.Kept) > 0 {
		fmt.Fprintln(t, "\nLOG KEPT FOR\tAT\tBEHIND\tIT")
	}
	for _, r := range list.Kept {
		at, behind, state := "-", "-", readsText(r)
		if r.File != "" {
			at, behind = fmt.Sprintf("%s:%d", r.File, r.Position), sizeText(int64(r.Behind))
		}
		if r.Lost {
			state += "; the log does not reach back to it any more"
		}
		fmt.Fprintf(t, "%s\t%s\t%s\t%s\n", oneLine(r.Name), at, behind, state)
	}
	if err := t.Flush(); err != nil {
		return err
	}
	for _, why := range list.Silent {
		fmt.Fprintf(w, "not known: %s\n", why)
	}
	return nil
}
