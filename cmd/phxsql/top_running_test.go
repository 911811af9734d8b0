package main

import (
	"strings"
	"testing"

	"github.com/phxsql/phxsql/internal/admin/api"
)

func TestRunningStatementsAreRankedByTheirTotalTime(t *testing.T) {
	session := func(digest, command string, seconds int64) api.ActiveSession {
		return api.ActiveSession{Session: api.Session{Command: command, Seconds: seconds}, Digest: digest, Normalized: "text of " + digest}
	}
	var b strings.Builder
	renderRunning(&b, runningStatements([]api.ActiveSession{
		session("one", "Query", 50), session("many", "Query", 20), session("many", "Execute", 40),
		session("short", "Query", 1), session("", "Sleep", 900),
	}))
	if want := "STATEMENT\nmany\t1m0s\t2\t40s\t-\ttext of many\none\t50s\t1\t50s\t-\ttext of one\n\n"; !strings.HasSuffix(b.String(), want) {
		t.Errorf("got %q", b.String())
	}
}
