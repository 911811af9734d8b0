package main

import (
	"fmt"
	"io"

	"github.com/spf13/cobra"

	"github.com/phxsql/phxsql/internal/admin/api"
)

func whyCommand(io stdio) *cobra.Command {
	var t target
	var output string
	var last int
	cmd := &cobra.Command{
		Use:   "why [--last N]",
		Short: "Explain each change of master and its unacknowledged transactions",
		Long: `Show the most recent failovers and switchovers: which member lost the master role, when and why,
how long each step took until clients were served again, and which transactions the old master
rolled back, with evidence that none of them had been acknowledged.`,
		Args: noArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if err := checkOutput(output); err != nil {
				return err
			}
			if last < 1 {
				return &usageError{fmt.Sprintf("--last is %d", last), "use 1 or more"}
			}
			c, err := t.connect()
			if err != nil {
				return err
			}
			defer c.Close()
			res, err := c.Why(cmd.Context(), 0)
			if err != nil {
				return err
			}
			if len(res.Accounts) > last {
				res.Accounts = res.Accounts[len(res.Accounts)-last:]
			}
			if output == "json" {
				return printJSON(io.out, res)
			}
			printWhy(io.out, res, last)
			return nil
		},
	}
	t.flags(cmd)
	outputFlag(cmd, &output)
	cmd.Flags().IntVar(&last, "last", 3, "number of master changes to show")
	return cmd
}

// printWhy writes the failover reports, oldest first, followed by the most recent other events.
func printWhy(w io.Writer, res api.WhyResult, last int) {
	if res.CutOff != nil {
		defer func() {
			fmt.Fprintln(w, "\nNot well: the latest changes may be missing from this list")
			renderProblem(w, "cluster", res.CutOff.Problem())
		}()
	}
	if len(res.Accounts) == 0 && len(res.Beside) == 0 {
		fmt.Fprintln(w, "no events yet")
		return
	}
	for i := range res.Accounts {
		fmt.Fprint(w, res.Accounts[i].Text())
	}
	others := res.Beside
	if n := 5 * last; len(others) > n {
		others = others[len(others)-n:]
	}
	if len(others) > 0 {
		fmt.Fprintln(w, "besides:")
	}
	for i := range others {
		fmt.Fprintf(w, "  %s  %s\n", others[i].At.Format("2006-01-02 15:04:05.000"), others[i].Line())
	}
}
