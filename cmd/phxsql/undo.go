package main

import (
	"context"
	"fmt"
	"io"
	"strings"

	"github.com/spf13/cobra"

	"github.com/phxsql/phxsql/internal/admin/api"
)

func undoCommand(io stdio) *cobra.Command {
	var yes, overwrite bool
	cmd := asked(&cobra.Command{
		Use:   "undo GTID...",
		Short: "Revert the row changes of selected transactions in a new transaction",
		Long: `Take back what chosen transactions did to rows, by a new transaction. Without --yes it only
shows what would be done: everything is tried on the master, and rolled back.

A row that has changed since is named, and nothing is done to it. With --overwrite it gets what it
was before the transactions, and later changes are lost.

'phxsql log find' finds transactions. DDL cannot be undone.`,
		Example: `  phxsql undo 6e3b1a5e-7c1d-11f0-8a52-0242ac120002:4711
  phxsql undo 6e3b1a5e-7c1d-11f0-8a52-0242ac120002:4711 --yes`,
		Args: func(_ *cobra.Command, args []string) error {
			if len(args) == 0 {
				return &usageError{"no transaction is named", "'phxsql log find' finds them"}
			}
			q := api.LogQuery{GTIDs: strings.Join(args, ",")}
			if err := q.Check(); err != nil {
				return &usageError{err.Error(), api.HintOf(err)}
			}
			return nil
		},
	}, io.out, func(ctx context.Context, c *api.Client, args []string) (api.UndoResult, error) {
		return c.Undo(ctx, api.UndoRequest{GTIDs: strings.Join(args, ","), Commit: yes, Overwrite: overwrite, By: whoAsks()})
	}, renderUndo)
	cmd.Flags().BoolVar(&yes, "yes", false, "do it")
	cmd.Flags().BoolVar(&overwrite, "overwrite", false, "also rows that have changed since: they get what they were before the transactions")
	return cmd
}

func renderUndo(w io.Writer, res api.UndoResult) error {
	for _, s := range res.Steps {
		text := changeLine(s.Change)
		switch {
		case !s.Done:
			text = "not done: " + text + "  (" + oneLine(s.Changed) + ")"
		case s.Changed != "":
			text += "  (overwritten: " + oneLine(s.Changed) + ")"
		}
		fmt.Fprintln(w, text)
	}
	if n := res.Rows + res.Changed - len(res.Steps); n > 0 {
		fmt.Fprintf(w, "and %d more\n", n)
	}
	verb, next := "would take back", "--yes does it\n"
	if res.Committed || res.Rows == 0 {
		next = ""
	}
	if res.Committed {
		verb = "took back"
	}
	left := ""
	if res.Changed > 0 {
		left = fmt.Sprintf("; left as they are: %d, as the rows have changed since", res.Changed)
	}
	_, err := fmt.Fprintf(w, "%s changes of rows: %d%s\n%s", verb, res.Rows, left, next)
	return err
}
