package main

import (
	"context"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/admin/apiserver"
)

// findDeletions gives a note the GTID of an unrelated transaction. Transaction n deletes 3, 1, 3
// and 1 rows, and transaction 5 is a statement.
func findDeletions(_ context.Context, q api.LogQuery, f func(api.LogChange) error) error {
	name := func(n int) string { return fmt.Sprint("6e3b1a5e-7c1d-11f0-8a52-0242ac120002:", n) }
	changes := []api.LogChange{{GTID: name(9), Committed: time.Now(), Kind: api.LogNote, Text: "trimmed"}}
	for i, rows := range []int{3, 1, 3, 1} {
		deletion := api.LogChange{GTID: name(i + 1), Kind: api.LogDelete, Table: "s.t"}
		if q.Summary {
			deletion.Rows, rows = rows, 1
		}
		changes = append(changes, slices.Repeat([]api.LogChange{deletion}, rows)...)
	}
	for _, c := range append(changes, api.LogChange{GTID: name(5), Kind: api.LogStatement, Text: "TRUNCATE t"}) {
		if err := f(c); err != nil {
			return err
		}
	}
	return nil
}

func TestLogFindSelectsTransactions(t *testing.T) {
	cfg := node(t, &fakeNode{}, apiserver.HandleStream(api.FindChanges, findDeletions))
	header := regexp.MustCompile(`(?m)^[0-9a-f-]{36}(:\d+) .*$`)
	for flags, want := range map[string]string{
		"--summary --limit 2":    ":4 delete s.t 1 row :5 TRUNCATE t earlier transactions not shown: 3;",
		"--summary --min-rows 2": ":1 delete s.t 3 rows :3 delete s.t 3 rows :5 TRUNCATE t",
		"--min-rows 2 --limit 2": ":3 delete s.t delete s.t delete s.t :5 TRUNCATE t earlier transactions not shown: 1;",
	} {
		code, out, errOut := phxsql(t, "", append([]string{"log", "find", "--config", cfg}, strings.Fields(flags)...)...)
		got := singleLine(header.ReplaceAllString(out, "$1") + errOut)
		if code != exitDone || !strings.HasPrefix(got, want) || !strings.HasSuffix(errOut, "note: trimmed\n") {
			t.Errorf("%s: exit %d: %s", flags, code, got)
		}
	}
}

func TestLogFindKeepsWarningsOutOfItsOutput(t *testing.T) {
	cfg := node(t, &fakeNode{}, apiserver.HandleStream(api.FindChanges, func(_ context.Context, q api.LogQuery, f func(api.LogChange) error) error {
		return f(api.LogChange{Kind: api.LogWarning, Text: fmt.Sprint(q.Warnings)})
	}))
	if code, out, errOut := phxsql(t, "", "log", "find", "-o", "json", "--config", cfg); code != exitDone || out != "" || errOut != "warning: true\n" {
		t.Errorf("exit %d: %q, %q", code, out, errOut)
	}
}

func TestLogFindDefaults(t *testing.T) {
	for name, c := range map[string]struct {
		options            findOptions
		terminal, hasLimit bool
		summary            bool
		limit              int
	}{
		"terminal":  {findOptions{output: formatText}, true, false, true, terminalLimit},
		"--limit 0": {findOptions{output: formatText}, true, true, true, 0},
		"--rows":    {findOptions{output: formatText, rows: true}, true, false, false, 0},
		"--key":     {findOptions{output: formatText, keys: []string{"1"}}, true, false, false, 0},
		"JSON":      {findOptions{output: formatJSON}, true, false, false, 0},
		"pipe":      {findOptions{output: formatText}, false, false, false, 0},
	} {
		c.options.applyDefaults(c.terminal, c.hasLimit)
		if c.options.summary != c.summary || c.options.limit != c.limit {
			t.Errorf("%s: %+v", name, c.options)
		}
	}
}

func TestParsePastTime(t *testing.T) {
	now := time.Date(2026, 12, 18, 12, 0, 0, 0, time.UTC)
	for text, want := range map[string]time.Duration{
		"now": 0, "10m": 10 * time.Minute, "-10m": 10 * time.Minute, "1h30m": 90 * time.Minute, "2 Hours ago": 2 * time.Hour,
		"1 day 5 min ago": 24*time.Hour + 5*time.Minute, "2026-12-18 11:00": time.Hour,
	} {
		if at, err := parsePastTime(text, now); err != nil || now.Sub(at) != want {
			t.Errorf("%s: %v, %v", text, at, err)
		}
	}
	for _, text := range []string{"10", "+10m", "1.5h", "3 months ago", "10ms", "ago", "99999d", "9999999999999d"} {
		if at, err := parsePastTime(text, now); err == nil {
			t.Errorf("%s: %v", text, at)
		}
	}
}

func TestLogFindPrintsNotesLastInJSON(t *testing.T) {
	cfg := node(t, &fakeNode{}, apiserver.HandleStream(api.FindChanges, findDeletions))
	code, out, _ := phxsql(t, "", "log", "find", "-o", "json", "--limit", "1", "--config", cfg)
	lines := strings.Split(strings.TrimSpace(out), "\n")
	if code != exitDone || len(lines) != 2 || !strings.Contains(lines[0], "TRUNCATE t") || lines[1] != `{"kind":"note","text":"trimmed"}` {
		t.Errorf("exit %d: %s", code, out)
	}
}
