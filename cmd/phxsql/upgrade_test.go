package main

import (
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/paxos"
)

// The plan selects the members to restart, or refuses the upgrade before any restart.
func TestUpgradePlan(t *testing.T) {
	st := api.Status{Members: []api.MemberStatus{
		{ID: 1, Name: "a", State: api.StateMaster, Master: true, Alive: true},
		{ID: 2, Name: "b", State: api.StateFollower, Alive: true}, {ID: 3, Name: "w", State: api.StateWitness, Alive: true},
	}}
	two := func(runs1, next1, runs2, next2 string) []api.MemberEngine {
		return []api.MemberEngine{{Member: 1, Runs: runs1, Next: next1}, {Member: 2, Runs: runs2, Next: next2}, {Member: 3}}
	}
	withLaterSeries := func(next1 string) []api.MemberEngine {
		engines := two("8.4.2", next1, "8.4.2", "8.4.2")
		engines[0].Latest, engines[1].Latest = "9.7.4", "9.7.4"
		return engines
	}
	for _, c := range []struct {
		what    string
		u       upgrade
		engines []api.MemberEngine
		todo    []paxos.NodeID
		refused string
	}{
		{"nothing new", upgrade{}, two("9.7.4", "9.7.4", "9.7.4", "9.7.4"), nil, ""},
		{"a patch", upgrade{}, two("9.7.4", "9.7.5", "9.7.4", "9.7.5"), []paxos.NodeID{1, 2}, ""},
		{"the rest of an upgrade", upgrade{newSeries: true}, two("8.4.2", "9.7.4", "9.7.4", "9.7.4"), []paxos.NodeID{1}, ""},
		{"a series", upgrade{}, two("8.4.2", "9.7.4", "8.4.2", "9.7.4"), nil, "new_series"},
		{"a series that is wanted", upgrade{newSeries: true}, two("8.4.2", "9.7.4", "8.4.2", "9.7.4"), []paxos.NodeID{1, 2}, ""},
		{"one machine lacks it", upgrade{newSeries: true}, two("8.4.2", "8.4.2", "8.4.2", "9.7.4"), nil, "engines_differ"},
		{"one first", upgrade{newSeries: true, first: "b"}, two("8.4.2", "8.4.2", "8.4.2", "9.7.4"), []paxos.NodeID{2}, ""},
		{"the master first", upgrade{newSeries: true, first: "1"}, two("8.4.2", "9.7.4", "8.4.2", "9.7.4"), nil, "is_master"},
		{"a stranger first", upgrade{first: "x"}, two("8.4.2", "9.7.4", "8.4.2", "9.7.4"), nil, "unknown_member"},
		{"an older series", upgrade{newSeries: true}, two("9.7.4", "9.5.0", "9.7.4", "9.5.0"), nil, "older_engine"},
		{"a skipped LTS series", upgrade{newSeries: true}, two("8.4.2", "26.7.0", "8.4.2", "26.7.0"), nil, "unsupported_upgrade"},
		{"a series beside the current one", upgrade{}, withLaterSeries("8.4.2"), nil, "new_series"},
		{"a patch, and a series beside it", upgrade{}, withLaterSeries("8.4.3"), []paxos.NodeID{1}, ""},
		{"a wanted series beside the current one", upgrade{newSeries: true}, withLaterSeries("8.4.2"), []paxos.NodeID{1, 2}, ""},
		{"a member that does not say", upgrade{}, []api.MemberEngine{{Member: 1, Problem: "unknown method"}}, nil, "engine_unknown"},
	} {
		todo, err := c.u.plan(st, c.engines)
		var ids []paxos.NodeID
		for _, e := range todo {
			ids = append(ids, e.Member)
		}
		var refused *api.Error
		errors.As(err, &refused)
		if !slices.Equal(ids, c.todo) || (refused == nil) != (c.refused == "") || refused != nil && refused.Name != c.refused {
			t.Errorf("%s: restarts %v, %v", c.what, ids, err)
		}
	}
}

// apt treats a package as a downgrade if its version sorts lower, and commit hashes sort randomly.
func TestPackageVersionsIncreaseWithCommits(t *testing.T) {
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

func TestPlainRestartKeepsTheSeries(t *testing.T) {
	for next, refused := range map[string]bool{"9.6.0": false, "9.6.1": false, "9.7.4": true, "": false} {
		if err := refuseNewSeries([]api.MemberEngine{{Member: 1}, {Member: 2, Runs: "9.6.0", Next: next}}); (err != nil) != refused {
			t.Errorf("with %q installed: %v", next, err)
		}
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
