package main

import (
	"context"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/platform/hint"
)

func undoCommand(std stdio) *cobra.Command {
	var req api.UndoRequest
	var res api.UndoResult
	cmd := apiCommand(&cobra.Command{
		Use:   "undo GTID...",
		Short: "Revert the row changes of selected transactions in a new transaction",
		Long: `Revert the row changes of the selected transactions in one new transaction. Without --yes, the
undo is executed on the master and rolled back, and the result is shown.

If a later transaction has changed one of the rows, whatever its values are now, the command names
the rows, changes nothing and exits with status 1. MySQL does not log an UPDATE that leaves a row
as it is, so that is no conflict. Transactions that are already reverted are skipped.

DDL cannot be undone, nor can the changes of foreign key actions that MySQL has not logged. The
command then prints the 'phxsql restore' command that brings the data back.

'phxsql log find' finds transactions.`,
		Example: `  phxsql undo 6e3b1a5e-7c1d-11f0-8a52-0242ac120002:4711
  phxsql undo 6e3b1a5e-7c1d-11f0-8a52-0242ac120002:4711 --yes`,
		Args: func(_ *cobra.Command, args []string) error {
			if len(args) == 0 {
				return hint.Usage("no transaction is specified", "'phxsql log find' shows the GTIDs of transactions")
			}
			q := api.LogQuery{GTIDs: strings.Join(args, ",")}
			if err := q.Check(); err != nil {
				return hint.Usage(err.Error(), hint.Of(err))
			}
			return nil
		},
	}, std.out, func(ctx context.Context, c *api.Client, args []string) (api.UndoResult, error) {
		var err error
		req.GTIDs, req.By = strings.Join(args, ","), c.By
		res, err = api.Undo.Call(ctx, c, req)
		return res, err
	}, func(w io.Writer, res api.UndoResult) error { return renderUndo(w, res, req.Partial) })
	cmd.PostRunE = func(*cobra.Command, []string) error { return undoConflicts(res, req.Partial) }
	cmd.Flags().BoolVar(&req.Commit, "yes", false, "commit the undo")
	cmd.Flags().BoolVar(&req.Overwrite, "overwrite", false, "restore the old values of conflicting rows, discarding later changes to them")
	cmd.Flags().BoolVar(&req.Partial, "partial", false, "skip and list conflicting rows and those that depend on them, and revert the others")
	cmd.Flags().BoolVar(&req.Merge, "merge", false, "also revert rows in which later transactions have changed only other columns, and keep those columns")
	cmd.Flags().BoolVar(&req.WithoutCascades, "without-cascades", false,
		"revert a DELETE although the child rows that its foreign keys deleted or changed are not in the log, and stay as they are")
	return cmd
}

// undoConflicts returns an error if later transactions have changed rows that the undo would
// revert. It returns nil if the user has allowed a partial undo, which skips those rows.
func undoConflicts(res api.UndoResult, partial bool) error {
	if res.Changed == 0 || partial {
		return nil
	}
	return hint.Add(fmt.Errorf("%d of %d row changes conflict", res.Changed, res.Changed+res.Rows), api.UndoConflictHint)
}

func renderUndo(w io.Writer, res api.UndoResult, partial bool) error {
	for _, s := range res.Steps {
		text := changeLine(s.Change)
		switch {
		case !s.Done:
			text = "not done: " + text + "  (" + singleLine(s.Changed) + ")"
		case s.Changed != "":
			text += "  (overwritten: " + singleLine(s.Changed) + ")"
		}
		fmt.Fprintln(w, text)
	}
	listed := len(res.Steps)
	for _, group := range res.MoreSkipped {
		listed += len(group.Rows)
		renderSkipped(w, group)
	}
	if n := res.Rows + res.Changed - listed; n > 0 {
		fmt.Fprintf(w, "and %d more\n", n)
	}
	for _, name := range res.Recomputed {
		fmt.Fprintf(w, "warning: the stored generated columns of %s are computed with the server's default settings, "+
			"and can differ from their original values\n", singleLine(name))
	}
	if len(res.Omitted) > 0 {
		fmt.Fprintf(w, "warning: rows of %s that foreign keys deleted or changed are not included; for these, %s\n",
			singleLine(strings.Join(res.Omitted, ", ")), res.OmittedHint)
	}
	if !res.Committed && slices.ContainsFunc(res.Steps, func(s api.UndoStep) bool { return s.Done && s.Change.Kind == api.LogUpdate }) {
		fmt.Fprintln(w, "note: the log cannot tell whether a later UPDATE has assigned a row the values that it already had")
	}
	if res.AlreadyReverted != "" {
		fmt.Fprintln(w, "already reverted: "+singleLine(res.AlreadyReverted))
	}
	_, err := fmt.Fprintln(w, undoSummary(res, partial))
	return err
}

func renderSkipped(w io.Writer, group api.UndoSkipped) {
	for _, values := range group.Rows {
		text := "not done: " + singleLine(group.Table)
		for i := range min(len(values), len(group.Columns)) {
			text += "  " + singleLine(group.Columns[i]) + "=" + valueText(api.LogValue{Value: values[i]})
		}
		fmt.Fprintf(w, "%s  (%s)\n", text, singleLine(group.Reason))
	}
}

func undoSummary(res api.UndoResult, partial bool) string {
	counts := strconv.Itoa(res.Rows)
	if res.Changed > 0 {
		counts += fmt.Sprintf("; skipped because of conflicts: %d", res.Changed)
	}
	switch {
	case res.Committed:
		return "row changes reverted: " + counts
	case res.Rows == 0 || (res.Changed > 0 && !partial):
		return "nothing would be reverted"
	}
	return "row changes to revert: " + counts + "\nadd --yes to commit"
}
