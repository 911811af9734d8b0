package main

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"strconv"
	"strings"
	"time"
	"unicode"

	"github.com/spf13/cobra"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/mysql/gtid"
	"github.com/phxsql/phxsql/internal/platform/hint"
)

type findOptions struct {
	target
	from, to       string
	tables, keys   []string
	gtids          string
	output         format
	summary, rows  bool
	limit, minRows int
}

const (
	// terminalLimit is the default of --limit for a summary on a terminal.
	terminalLimit = 100
	// maxGTIDsParam limits the length of a GTID set in a request.
	maxGTIDsParam = 8 << 10
)

func logFindCommand(io stdio) *cobra.Command {
	var o findOptions
	find := &cobra.Command{
		Use:   "find",
		Short: "Search the replicated log for row changes and statements",
		Long: `Search the replicated log for row changes, with their before and after images, and for
statements such as DDL. A change is shown if it matches all filters.

On a terminal, the command summarizes the latest 100 matching transactions: the tables, the numbers
of rows, and the statement if the log has it. With --key or --rows, in a pipe and as JSON, it shows
every row.

--key selects a row by its primary key or by any column: --key 42, --key email=ann@example.com.
Commas separate the values of a composite primary key: --key 1,23. The value must match before or
after the change. Case and accents matter as in the column's collation. Write values as displayed:
TIMESTAMP columns in UTC, binary data as 0x followed by hexadecimal digits.

Statements that remove rows, such as TRUNCATE TABLE, are also shown with --key. A note reports
what could not be searched, for example a period that log.keep has trimmed from the log. Notes
go to standard error; as JSON, they follow the changes, and have no GTID.

A transaction that is in the access log is shown with the user and the address of its client.`,
		Example: `  phxsql log find --table 'shop.*' --since 30m --min-rows 1000
  phxsql log find --table shop.orders --since '2026-12-18 10:40' --until '2026-12-18 10:45'
  phxsql log find --table shop.orders --key 42
  phxsql log find --gtid 6e3b1a5e-0000-4000-8000-0123456789ab:4711 --rows`,
		Args: noArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			q, err := o.query()
			if err != nil {
				return err
			}
			o.applyDefaults(isTerminal(unescaped(io.out)), cmd.Flags().Changed("limit"))
			return o.use(func(c *api.Client) error {
				return printStream(io.out, o.output, changePrinter(), func(emit func(api.LogChange) error) error {
					return o.find(cmd.Context(), c, q, emit, io.err)
				})
			})
		},
	}
	o.flags(find)
	outputFlag(find, &o.output)
	f := find.Flags()
	f.StringVar(&o.from, "since", "", "earliest commit time: 10m, 2h or 1d before now, or '2026-12-18 10:42:07', "+
		"which is local time unless followed by UTC or an offset such as +01:00")
	f.StringVar(&o.to, "until", "", "latest commit time")
	f.StringArrayVar(&o.tables, "table", nil, "schema-qualified table, such as shop.orders, or a pattern with * and ?, such as 'shop.*'; repeatable")
	f.StringArrayVar(&o.keys, "key", nil, "primary key value, or COLUMN=VALUE; if repeated, a row must match all")
	f.StringVar(&o.gtids, "gtid", "", "GTID set, such as UUID:NUMBER or UUID:NUMBER-NUMBER")
	f.BoolVar(&o.summary, "summary", false, "show the numbers of rows instead of the rows; the default on a terminal, except with --key")
	f.BoolVar(&o.rows, "rows", false, "show every row, also on a terminal")
	f.IntVar(&o.limit, "limit", 0, "show only this many of the latest matching transactions; 0 shows all (default: 100 for a summary on a terminal)")
	f.IntVar(&o.minRows, "min-rows", 0, "omit transactions with fewer matching rows; statements such as DDL are still shown")
	return find
}

// applyDefaults chooses between a summary and rows. Output that a program may read is complete,
// unless flags say otherwise.
func (o *findOptions) applyDefaults(terminal, hasLimit bool) {
	if !terminal || o.output != formatText {
		return
	}
	o.summary = o.summary || (!o.rows && len(o.keys) == 0)
	if o.summary && !hasLimit {
		o.limit = terminalLimit
	}
}

// find passes the results to emit, and writes warnings to the given writer. A script may take the
// first line of the output for a match, so notes are written there too, or last in JSON.
func (o *findOptions) find(ctx context.Context, c *api.Client, q api.LogQuery, emit func(api.LogChange) error, warnings io.Writer) error {
	var notes []string
	search := func(q api.LogQuery, f func(api.LogChange) error) error {
		return api.FindChanges.Call(ctx, c, q, func(change api.LogChange) error {
			switch change.Kind {
			case api.LogWarning:
				fmt.Fprintln(warnings, "warning: "+singleLine(change.Text))
			case api.LogNote:
				notes = append(notes, change.Text)
			default:
				return f(change)
			}
			return nil
		})
	}
	err := o.findMatches(search, q, emit, warnings)
	written := map[string]bool{} // a second search repeats the notes of the first
	for _, text := range notes {
		switch {
		case written[text]:
		case o.output == formatJSON:
			err = cmp.Or(err, emit(api.LogChange{Kind: api.LogNote, Text: text}))
		default:
			fmt.Fprintln(warnings, "note: "+singleLine(text))
		}
		written[text] = true
	}
	return err
}

// logSearch passes the row changes and statements that a query selects to a function.
type logSearch func(api.LogQuery, func(api.LogChange) error) error

// findMatches applies the options that a node does not know.
func (o *findOptions) findMatches(search logSearch, q api.LogQuery, emit func(api.LogChange) error, warnings io.Writer) error {
	first := q
	first.Warnings = true
	first.Summary = o.summary || o.limit > 0 || o.minRows > 0
	if !first.Summary {
		return search(first, emit)
	}
	// To show rows, first select their transactions from a summary.
	selected := &gtid.Set{}
	filter := transactionFilter{minRows: o.minRows, limit: o.limit, emit: func(change api.LogChange) error {
		if o.summary {
			return emit(change)
		}
		g, err := gtid.Parse(change.GTID)
		if err == nil {
			selected.Add(g)
		}
		return err
	}}
	err := search(first, filter.add)
	err = cmp.Or(err, filter.close())
	if err == nil && !selected.Empty() {
		err = searchTransactions(search, q, selected, emit)
	}
	renderOmitted(warnings, filter.omitted)
	return err
}

// searchTransactions repeats a search for the selected transactions only.
func searchTransactions(search logSearch, q api.LogQuery, selected *gtid.Set, emit func(api.LogChange) error) error {
	if text := selected.String(); len(text) <= maxGTIDsParam {
		q.GTIDs = text
	}
	return search(q, func(change api.LogChange) error {
		if g, err := gtid.Parse(change.GTID); err == nil && selected.Contains(g) {
			return emit(change)
		}
		return nil
	})
}

func (o *findOptions) query() (api.LogQuery, error) {
	q := api.LogQuery{GTIDs: o.gtids, Tables: o.tables, Keys: o.keys}
	if o.summary && o.rows {
		return q, hint.Usage("--summary and --rows are mutually exclusive", "")
	}
	if o.limit < 0 || o.minRows < 0 {
		return q, hint.Usage("--limit and --min-rows must not be negative", "")
	}
	var err error
	now := time.Now()
	for text, at := range map[*string]*time.Time{&o.from: &q.From, &o.to: &q.To} {
		if err == nil && *text != "" {
			*at, err = parsePastTime(*text, now)
		}
	}
	if err == nil {
		if wrong := q.Check(); wrong != nil {
			err = hint.Usage(wrong.Error(), hint.Of(wrong))
		}
	}
	return q, err
}

// changePrinter returns a function that prints changes, with a header line for each transaction.
func changePrinter() func(io.Writer, api.LogChange) error {
	last := ""
	return func(w io.Writer, c api.LogChange) error {
		if c.GTID != last {
			last = c.GTID
			if _, err := fmt.Fprintln(w, transactionLine(c)); err != nil {
				return err
			}
		}
		_, err := fmt.Fprintln(w, "  "+changeLine(c))
		return err
	}
}

func transactionLine(c api.LogChange) string {
	line := c.GTID + "  " + c.Committed.Local().Format("2006-01-02 15:04:05.000 -07:00")
	if a := c.Author; a != nil {
		line += "  by " + clientName(a.User, a.Client, a.Session)
	}
	return line
}

// changeLine formats a change as one line. For an update, the line shows the old row, followed by
// the new value of each changed column.
func changeLine(c api.LogChange) string {
	if c.Kind == api.LogStatement {
		if c.Schema != "" {
			return "in " + singleLine(c.Schema) + ": " + singleLine(c.Text)
		}
		return singleLine(c.Text)
	}
	if c.Rows > 0 {
		return countLine(c)
	}
	parts := []string{c.Kind, singleLine(c.Table)}
	row := c.Before
	if c.Kind == api.LogInsert {
		row = c.After
	}
	after := map[string]api.LogValue{}
	if c.Kind == api.LogUpdate {
		for _, v := range c.After {
			after[v.Column] = v
		}
	}
	for _, v := range row {
		text := singleLine(v.Column) + "=" + valueText(v)
		if now, ok := after[v.Column]; ok && valueText(now) != valueText(v) {
			text += " -> " + valueText(now)
		}
		delete(after, v.Column)
		parts = append(parts, text)
	}
	for _, v := range c.After { // add the columns that are in the after image, but not in the before image
		if _, ok := after[v.Column]; ok {
			parts = append(parts, singleLine(v.Column)+"=? -> "+valueText(v))
		}
	}
	if c.Incomplete {
		parts = append(parts, "(the log does not have the other columns)")
	}
	return strings.Join(parts, "  ")
}

// valueText formats a value unambiguously: it is quoted unless it is a plain word.
func valueText(v api.LogValue) string {
	switch {
	case v.Partial:
		return "(partial update)"
	case v.Value == nil:
		return "NULL"
	}
	plain := func(r rune) bool {
		return (r >= '0' && r <= '9') || (r >= 'a' && r <= 'z') || (r >= 'A' && r <= 'Z') || strings.ContainsRune("+-.:_@", r)
	}
	if text := *v.Value; text == "" || text == "NULL" || strings.ContainsFunc(text, func(r rune) bool { return !plain(r) }) {
		return quoteValue(text)
	}
	return *v.Value
}

// quoteValue quotes text and escapes unprintable characters, so that a terminal does not interpret
// them.
func quoteValue(text string) string {
	var b strings.Builder
	b.WriteByte('\'')
	for _, r := range text {
		switch {
		case r == '\'' || r == '\\':
			b.WriteByte('\\')
			b.WriteRune(r)
		case unicode.IsPrint(r):
			b.WriteRune(r)
		default:
			b.WriteString(strings.Trim(strconv.QuoteRune(r), "'"))
		}
	}
	b.WriteByte('\'')
	return b.String()
}
