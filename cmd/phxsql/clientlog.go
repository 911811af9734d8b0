package main

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"net"
	"strings"
	"time"
	"unicode"

	"github.com/spf13/cobra"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/platform/hint"
)

// terminalRecords is the default of --limit on a terminal.
const terminalRecords = 20

// clientLogOptions are the flags of the commands that read a log of all members.
type clientLogOptions struct {
	target
	output   format
	from, to string
	query    api.ClientLogQuery

	read  func(context.Context, *api.Client, api.ClientLogQuery, func(api.ClientRecord) error) error
	print func(io.Writer, api.ClientRecord) error
	empty string // explains an empty result
}

func slowLogCommand(io stdio) *cobra.Command {
	o := &clientLogOptions{read: api.ReadSlowLog.Call, print: printSlowQuery,
		empty: "no slow queries match; statements are logged from long_query_time if that is set, and otherwise from 1s"}
	cmd := o.command(io, &cobra.Command{
		Use:   "slow-log",
		Short: "Print the slow queries of all members",
		Long: `Print the slow queries of all members, oldest first, in the format of MySQL's slow query log.
The log has the statements that took at least a second, or long_query_time if that is set, and those
that were killed or timed out. Values are replaced with ?, and comments are omitted.

If entries may be missing, for example because a member is down, the command says so on standard
error, and exits with 4.`,
		Example: `  phxsql slow-log
  phxsql slow-log --since 2h --user shop --min-time 5s
  phxsql slow-log --since 1d --group
  phxsql slow-log --database shop --search orders --slowest --limit 5
  phxsql slow-log --since '2026-12-18 10:40' --until '2026-12-18 10:45' | pt-query-digest`,
	})
	cmd.Flags().DurationVar(&o.query.MinTime, "min-time", 0, "show only statements that took at least this long, such as 5s")
	cmd.Flags().StringVar(&o.query.Digest, "digest", "", "show only the statements of the group whose digest begins with this text")
	cmd.Flags().BoolVar(&o.query.Slowest, "slowest", false, "show the slowest entries first, at most 1000")
	cmd.Flags().BoolVar(&o.query.Group, "group", false, "show one line for each digest and database, by total time, at most 1000")
	return cmd
}

func accessLogCommand(io stdio) *cobra.Command {
	o := &clientLogOptions{read: api.ReadAccessLog.Call, print: printAccess,
		empty: "no records match; 'phxsql config set access_log.enabled true' enables the log"}
	return o.command(io, &cobra.Command{
		Use:   "access-log",
		Short: "Print the logins, DDL, account statements and denials of SQL clients",
		Long: `Print the access log of all members, oldest first. It is the audit trail of SQL clients: logins,
DDL, account statements, denials, and with access_log.writes also writes. It is off until
access_log.enabled is set, and reading or configuring it requires the role admin.

If records may be missing, for example because a member is down or the log was turned off, the
command says so on standard error, and exits with 4.`,
		Example: `  phxsql access-log --since 1d --user deploy
  phxsql access-log --since '2026-12-18 00:00' --until '2026-12-19 00:00' -o json`,
	})
}

func (o *clientLogOptions) command(io stdio, cmd *cobra.Command) *cobra.Command {
	cmd.Args = noArgs
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		limited := o.output == formatText && isTerminal(unescaped(io.out)) && !cmd.Flags().Changed("limit")
		if limited {
			o.query.Limit = terminalRecords
		}
		if err := o.parseRange(); err != nil {
			return err
		}
		return o.use(func(c *api.Client) error { return o.run(cmd.Context(), c, io, limited) })
	}
	o.flags(cmd)
	outputFlag(cmd, &o.output)
	f := cmd.Flags()
	f.StringVar(&o.from, "since", "", "earliest time: 10m, 2h or 1d before now, or '2026-12-18 10:42:07', "+
		"which is local time unless followed by UTC or an offset such as +01:00")
	f.StringVar(&o.to, "until", "", "latest time")
	f.StringVar(&o.query.User, "user", "", "show only this user name")
	f.StringVar(&o.query.Schema, "database", "", "show only this default database")
	f.StringVar(&o.query.Search, "search", "", "show only statements that contain this text, in any case")
	f.IntVar(&o.query.Limit, "limit", 0, "show only this many of the latest entries, at most 1000; 0 shows all (default: 20 on a terminal)")
	return cmd
}

func (o *clientLogOptions) parseRange() (err error) {
	now := time.Now()
	for text, at := range map[*string]*time.Time{&o.from: &o.query.From, &o.to: &o.query.To} {
		if *text == "" {
			continue
		}
		if *at, err = parsePastTime(*text, now); err != nil {
			return err
		}
	}
	if wrong := o.query.Check(); wrong != nil {
		return hint.Usage(wrong.Error(), hint.Of(wrong))
	}
	return nil
}

func (o *clientLogOptions) run(ctx context.Context, c *api.Client, io stdio, limited bool) error {
	var incomplete []string
	var groups []api.ClientRecord
	printed := 0
	err := printStream(io.out, o.output, o.print, func(emit func(api.ClientRecord) error) error {
		return o.read(ctx, c, o.query, func(r api.ClientRecord) error {
			if r.Event == api.RecordIncomplete {
				incomplete = append(incomplete, r.Reason)
				return nil
			}
			printed++
			if r.Event == api.RecordGroup && o.output == formatText {
				groups = append(groups, r)
				return nil
			}
			return emit(r)
		})
	})
	switch err = cmp.Or(err, printSlowGroups(io.out, groups)); {
	case err != nil:
		return err
	case printed == 0 && o.output == formatText:
		fmt.Fprintln(io.err, o.empty)
	case printed == terminalRecords && limited && (o.query.Slowest || o.query.Group):
		fmt.Fprintf(io.err, "these are the first %d entries; --limit shows more\n", printed)
	case printed == terminalRecords && limited:
		fmt.Fprintf(io.err, "these are the latest %d entries; --limit 0 shows all\n", printed)
	}
	renderIncomplete(io.err, incomplete)
	if len(incomplete) > 0 {
		return &exitError{code: exitUnhealthy}
	}
	return nil
}

// printSlowQuery writes an entry as MySQL does, with some attributes of its own.
func printSlowQuery(w io.Writer, r api.ClientRecord) error {
	user := logWord(r.User)
	host, _, _ := net.SplitHostPort(r.Client)
	_, id, _ := strings.Cut(r.Session, ":")
	fmt.Fprintf(w, "# Time: %s\n", r.Time.UTC().Format("2006-01-02T15:04:05.000000Z"))
	fmt.Fprintf(w, "# User@Host: %s[%s] @ %s [%s]  Id: %s\n", user, user, host, host, cmp.Or(id, "0"))
	fmt.Fprintf(w, "# Query_time: %.6f  Rows_sent: %d  Rows_affected: %d  Errno: %d\n", r.Seconds, r.RowsSent, r.RowsAffected, r.Code)
	fmt.Fprintf(w, "# Outcome: %s  Member: %d  Via: %d  Port: %s", r.Outcome, r.Server, r.Node, portName(r.Port, r.Split))
	if r.Schema != "" {
		fmt.Fprintf(w, "  Schema: %s", logWord(r.Schema))
	}
	began := r.Time.Add(-time.Duration(r.Seconds * float64(time.Second)))
	fmt.Fprintf(w, "\nSET timestamp=%d;\n", began.Unix())
	text := strings.TrimRight(cmp.Or(string(r.Statement), r.Normalized, "?"), "; \t\r\n")
	if r.Event == api.RecordPrepare {
		text = "/* prepare */ " + text
	}
	// Indent the lines that a reader could take for the header of an entry.
	text = strings.NewReplacer("\r\n#", "\n #", "\r\n", "\n", "\n#", "\n #").Replace("\n" + text)
	_, err := fmt.Fprintf(w, "%s;\n", text[1:])
	return err
}

func printSlowGroups(w io.Writer, groups []api.ClientRecord) error {
	if len(groups) == 0 {
		return nil
	}
	table := newTable(w)
	fmt.Fprintln(table, "DIGEST\tCOUNT\tTOTAL\tMEAN\tLONGEST\tDATABASE\tSTATEMENT")
	for _, g := range groups {
		fmt.Fprintf(table, "%.12s\t%d\t%.3fs\t%.3fs\t%.3fs\t%s\t%s\n", orDash(g.Digest), g.Count, g.TotalSeconds, g.TotalSeconds/float64(g.Count),
			g.Seconds, orDash(tableCell(g.Schema)), statementCell(g.NormalizedSummary, g.Normalized))
	}
	return table.Flush()
}

// logWord replaces the characters that would end a name in a header of the slow query log.
func logWord(name string) string {
	return strings.Map(func(r rune) rune {
		if unicode.IsSpace(r) || unicode.IsControl(r) || strings.ContainsRune("[]:", r) {
			return '_'
		}
		return r
	}, name)
}

func printAccess(w io.Writer, r api.ClientRecord) error {
	parts := []string{r.Time.Local().Format("2006-01-02 15:04:05.000"), fmt.Sprintf("%-7s", r.Event), clientName(r.User, r.Client, r.Session)}
	if r.Event == api.RecordStarted || r.Event == api.RecordStopped {
		parts[2] = fmt.Sprintf("the log of member %d", r.Node)
	}
	if r.Schema != "" {
		parts = append(parts, "in "+singleLine(r.Schema))
	}
	outcome := r.Outcome
	if r.Code != 0 {
		outcome = fmt.Sprintf("%s %d", cmp.Or(outcome, api.OutcomeError), r.Code)
	}
	for _, text := range []string{outcome, r.GTID, r.Reason, string(r.Statement)} {
		if text != "" {
			parts = append(parts, singleLine(text))
		}
	}
	_, err := fmt.Fprintln(w, strings.Join(parts, "  "))
	return err
}

// clientName describes who has done something.
func clientName(user, client, session string) string {
	name := valueText(api.LogValue{Value: &user}) + " from " + orDash(client)
	if session != "" {
		name += ", session " + session
	}
	return name
}
