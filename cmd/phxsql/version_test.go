package main

import (
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"runtime/debug"
	"strings"
	"testing"

	"github.com/phxsql/phxsql/internal/harness/testenv"
)

func TestGitCommitIsDerivedFromBuildInfo(t *testing.T) {
	commit := func(modified string) []debug.BuildSetting {
		return []debug.BuildSetting{
			{Key: "vcs.revision", Value: "0123456789abcdef"}, {Key: "vcs.time", Value: "2026-12-25T12:00:00Z"}, {Key: "vcs.modified", Value: modified},
		}
	}
	for want, bi := range map[string]debug.BuildInfo{
		"+20261225120000.01234567":          {Main: debug.Module{Version: "v1.2.3"}, Settings: commit("false")},
		"+20261225120000.01234567.modified": {Main: debug.Module{Version: "(devel)"}, Settings: commit("true")},
		"+20261226120000.abcdef01":          {Main: debug.Module{Version: "v0.0.0-20261226120000-abcdef012345"}},
		"":                                  {Main: debug.Module{Version: "(devel)"}},
	} {
		if got := recordedCommit(&bi); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}

// The program, the packages, the container image and the Helm chart must all have the version in
// the file VERSION. For the packages and the image, the test checks the script packaging/version,
// because the Makefile takes their version from that script.
func TestProgramPackagesAndChartHaveSameVersion(t *testing.T) {
	want := strings.TrimSpace(readPage(t, "cmd/phxsql/VERSION"))
	if !regexp.MustCompile(`^\d+\.\d+\.\d+(-\w+)?$`).MatchString(want) {
		t.Fatalf("%q is not a version", want)
	}
	for _, arg := range []string{"version", "--version"} {
		if code, out, errOut := phxsql(t, "", arg); code != exitDone || !regexp.MustCompile(`^phxsql `+regexp.QuoteMeta(want)+`[ +]`).MatchString(out) {
			t.Errorf("%s: exit %d: %s%s", arg, code, out, errOut)
		}
	}
	out, err := exec.CommandContext(t.Context(), repository+"packaging/version").Output()
	if got, _, _ := strings.Cut(strings.TrimSpace(string(out)), "+"); err != nil || strings.Replace(got, "~", "-", 1) != want {
		t.Errorf("packaging/version prints %s, want %s: %v", out, want, err)
	}
	chart := readPage(t, "packaging/helm/phxsql/Chart.yaml")
	for _, line := range []string{"version: " + want, `appVersion: "` + want + `"`} {
		if !strings.Contains(chart, "\n"+line+"\n") {
			t.Errorf("Chart.yaml lacks the line %s", line)
		}
	}
}

// Package versions must increase with each commit, because apt treats a version that sorts lower as
// a downgrade. Commit hashes alone would sort randomly.
func TestPackageVersionIncreasesWithEachCommit(t *testing.T) {
	testenv.NeedsPrograms(t, "git", "dpkg")
	dir, last := t.TempDir(), "0.0.0+20261226134145.2aca8ef9" // a package from before 1.0
	write := func(name, text string) {
		t.Helper()
		path := filepath.Join(dir, name)
		if err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o700), os.WriteFile(path, []byte(text), 0o600)); err != nil {
			t.Fatal(err)
		}
	}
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
	write("packaging/version", readPage(t, "packaging/version"))
	run("", "git", "init", "-q")
	for _, c := range []struct{ date, release string }{
		{"2026-12-24T23:30:00+0200", "1.0.0"},
		{"2026-12-24T22:00:00+0000", "1.0.0"},
		{"2026-12-24T18:00:01-0400", "1.0.0"},
		{"2026-12-25T00:00:00+0000", "1.0.1"},
		{"2026-12-25T00:00:01+0000", "1.1.0-rc1"},
		{"2026-12-25T00:00:02+0000", "1.1.0-rc1"},
		{"2026-12-25T00:00:03+0000", "1.1.0"},
	} {
		write("cmd/phxsql/VERSION", c.release+"\n")
		run(c.date, "git", "-c", "user.name=a", "-c", "user.email=a@example.org", "commit", "-q", "--allow-empty", "-m", c.date)
		version := run("", "sh", "packaging/version")
		run("", "dpkg", "--compare-versions", version, "gt", last)
		last = version
	}
	if want := "1.1.0+20261225000003." + run("", "git", "rev-parse", "HEAD")[:8]; last != want {
		t.Errorf("got %s, want %s", last, want)
	}
}
