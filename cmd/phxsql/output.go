package main

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"io"
	"os"
	"strconv"
	"strings"
	"text/tabwriter"
	"time"
	"unicode"

	"github.com/spf13/cobra"
	"golang.org/x/term"

	"github.com/phxsql/phxsql/internal/mysql/logtext"
	"github.com/phxsql/phxsql/internal/platform/hint"
)

// format is the value of the flag -o.
type format string

const (
	formatText format = "text"
	formatJSON format = "json"
)

// outputFlag adds the flag -o to a command, and validates the flag's value before the command runs.
func outputFlag(cmd *cobra.Command, f *format) {
	cmd.Flags().StringVarP((*string)(f), "output", "o", string(formatText), "output format: text or json")
	cmd.PreRunE = func(*cobra.Command, []string) error {
		if *f != formatText && *f != formatJSON {
			return hint.Usage(fmt.Sprintf("-o is %q", *f), "use text or json")
		}
		return nil
	}
}

// print writes v as JSON if the format is JSON. Otherwise it calls the given function to print the
// text form.
func (f format) print(w io.Writer, v any, text func()) error {
	if f == formatJSON {
		return printJSON(w, v)
	}
	text()
	return nil
}

func printJSON(w io.Writer, v any) error {
	e := json.NewEncoder(w)
	e.SetIndent("", "  ")
	return e.Encode(v)
}

// printStream calls produce, and prints each item as soon as produce emits it. An item is printed
// as one line of JSON, or formatted by the function text. Each item takes a single Write, because w
// may be an escaper, which cannot handle a UTF-8 character that is split between two writes.
func printStream[T any](w io.Writer, f format, text func(io.Writer, T) error, produce func(func(T) error) error) error {
	if f == formatJSON {
		text = func(w io.Writer, item T) error { return json.NewEncoder(w).Encode(item) }
	}
	var buf bytes.Buffer
	return produce(func(item T) error {
		if err := text(&buf, item); err != nil {
			return err
		}
		_, err := buf.WriteTo(w)
		return err
	})
}

// newTable returns a writer that aligns tab-separated columns when it is flushed.
func newTable(w io.Writer) *tabwriter.Writer { return tabwriter.NewWriter(w, 0, 0, 2, ' ', 0) }

// isTerminal reports whether a standard stream is a terminal. /dev/null is a character device, but
// not a terminal.
func isTerminal(stream any) bool {
	f, ok := stream.(*os.File)
	return ok && term.IsTerminal(int(f.Fd()))
}

func orDash(s string) string {
	if s == "" {
		return "-"
	}
	return s
}

// shortTime formats a duration compactly, such as 1.5s, 2m03s or 1h30m.
func shortTime(d time.Duration) string {
	switch {
	case d < time.Minute:
		return strconv.FormatFloat(d.Seconds(), 'f', 1, 64) + "s"
	case d < time.Hour:
		return fmt.Sprintf("%dm%02ds", int(d.Minutes()), int(d.Seconds())%60)
	}
	return fmt.Sprintf("%dh%02dm", int(d.Hours()), int(d.Minutes())%60)
}

// localTime formats t in the local time zone. It returns "" for the zero time.
func localTime(t time.Time) string {
	if t.IsZero() {
		return ""
	}
	return t.Local().Format(time.DateTime)
}

// singleLine replaces each run of white space and control characters with a space.
func singleLine(text string) string {
	return strings.Join(strings.FieldsFunc(text, func(r rune) bool { return unicode.IsSpace(r) || unicode.IsControl(r) }), " ")
}

// maxCell is the maximum number of characters in a table cell.
const maxCell = 60

// tableCell formats client-supplied text for a table cell. It removes line breaks and control
// characters, and truncates long text.
func tableCell(text string) string { return shorten(text, maxCell) }

// statementCell formats the first text that is not empty for the last column of a table. The caller lists a
// statement's summaries before its text.
func statementCell(texts ...string) string {
	return orDash(shorten(cmp.Or(texts...), logtext.LineLength))
}

// shorten returns a text as one line of at most n characters, and marks a cut with an ellipsis.
func shorten(text string, n int) string {
	text = singleLine(text)
	if r := []rune(text); len(r) > n {
		return string(r[:n-1]) + "…"
	}
	return text
}

// renderIncomplete explains why data is missing from a report. It writes one "incomplete:" line for
// each reason.
func renderIncomplete(w io.Writer, reasons []string) {
	for _, why := range reasons {
		fmt.Fprintln(w, "incomplete: "+singleLine(why))
	}
}
