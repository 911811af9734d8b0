package main

import (
	"context"
	"fmt"
	"io"
	"math"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/platform/display"
	"github.com/phxsql/phxsql/internal/platform/hint"
)

func tablesCommand(std stdio) *cobra.Command {
	var q api.TableQuery
	cmd := apiCommand(&cobra.Command{
		Use:   "tables",
		Short: "Show the largest tables, missing keys, redundant indexes and AUTO_INCREMENT overflow",
		Long: `Show the largest tables, the tables without a key, the redundant indexes, and the AUTO_INCREMENT
columns that have used at least half of their range. The command inspects the master for at most
20 seconds, and reads no rows. Sizes and row counts are InnoDB's estimates.`,
		Example: `  phxsql tables
  phxsql tables --database shop --limit 100`,
		Args: func(cmd *cobra.Command, args []string) error {
			if q.Limit < 1 || q.Limit > api.MaxTablesListed {
				return hint.Usage(fmt.Sprintf("--limit is %d", q.Limit), fmt.Sprintf("use a limit from 1 to %d", api.MaxTablesListed))
			}
			return noArgs(cmd, args)
		},
	}, std.out, func(ctx context.Context, c *api.Client, _ []string) (api.TableReport, error) {
		return api.GetTables.Call(ctx, c, q)
	}, renderTables)
	cmd.Flags().StringVar(&q.Schema, "database", "", "inspect only this database")
	cmd.Flags().IntVar(&q.Limit, "limit", 10, "length of each list")
	return cmd
}

func renderTables(w io.Writer, r api.TableReport) error {
	t := newTable(w)
	fmt.Fprintf(t, "Tables on member %d: %d, %s\n", r.Member, r.Tables, display.Size(int64(r.Bytes)))
	section := func(title string, listed, total int, header string) {
		fmt.Fprintf(t, "\n%s: %d", title, listed)
		if listed < total {
			fmt.Fprintf(t, " of %d", total)
		}
		fmt.Fprintln(t)
		if listed > 0 {
			fmt.Fprintln(t, header)
		}
	}
	sizes := func(title string, list []api.TableSize, total int) {
		section(title, len(list), total, "ROWS\tDATA\tINDEXES\tTABLE")
		for _, s := range list {
			rows := "-"
			if s.Rows != nil {
				rows = strconv.FormatUint(*s.Rows, 10)
			}
			fmt.Fprintf(t, "%s\t%s\t%s\t%s\n", rows, optionalSize(s.DataBytes), optionalSize(s.IndexBytes), qualified(s.TableName))
		}
	}
	sizes("Largest tables", r.Largest, r.Tables)
	sizes("Tables without a key", r.Keyless, r.KeylessTotal)
	section("Redundant indexes", len(r.Redundant), r.RedundantTotal, "TABLE\tINDEX\tCOVERED BY")
	for _, x := range r.Redundant {
		fmt.Fprintf(t, "%s\t%s\t%s\n", qualified(x.TableName), indexText(x.Index), indexText(x.CoveredBy))
	}
	section("AUTO_INCREMENT columns that are at least half used", len(r.AutoIncrement), r.AutoIncrementTotal, "USED\tNEXT\tMAXIMUM\tTYPE\tTABLE\tCOLUMN")
	for _, c := range r.AutoIncrement {
		fmt.Fprintf(t, "%.0f%%\t%s\t%s\t%s\t%s\t%s\n", math.Floor(100*c.Used), c.Next, c.Max, c.Type, qualified(c.TableName), nameCell(c.Column))
	}
	renderIncomplete(t, r.Incomplete)
	return t.Flush()
}

// nameCell escapes tabs and line breaks in a MySQL identifier, because they would break the columns
// of the output. Unlike tableCell, it never shortens the text, so different names remain
// distinguishable.
var nameCell = strings.NewReplacer("\n", `\u000a`, "\t", `\u0009`, "\v", `\u000b`, "\f", `\u000c`).Replace

func qualified(n api.TableName) string { return nameCell(n.Schema + "." + n.Table) }

func indexText(x api.TableIndex) string {
	return nameCell(x.Name + " (" + strings.Join(x.Parts, ", ") + ")")
}

// optionalSize formats a number of bytes, or "-" if it is unknown.
func optionalSize[T uint64 | float64](n *T) string {
	if n == nil {
		return "-"
	}
	return display.Size(int64(*n))
}
