package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/admin/apiserver"
	"github.com/phxsql/phxsql/internal/admin/config"
	"github.com/phxsql/phxsql/internal/harness/golden"
	"github.com/phxsql/phxsql/internal/platform/hint"
	"github.com/phxsql/phxsql/internal/platform/telemetry"
	"github.com/phxsql/phxsql/paxos"
)

// phxsql runs a command line.
func phxsql(t *testing.T, stdin string, args ...string) (code int, out, errOut string) {
	t.Helper()
	var o, e bytes.Buffer
	code = run(t.Context(), args, stdio{strings.NewReader(stdin), &o, &e})
	return code, o.String(), e.String()
}

func TestLogDumpOutput(t *testing.T) {
	cfg := node(t, &fakeNode{})
	for name, args := range map[string][]string{"log_dump.golden": nil, "log_dump.json.golden": {"-o", "json", "--start-position", "5"}} {
		code, out, errOut := phxsql(t, "", append([]string{"log", "dump", "--config", cfg}, args...)...)
		if code != 0 || errOut != "" {
			t.Errorf("exit %d: %s", code, errOut)
		}
		golden.Compare(t, name, out)
	}
	cfg = node(t, &fakeNode{err: api.Refused("trimmed", "instance 1 is gone", "start at 7")})
	code, out, errOut := phxsql(t, "", "log", "dump", "--config", cfg)
	if code != exitFailed || errOut != "error: instance 1 is gone\nhint: start at 7\n" || !strings.Contains(out, "aa:2") {
		t.Errorf("exit %d: %s%s", code, out, errOut)
	}
}

func TestEventsCommandPrintsEvents(t *testing.T) {
	code, out, errOut := phxsql(t, "", "events", "--config", node(t, &fakeNode{}))
	if ok, _ := regexp.MatchString(`^[-0-9]+ [:.0-9]+  warn   lease lost  epoch=4\n$`, out); code != 0 || !ok {
		t.Errorf("exit %d: %q %s", code, out, errOut)
	}
}

func TestEventsFollowReportsGapWhenNodeChangesOrRestarts(t *testing.T) {
	var stored []telemetry.Event
	cursor := eventCursor{get: func(q api.EventsQuery) (api.EventsResult, error) {
		return api.EventsResult{Events: stored[min(int(q.After), len(stored)):]}, nil
	}}
	for _, c := range []struct {
		process     int64 // distinguishes the processes by the time of their events
		has, want   int   // the number of events that the process has, and that are new
		interrupted bool
	}{{1, 3, 3, false}, {1, 3, 0, false}, {1, 5, 2, false}, {2, 7, 7, true}, {3, 2, 2, true}, {4, 0, 0, true}, {4, 1, 1, false}} {
		stored = nil
		for i := range c.has {
			stored = append(stored, telemetry.Event{Seq: uint64(i + 1), Time: time.Unix(c.process, int64(i))})
		}
		if got, gap, err := cursor.next(0); err != nil || gap != c.interrupted || len(got) != c.want || (c.want > 0 && got[c.want-1].Seq != uint64(c.has)) {
			t.Errorf("%+v: got %v, gap %v, error %v", c, got, gap, err)
		}
	}
}

// With --ignore-outage, 'phxsql member set' succeeds if the cluster is unavailable. Other errors,
// such as an invalid token, must still make the command fail.
func TestMemberSetCanIgnoreUnavailableCluster(t *testing.T) {
	for refusal, want := range map[*api.Error]int{
		api.Unavailable("no_leader", "there is no leader", ""):   exitDone,
		api.Unauthenticated("bad_token", "the token is bad", ""): exitFailed,
		api.Refused("manual_membership", "there is no list", ""): exitFailed,
	} {
		cfg := node(t, &fakeNode{}, apiserver.Handle(api.SetHosts, func(_ context.Context, r api.HostsRequest) (api.HostsRequest, error) { return r, refusal }))
		text, err := os.ReadFile(cfg)
		if err != nil {
			t.Fatal(err)
		}
		text = append(bytes.Replace(text, []byte("id = 1\n"), nil, 1), "[bootstrap]\npassword_file = \"secret\"\nmembers = \"127.0.0.1\"\n"...)
		if err := os.WriteFile(cfg, text, 0o600); err != nil {
			t.Fatal(err)
		}
		if code, _, errOut := phxsql(t, "", "member", "set", "127.0.0.1", "--ignore-outage", "--config", cfg); code != want {
			t.Errorf("%s: exit %d: %s", refusal.Name, code, errOut)
		}
	}
}

func TestSwitchoverCommand(t *testing.T) {
	n := &fakeNode{status: healthy()}
	code, out, errOut := phxsql(t, "", "switchover", "--to", "node2", "--config", node(t, n))
	if ok, _ := regexp.MatchString(`^the master is node2 \(took \d+m?s\)\n$`, out); code != 0 || n.to != "node2" || !ok {
		t.Errorf("exit %d: %q %s", code, out, errOut)
	}
	code, out, errOut = phxsql(t, "", "switchover", "--config", node(t, &fakeNode{}))
	if code != 0 || !strings.HasPrefix(out, "the switchover is complete, but this node does not know the new master yet (took ") {
		t.Errorf("exit %d: %q %s", code, out, errOut)
	}
	n.err = api.NotFound("no_such_member", `no member is named "node9"`, "members: node1, node2, node3")
	code, out, errOut = phxsql(t, "", "switchover", "--to", "node9", "--config", node(t, n))
	if want := "error: no member is named \"node9\"\nhint: members: node1, node2, node3\n"; code != exitFailed || out != "" || errOut != want {
		t.Errorf("exit %d: %q %q", code, out, errOut)
	}
}

// The progress of a joining node shows each step, any problem that blocks it, and its completion.
func TestJoinProgressShowsStepsAndProblems(t *testing.T) {
	st := healthy()
	m := &st.Members[1]
	for _, c := range []struct {
		change func()
		want   progress
	}{
		{func() {
			m.State, m.Problems = api.StateJoining, []api.Problem{{Name: "joining"}, {Name: "member_unreachable", Reason: "node 2 does not answer"}}
		}, progress{step: "admission", line: "node2 (member_unreachable: node 2 does not answer): requesting admission"}},
		{func() {
			m.Problems = []api.Problem{{Name: "id_taken", Reason: "member 2 is another machine"}}
		}, progress{step: "refused", line: "node2: id_taken", refused: api.Problem{Name: "id_taken", Reason: "member 2 is another machine"}}},
		{func() {
			m.State = api.StateStarting
			m.Role = "learner"
			m.Problems = nil
			m.LagTransactions = 7
			m.Rebuild = &api.RebuildProgress{Phase: "applying", Donor: 1, Bytes: 5 << 20}
		}, progress{step: "applying", line: "node2: has cloned member 1 (5.0 MiB), and is applying the rest of the log, lag 7 trx"}},
		{func() {
			m.Rebuild = nil
			m.State = api.StateFollower
			m.LagTransactions = 0
		}, progress{step: "follower", line: "node2: learner, follower"}},
		{func() { m.Role = "voter" }, progress{step: "done", line: "node2 is a voter of cluster " + st.Cluster + " now: follower", done: true}},
	} {
		c.change()
		if got := progressOf(st, 2, "voter", ""); got != c.want {
			t.Errorf("got %+v, want %+v", got, c.want)
		}
	}

	m.Role = "learner" // a learner has its role before the member that it replaces is removed
	for replaces, done := range map[string]bool{"3": false, "node3": false, "7": true, "node2": true} {
		if got := progressOf(st, 2, "learner", replaces); got.done != done {
			t.Errorf("as the replacement of %s: got %+v", replaces, got)
		}
	}
}

func TestMemberCommandsSendExpectedRequests(t *testing.T) {
	n := &fakeNode{status: healthy()}
	cfg := node(t, n)
	for _, c := range []struct {
		args string
		want any
	}{
		{"member add 4=db4:3308 --role learner", api.AddRequest{ID: 4, Peer: "db4:3308", Role: "learner"}},
		{"member replace node2 --with 5=db5", api.AddRequest{ID: 5, Peer: "db5:3308", Role: "voter", Replace: "node2"}},
		{"member remove 2", api.RemoveRequest{Member: "2"}},
		{"member remove 2 --accept quorum_loss", api.RemoveRequest{Member: "2", Force: true}},
		{"member role 2 learner", api.RoleRequest{Member: "2", Role: "learner"}},
		{"token create --lifetime 10m", api.TokenRequest{Lifetime: api.Seconds(10 * time.Minute), By: operatorName()}},
		{"token create --role witness", api.TokenRequest{Lifetime: api.Seconds(time.Hour), Role: "witness", By: operatorName()}},
		{"token revoke 0a1b2c3d", api.RevokeRequest{ID: "0a1b2c3d", By: operatorName()}},
	} {
		n.request = nil
		code, _, errOut := phxsql(t, "", append(strings.Fields(c.args), "--config", cfg)...)
		if code != 0 || n.request != c.want {
			t.Errorf("%s: exit %d, asked %+v, %s", c.args, code, n.request, errOut)
		}
	}
	code, out, errOut := phxsql(t, "", "member", "add", "2=db2", "--wait", "--config", cfg)
	if code != 0 || !strings.HasPrefix(errOut, "node2 is a voter of cluster ") || !strings.HasPrefix(out, "ID  NAME") {
		t.Errorf("exit %d: %q %s", code, out, errOut)
	}
	code, out, errOut = phxsql(t, "", "token", "create", "--role", "learner", "--config", cfg)
	if code != 0 || out != "phxsql-join-x\n" || !strings.Contains(errOut, "token 0a1b2c3d admits one learner, until ") {
		t.Errorf("exit %d: %q %s", code, out, errOut)
	}
	code, out, errOut = phxsql(t, "", "token", "list", "--config", cfg)
	if code != 0 || !strings.HasPrefix(out, "ID        ROLE     STATE  ENDED                EXPIRES ") ||
		!strings.Contains(out, "\n4e5f6071  witness  valid  -  ") || strings.Contains(out, "phxsql-join") {
		t.Errorf("exit %d: %q %s", code, out, errOut)
	}
	code, out, errOut = phxsql(t, "", "member", "list", "--config", cfg)
	if code != 0 || !strings.HasPrefix(out, "ID  NAME   ROLE   PEER\n1   node1  voter") {
		t.Errorf("exit %d: %q %s", code, out, errOut)
	}
}

// Invalid arguments are rejected before anything is written.
func TestJoinRejectsInvalidArguments(t *testing.T) {
	cfg := node(t, &fakeNode{})
	bare := filepath.Join(t.TempDir(), "node.toml")
	if err := os.WriteFile(bare, []byte("[node]\nid = 9\ndata_dir = \"d\"\n[cluster]\nsecret_file = \"s\"\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	for args, want := range map[string]string{
		"join --seed a:1":                                   "no configuration file is specified",
		"join --config " + cfg:                              "no seed member is specified",
		"join --seed a:1 --role king --config " + cfg:       `--role is "king"`,
		"join --seed a:1 --config " + bare:                  "no secret file and no token",
		"join --seed a:1 --token nonsense --config " + bare: "this is not a join token",
	} {
		code, _, errOut := phxsql(t, "", strings.Fields(args)...)
		if code != exitUsage || !strings.Contains(errOut, want) {
			t.Errorf("%s: exit %d: %s", args, code, errOut)
		}
	}
}

func TestInitCommand(t *testing.T) {
	n := &fakeNode{}
	cfg := node(t, n)
	code, out, errOut := phxsql(t, "", "init", "--config", cfg, "--members", "1=a:7001,2=b:7002,4=[::1]:7004")
	if code != 0 {
		t.Fatalf("exit %d: %s", code, errOut)
	}
	golden.Compare(t, "init.golden", out)
	want := api.InitRequest{User: "app", Members: []api.InitMember{{ID: 1, Peer: "a:7001"}, {ID: 2, Peer: "b:7002"}, {ID: 4, Peer: "[::1]:7004"}}}
	if d := cmp.Diff(want, n.init); d != "" {
		t.Errorf("(-want +got):\n%s", d)
	}
	code, out, errOut = phxsql(t, "s3cret-password\n", "init", "--config", cfg, "--members", "10.0.0.1,10.0.0.2,::1", "--user", "me", "--password-stdin")
	if code != 0 || strings.Contains(out, "password") {
		t.Fatalf("exit %d: %s%s", code, out, errOut)
	}
	want = api.InitRequest{User: "me", Password: "s3cret-password",
		Members: []api.InitMember{{ID: 1, Peer: "10.0.0.1:3308"}, {ID: 2, Peer: "10.0.0.2:3308"}, {ID: 3, Peer: "[::1]:3308"}}}
	if d := cmp.Diff(want, n.init); d != "" {
		t.Errorf("(-want +got):\n%s", d)
	}
}

func TestInvalidCommandLinesGiveUsageErrors(t *testing.T) {
	cfg := node(t, &fakeNode{})
	var b strings.Builder
	for _, args := range [][]string{
		{"stauts"}, {"status", "extra"}, {"status", "--colour"}, {"status", "-o", "xml", "--config", cfg},
		{"status", "--watch", "--interval", "1ms", "--config", cfg},
		{"init", "--config", cfg}, {"init", "--config", cfg, "--members", "0=a:1"}, {"init", "--config", cfg, "--members", "1=a:1,b:2"},
		{"init", "--config", cfg, "--members", "1=:3308"}, {"init", "--config", cfg, "--members", "a", "--password-stdin"},
		{"init", "--config", cfg, "--members", "a", "--password-stdin", "--password-file", "x"},
		{"log", "dump", "--start-position", "9", "--stop-position", "3"}, {"log", "tail"}, {"config", "check"},
		{"engine", "exec"}, {"status", "--config", t.TempDir()},
		{"status", "--json"}, {"config", "get", "log.keep"}, {"stop"}, {"logs"}, {"switchover", "node2"},
		{"config", "unset"}, {"top", "a", "b"}, {"import", "--no-copy", "--copy-only"},
	} {
		code, out, errOut := phxsql(t, "", args...)
		if code != exitUsage || out != "" {
			t.Errorf("%v: exit %d, %q", args, code, out)
		}
		line := "$ phxsql " + strings.Join(args, " ") + "\n" + errOut
		line = strings.ReplaceAll(line, cfg, "node.toml")
		b.WriteString(regexp.MustCompile(`/\S*/\d{3}\b`).ReplaceAllString(line, "DIR"))
	}
	golden.Compare(t, "usage_errors.golden", b.String())
}

func TestUnreachableNodeIsReported(t *testing.T) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	addr := l.Addr().String()
	l.Close()
	code, _, errOut := phxsql(t, "", "status", "--config", node(t, &fakeNode{}), "--addr", addr)
	if code != exitUnreachable || !strings.Contains(errOut, addr) || !strings.Contains(errOut, "hint: is the node running?") {
		t.Errorf("exit %d: %s", code, errOut)
	}
	// Try two ports that are not admin ports: one belongs to a web server, and the other sends a
	// MySQL handshake.
	web := httptest.NewServer(http.NotFoundHandler())
	defer web.Close()
	mysqlPort, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer mysqlPort.Close()
	go func() {
		for {
			c, err := mysqlPort.Accept()
			if err != nil {
				return
			}
			_, _ = c.Write([]byte("J\x00\x00\x00\x0a8.4.0\x00"))
			_, _ = io.Copy(io.Discard, c)
			_ = c.Close()
		}
	}()
	for _, addr := range []string{web.Listener.Addr().String(), mysqlPort.Addr().String()} {
		code, _, errOut = phxsql(t, "", "status", "--config", node(t, &fakeNode{}), "--addr", addr)
		if code != exitUnreachable || !strings.Contains(errOut, "hint: that is not an admin port") {
			t.Errorf("exit %d: %s", code, errOut)
		}
	}
}

func TestConfigCommands(t *testing.T) {
	if code, out, _ := phxsql(t, "", "config", "sample"); code != 0 || out != config.Sample {
		t.Errorf("exit %d: %s", code, out)
	}
	bad := filepath.Join(t.TempDir(), "bad.toml")
	if err := os.WriteFile(bad, []byte("[node]\nid = 1\ndata_dri = \"x\"\n[logging]\nlevel = 5\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	code, _, errOut := phxsql(t, "", "config", "check", bad)
	if code != exitUsage || !strings.Contains(errOut, `did you mean "node.data_dir"?`) || !strings.Contains(errOut, "logging.level") {
		t.Errorf("exit %d: %s", code, errOut)
	}
	good := filepath.Join(t.TempDir(), "good.toml")
	text := fmt.Sprintf("[node]\nid = 1\ndata_dir = \"data\"\n[cluster]\nsecret_file = %q\n", filepath.Join(filepath.Dir(good), "s"))
	if err := os.WriteFile(good, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	if code, _, errOut = phxsql(t, "", "config", "check", "--running", good); code != exitUsage || !strings.Contains(errOut, "does not exist") {
		t.Errorf("without a secret: exit %d: %s", code, errOut)
	}
	if code, out, errOut := phxsql(t, "", "secret", "create", filepath.Join(filepath.Dir(good), "s")); code != 0 || !strings.Contains(out, "fingerprint") {
		t.Fatalf("exit %d: %s", code, errOut)
	}
	if code, out, errOut := phxsql(t, "", "config", "check", "--running", good); code != 0 || !strings.HasSuffix(out, "good.toml: OK\n") {
		t.Errorf("exit %d: %s", code, errOut)
	}
	if code, _, errOut := phxsql(t, "", "secret", "create", filepath.Join(filepath.Dir(good), "s")); code != exitUsage ||
		!strings.Contains(errOut, "already exists") {
		t.Errorf("a second secret: exit %d: %s", code, errOut)
	}
}

func TestVersionCommandPrintsVersion(t *testing.T) {
	if code, out, _ := phxsql(t, "", "version"); code != 0 || !strings.HasPrefix(out, "phxsql ") {
		t.Errorf("exit %d: %s", code, out)
	}
}

func TestHelpNamesEveryCommand(t *testing.T) {
	code, out, _ := phxsql(t, "")
	if code != 0 {
		t.Fatalf("exit %d", code)
	}
	for _, name := range []string{"server", "init", "status", "switchover", "join", "member",
		"token", "log", "events", "demo", "config", "engine", "secret", "version"} {
		if !strings.Contains(out, "\n  "+name+" ") {
			t.Errorf("no %s in the help", name)
		}
	}
}

func TestErrorHintIsPrintedOnSeparateLine(t *testing.T) {
	for want, err := range map[string]error{
		"error: no room\n":                     errors.New("no room"),
		"error: no room\nhint: make some\n":    errors.New("no room (hint: make some)"),
		"error: a: no room\nhint: buy disks\n": fmt.Errorf("a: %w", hint.Add(errors.New("no room"), "buy disks")),
	} {
		var b bytes.Buffer
		printError(&b, err)
		if b.String() != want {
			t.Errorf("got %q, want %q", b.String(), want)
		}
	}
}

func TestClusterSettingsCommands(t *testing.T) {
	at := time.Date(2026, 11, 22, 20, 0, 0, 0, time.Local)
	n := &fakeNode{
		settings: api.SettingsResult{At: 7, Waiting: []paxos.NodeID{3}, Settings: []api.Setting{
			{Key: "log.keep", Value: "1GiB", Default: "256MiB", From: "cluster", File: "2GiB", Instance: 7, Changed: &at, By: "ann@db1"},
			{Key: "log.limit", Value: "8GiB", Default: "8GiB", From: "default"},
		}},
		history: api.SettingsHistory{Changes: []api.SettingsChange{
			{Instance: 5, Time: at, Set: map[string]string{"member.key.1": "new"}, Internal: []string{"member.key.1"}},
			{Instance: 7, Time: at, By: "ann@db1", Set: map[string]string{"log.keep": "1GiB"},
				Unset: []string{"log.limit", "follow"}, Internal: []string{"follow"}},
		}},
	}
	cfg := node(t, n)
	code, out, errOut := phxsql(t, "", "config", "set", "log.keep", "1GiB", "--config", cfg)
	if code != exitDone {
		t.Fatal(errOut)
	}
	if req := n.request.(api.SettingsRequest); req.Set["log.keep"] != "1GiB" || req.By == "" {
		t.Errorf("asked for %+v", req)
	}
	_, shown, _ := phxsql(t, "", "config", "show", "--config", cfg)
	_, history, _ := phxsql(t, "", "config", "history", "--config", cfg)
	golden.Compare(t, "config.txt", out+"--\n"+shown+"--\n"+history)
	if _, all, _ := phxsql(t, "", "config", "history", "--all", "--config", cfg); !strings.Contains(all, "member.key.1 = new") {
		t.Errorf("--all prints\n%s", all)
	}
	for _, args := range [][]string{{"log.keep"}, {}, {"log.keep", "1GiB", "log.keep", "2GiB"}} {
		if code, _, _ := phxsql(t, "", append([]string{"config", "set", "--config", cfg}, args...)...); code != exitUsage {
			t.Errorf("%v: exit code %d", args, code)
		}
	}
}

// The configuration check before a restart must run the executable that is now on disk, because the
// restart will start that executable.
func TestInstalledExecutableValidatesConfigBeforeRestart(t *testing.T) {
	dir := t.TempDir()
	s := self{program: filepath.Join(dir, "phxsql"), config: filepath.Join(dir, "node.toml")}
	if err := s.check(t.Context()); err == nil {
		t.Error("no error although the executable is missing")
	}
	script := "#!/bin/sh\necho \"$@\" > " + dir + "/args; exit 3\n"
	if err := os.WriteFile(s.program, []byte(script), 0o755); err != nil {
		t.Fatal(err)
	}
	if err := s.check(t.Context()); err == nil {
		t.Error("no error although the executable rejects the configuration")
	}
	if b, _ := os.ReadFile(filepath.Join(dir, "args")); string(b) != "config check --running "+s.config+"\n" {
		t.Errorf("called with %q", b)
	}
}

func TestParseSettingKeyValuePairs(t *testing.T) {
	for args, want := range map[string]string{
		"a.b 1": "map[a.b:1]", "a.b 1 c.d 2": "map[a.b:1 c.d:2]", "a.b=1": "map[a.b:1]", "a.b=1 c.d=2": "map[a.b:1 c.d:2]", "a.b x=y": "map[a.b:x=y]",
		"": "", "a.b": "", "a.b=1 c.d": "", "a.b=1 a.b=2": "", "a.b 1 a.b 2": "",
	} {
		got, err := settingPairs(strings.Fields(args))
		if err == nil != (want != "") || (err == nil && fmt.Sprint(got) != want) {
			t.Errorf("%q: %v, %v", args, got, err)
		}
	}
}

func TestHelpListsBooleanFlagsAsSwitches(t *testing.T) {
	for _, args := range [][]string{{"--help"}, {"drill", "--help"}, {"help", "drill"}, {"deploy", "-h"}, {"restore", "--help"}} {
		_, out, _ := phxsql(t, "", args...)
		if !strings.Contains(out, "--help ") || strings.Contains(out, "[=true") {
			t.Errorf("%v: %s", args, out)
		}
	}
}

func TestErrorsDoNotNameGoFunctions(t *testing.T) {
	for want, args := range map[string][]string{
		`invalid argument "x" for "--limit" flag: must be an integer`: {"why", "--limit", "x"},
		`must be a duration like "30s"`:                               {"top", "--last", "x"},
		"must be a non-negative integer":                              {"log", "dump", "--start-position", "-1"},
	} {
		if _, _, errOut := phxsql(t, "", args...); !strings.Contains(errOut, want) {
			t.Errorf("%v: %s", args, errOut)
		}
	}
}
