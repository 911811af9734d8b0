package main

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/phxsql/phxsql/internal/admin/api"
)

// Package versions must increase with each commit, because apt treats a version that sorts lower as
// a downgrade. Commit hashes alone would sort randomly.
func TestPackageVersionIncreasesWithEachCommit(t *testing.T) {
	script, err := filepath.Abs("../../packaging/version")
	if err != nil {
		t.Fatal(err)
	}
	for _, program := range []string{"git", "dpkg"} {
		if _, err := exec.LookPath(program); err != nil {
			t.Skip(err)
		}
	}
	dir, last := t.TempDir(), "0.0.0"
	run := func(date, program string, args ...string) string {
		t.Helper()
		cmd := exec.CommandContext(t.Context(), program, args...)
		cmd.Dir = dir
		cmd.Env = append(os.Environ(), "GIT_CONFIG_GLOBAL=/dev/null", "GIT_CONFIG_SYSTEM=/dev/null", "GIT_COMMITTER_DATE="+date)
		out, err := cmd.CombinedOutput()
		if err != nil {
			t.Fatalf("%s %s: %v: %s", program, args, err, out)
		}
		return strings.TrimSpace(string(out))
	}
	run("", "git", "init", "-q")
	for _, c := range []struct{ date, tag string }{
		{"2026-12-24T23:30:00+0200", ""},
		{"2026-12-24T22:00:00+0000", ""},
		{"2026-12-24T18:00:01-0400", ""},
		{"2026-12-25T00:00:00+0000", "v1.0.0-rc1"},
		{"2026-12-25T00:00:01+0000", ""},
		{"2026-12-25T00:00:02+0000", "v1.0.0"},
		{"2026-12-25T00:00:03+0000", ""},
		{"2026-12-25T00:00:04+0000", "v1.0.1"},
	} {
		run(c.date, "git", "-c", "user.name=a", "-c", "user.email=a@example.org", "commit", "-q", "--allow-empty", "-m", c.date)
		if c.tag != "" {
			run(c.date, "git", "tag", c.tag)
		}
		version := run("", script)
		run("", "dpkg", "--compare-versions", version, "gt", last)
		t.Log(version)
		last = version
	}
}

func TestStatusShowsPhxSQLVersions(t *testing.T) {
	var out strings.Builder
	renderVersions(&out, api.Status{Members: []api.MemberStatus{
		{Name: "a", Alive: true, Version: "1.1"}, {Name: "b", Alive: true}, {Name: "c", Alive: true, Version: "1.1"}, {Name: "d", Version: "1.0"},
	}})
	if want := "\nPhxSQL version: 1.1 on a, c; unknown on b\n"; out.String() != want {
		t.Errorf("%q, want %q", out.String(), want)
	}
}
