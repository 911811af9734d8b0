package main

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/phxsql/phxsql/internal/harness/testenv"
	"github.com/phxsql/phxsql/samples/internal/run"
	"github.com/phxsql/phxsql/samples/internal/runtest"
)

// fixture is a running sample and a client for it.
type fixture struct {
	t     *testing.T
	o     options
	http  []string
	stop  context.CancelFunc
	ended chan error
}

func open(t *testing.T) *fixture {
	addrs := runtest.Addrs(t, 6)
	s := &fixture{t: t, http: addrs[3:], o: options{
		Flags: run.Flags{Dir: t.TempDir(), Peers: strings.Join(addrs[:3], ",")}, http: strings.Join(addrs[3:], ","), every: 10,
	}}
	s.start()
	return s
}

func (s *fixture) start() {
	ctx, cancel := context.WithCancel(context.Background())
	s.stop, s.ended = cancel, make(chan error, 1)
	go func() { s.ended <- serve(ctx, s.o) }()
}

func (s *fixture) end() {
	s.stop()
	if err := <-s.ended; err != nil {
		s.t.Fatal(err)
	}
}

// do retries a request until it gets a definitive response.
func (s *fixture) do(method, addr, path, body string) (code int, answer string) {
	s.t.Helper()
	runtest.Until(s.t, "answer to "+method+" "+path, func() bool {
		r, err := http.NewRequestWithContext(s.t.Context(), method, "http://"+addr+path, strings.NewReader(body))
		if err != nil {
			s.t.Fatal(err)
		}
		resp, err := http.DefaultClient.Do(r)
		if err != nil {
			return false
		}
		defer resp.Body.Close()
		b, err := io.ReadAll(resp.Body)
		code, answer = resp.StatusCode, string(b)
		return err == nil && code != http.StatusServiceUnavailable && code != http.StatusGatewayTimeout && code != http.StatusTemporaryRedirect
	})
	return code, answer
}

func (s *fixture) want(method, addr, path, body string, code int, answer string) {
	s.t.Helper()
	if c, a := s.do(method, addr, path, body); c != code || !strings.Contains(a, answer) {
		s.t.Fatalf("%s %s: %d %q, want %d %q", method, path, c, a, code, answer)
	}
}

func TestKeysAreReplicatedAndSurviveARestart(t *testing.T) {
	s := open(t)
	for i := range 60 {
		s.want("PUT", s.http[i%3], fmt.Sprintf("/key%d", i%20), fmt.Sprintf("value%d", i), 200, "instance")
	}
	for _, a := range s.http { // every node responds, by redirecting to the leader if necessary
		s.want("GET", a, "/key7", "", 200, "value47")
		s.want("GET", a, "/nothing", "", 404, "no such key")
	}
	s.want("PUT", s.http[0], "/key8?if=other", "never", 412, `"before":"value48"`)
	s.want("PUT", s.http[1], "/key8?if=value48", "swapped", 200, `"before":"value48"`)
	s.want("PUT", s.http[2], "/key8?if=", "never", 412, `"before":"swapped"`)
	s.want("PUT", s.http[2], "/fresh?if=", "first", 200, `"before":""`)
	s.want("PUT", s.http[0], "/key9", "\xff", 400, "UTF-8")
	s.want("PUT", s.http[0], "/%ff", "value", 400, "UTF-8")
	s.want("DELETE", s.http[0], "/key7", "", 200, `"before":"value47"`)
	for id := 1; id <= 3; id++ {
		runtest.Until(t, "snapshot", func() bool {
			b, err := os.ReadFile(filepath.Join(s.o.Dir, fmt.Sprint(id), "snapshot.json"))
			var snap snapshot
			return err == nil && json.Unmarshal(b, &snap) == nil && snap.Applied > 40
		})
	}
	s.end()
	s.start()
	defer s.end()
	s.want("GET", s.http[1], "/key7", "", 404, "no such key")
	s.want("GET", s.http[2], "/key6", "", 200, "value46")
	runtest.Until(t, "state of a follower", func() bool {
		for _, a := range s.http {
			if _, v := s.do("GET", a, "/key6?stale", ""); v != "value46" {
				return false
			}
		}
		return true
	})
	s.want("GET", s.http[0], "/", "", 200, "applied")
}

// TestLaggingNodeFetchesSnapshot runs each node as a separate instance of the sample. It keeps one
// node stopped until the other nodes have trimmed the log entries that it needs. After a restart,
// that node must catch up from another node's snapshot.
func TestLaggingNodeFetchesSnapshot(t *testing.T) {
	testenv.NotShort(t)
	all := open3(t)
	value := strings.Repeat("v", 200<<10) // large values quickly evict entries from memory
	put := func(from, to int) {
		for i := from; i < to; i++ {
			all[0].want("PUT", all[0].http[0], fmt.Sprintf("/key%d", i%5), fmt.Sprint(i, value), 200, "instance")
		}
	}
	put(0, 5)
	all[2].end()
	put(5, 60)
	runtest.Until(t, "trimmed logs", func() bool {
		put(60, 65)
		return all[0].status(0).First > 40 && all[0].status(1).First > 40
	})
	all[2].start()
	runtest.Until(t, "restored snapshot", func() bool {
		st := all[2].status(2)
		return st.Restored > 0 && st.Lacking == 0 && st.Applied == all[0].status(0).Applied
	})
	if _, v := all[2].do("GET", all[2].http[2], "/key4?stale", ""); v != "64"+value {
		t.Fatalf("after the snapshot the node has %.10q", v)
	}
	all[1].end() // stop another node, so that the restored node is needed for a quorum
	put(65, 70)
	all[1].start()
	all[2].want("GET", all[2].http[2], "/key3", "", 200, "68"+value)
	for _, s := range all {
		s.end()
	}
}

// open3 starts three instances of the sample, each running one node.
func open3(t *testing.T) (all []*fixture) {
	addrs := runtest.Addrs(t, 6)
	dir := t.TempDir()
	for id := 1; id <= 3; id++ {
		s := &fixture{t: t, http: addrs[3:], o: options{
			Flags: run.Flags{Dir: dir, Node: id, Peers: strings.Join(addrs[:3], ",")}, http: strings.Join(addrs[3:], ","), every: 10, keep: 20,
		}}
		s.start()
		all = append(all, s)
	}
	return all
}

// state is the status that a node reports.
type state struct {
	First, Applied, Lacking uint64
	Restored                int
}

func (s *fixture) status(node int) (st state) {
	if _, answer := s.do("GET", s.http[node], "/", ""); json.Unmarshal([]byte(answer), &st) != nil {
		s.t.Fatalf("status of node %d: %s", node+1, answer)
	}
	return st
}

func TestCheckpointReplacesSnapshotFile(t *testing.T) {
	dir := t.TempDir()
	s, err := openStore(dir, "")
	if err != nil {
		t.Fatal(err)
	}
	for i := range 3 {
		s.Apply(1, []byte(fmt.Sprintf(`{"key":"k","value":"%d"}`, i)))
		if err := s.Checkpoint(); err != nil {
			t.Fatal(err)
		}
		again, err := openStore(dir, "")
		if err != nil {
			t.Fatal(err)
		}
		if v, _ := again.get("k"); v != fmt.Sprint(i) || again.Applied() != 1 {
			t.Fatalf("snapshot %d has %q at %d", i, v, again.Applied())
		}
	}
	if err := os.WriteFile(s.path, []byte("{"), 0o600); err != nil {
		t.Fatal(err)
	}
	if _, err := openStore(dir, ""); err == nil {
		t.Fatal("a damaged snapshot is taken for an empty store")
	}
}
