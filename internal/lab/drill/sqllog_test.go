package drill

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/phxsql/phxsql/internal/lab/drill/statements"
)

func TestLoggedStatementsAreSearchableAndSaved(t *testing.T) {
	dir := t.TempDir()
	l := newStatementLog(dir)
	l.client(0, "read-write port of node 1")
	l.client(1, "read-only port of node 1")
	l.session(0, []string{"altered", "rows"})
	l.add(0, 1e9, statements.Step{Text: "ALTER TABLE t0_1_2 FORCE"}, Acknowledged, nil)
	l.add(0, 2e9, statements.Step{Text: "INSERT INTO t0_1_3 VALUES (?, ?)", Args: []any{7, "it's"}}, Refused, errors.New("no\nsuch table"))
	l.add(1, 3e9, statements.Step{Text: "FLUSH TABLES `\xb6\xa9`"}, Unknown, nil)
	if got := l.relatedTo([]string{"nodes 1 and 2 differ: - plain.t0_1_3 | 77"}); len(got) != 1 ||
		!strings.Contains(got[0], "INSERT INTO t0_1_3 VALUES (7, 'it''s')  -- refused: no such table") {
		t.Errorf("about a table: %q", got)
	}
	if got := l.relatedTo([]string{"no write was acknowledged"}); len(got) != 3 ||
		!strings.Contains(got[2], `read-only port of node 1: "FLUSH TABLES `+"`"+`\xb6\xa9`) {
		t.Errorf("about anything: %q", got)
	}
	l.write()
	text, err := os.ReadFile(filepath.Join(dir, "client0.sql"))
	if err != nil {
		t.Fatal(err)
	}
	for _, want := range []string{"DELIMITER //\n", "-- A session: altered, rows\nconnect plain\n-- 1.000s, acknowledged\nALTER TABLE t0_1_2 FORCE//\n"} {
		if !strings.Contains(string(text), want) {
			t.Errorf("the file lacks %q:\n%s", want, text)
		}
	}
	if text, err = os.ReadFile(filepath.Join(dir, "client1.sql")); err != nil || !strings.Contains(string(text), "FLUSH TABLES `\xb6\xa9`//") {
		t.Errorf("the other file: %v:\n%s", err, text)
	}
}

func TestXIDsAreParsedFromXARecover(t *testing.T) {
	for line, want := range map[string]string{
		"1 | 10 | 0 | plain0_1_2": "'plain0_1_2','',1", "7 | 10 | 1 | plain0_1_2b": "'plain0_1_2','b',7",
		"1 | 6 | 0 | drill1": "", "1 | 60 | 0 | plain0": "", "x": "",
	} {
		if got, ok := preparedName(line); got != want || ok != (want != "") {
			t.Errorf("%q is read as %q", line, got)
		}
	}
}
