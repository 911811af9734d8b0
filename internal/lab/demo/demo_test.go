package demo

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/phxsql/phxsql/internal/harness/testenv"
	"github.com/phxsql/phxsql/internal/lab/launch"
	"github.com/phxsql/phxsql/internal/platform/hint"
)

// The test binary acts as a fake node or as a demo runner, depending on PHXSQL_DEMO_TEST.
func TestMain(m *testing.M) {
	switch os.Getenv("PHXSQL_DEMO_TEST") {
	case "node":
		runFakeNode()
	case "runner":
		runFakeRunner(os.Getenv("PHXSQL_DEMO_DIR"))
	default:
		os.Exit(m.Run())
	}
}

// runFakeNode waits for SIGTERM.
func runFakeNode() {
	c := make(chan os.Signal, 1)
	signal.Notify(c, syscall.SIGTERM)
	fmt.Println("started", strings.Join(os.Args[1:], " "))
	<-c
	fmt.Println("stopped")
}

// runFakeRunner runs the nodes of a demo until SIGTERM.
func runFakeRunner(dir string) {
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGTERM)
	defer stop()
	l, err := Open(dir, 2, 0)
	if err != nil {
		panic(err)
	}
	k, err := l.takeLock()
	if err != nil {
		panic(err)
	}
	defer k.release()
	os.Setenv("PHXSQL_DEMO_TEST", "node")
	s := &supervisor{l: l, program: os.Args[0], logf: func(string, ...any) {}, pause: time.Millisecond}
	s.run(ctx)
}

func newLayout(t *testing.T, nodes int) Layout {
	t.Helper()
	l, err := Open(filepath.Join(t.TempDir(), "d"), nodes, 0)
	if err != nil {
		t.Fatal(err)
	}
	return l
}

func TestNodePortsAreDerivedFromBasePort(t *testing.T) {
	l := Layout{BasePort: 6100}
	a := l.Addresses(2)
	if a.Split != "127.0.0.2:6125" || a.RW != "127.0.0.1:6126" || a.RO != "127.0.0.1:6127" ||
		a.Peer != "127.0.0.1:6128" || a.Admin != "127.0.0.1:6129" {
		t.Errorf("%+v", a)
	}
	if l.RWPort(2) != 6126 {
		t.Errorf("%d", l.RWPort(2))
	}
}

func TestSplittingPortsDoNotConflictWithOtherDemos(t *testing.T) {
	conflict := func(distance int, withSplit bool) bool {
		var all []string
		for _, base := range []int{6100, 6100 + distance} {
			for _, n := range (Layout{Nodes: MaxNodes, BasePort: base}).nodes() {
				all = append(all, n.RW, n.RO, n.Peer, n.Admin)
				if withSplit {
					all = append(all, n.Split)
				}
			}
		}
		slices.Sort(all)
		return len(slices.Compact(all)) < len(all)
	}
	for distance := range 10*MaxNodes + 10 {
		if conflict(distance, true) && !conflict(distance, false) {
			t.Errorf("demos whose base ports are %d apart conflict", distance)
		}
	}
}

// Reopening a demo that an earlier release created must not add the splitting port to its
// configuration files, because the earlier release would then refuse them.
func TestSplittingPortIsNotAddedToDemoFromEarlierRelease(t *testing.T) {
	l := newLayout(t, 1)
	if err := l.write(); err != nil {
		t.Fatal(err)
	}
	old := l.node(1)
	old.Split = ""
	if err := errors.Join(old.WriteConfig(launch.Settings{}), l.write()); err != nil {
		t.Fatal(err)
	}
	if got := l.ListenAddresses(1); got != old.Addresses {
		t.Errorf("got %+v, want %+v", got, old.Addresses)
	}
	if text, err := os.ReadFile(old.ConfigFile); err != nil || strings.Contains(string(text), "split") {
		t.Errorf("an earlier release would refuse the file: %v\n%s", err, text)
	}
}

func TestOpenPreservesExistingDemo(t *testing.T) {
	l := newLayout(t, 2)
	if l.Nodes != 2 || l.BasePort != DefaultBasePort {
		t.Fatalf("%+v", l)
	}
	if err := l.write(); err != nil {
		t.Fatal(err)
	}
	secret, err := os.ReadFile(l.SecretPath())
	if err != nil {
		t.Fatal(err)
	}
	again, err := Open(l.Dir, 0, 0)
	if err != nil || again != l {
		t.Errorf("%+v, %v", again, err)
	}
	if err := again.write(); err != nil {
		t.Fatal(err)
	}
	if s, err := os.ReadFile(l.SecretPath()); err != nil || string(s) != string(secret) {
		t.Errorf("the secret has changed, %v", err)
	}
	for _, other := range []struct{ nodes, port int }{{3, 0}, {0, 7000}} {
		if _, err := Open(l.Dir, other.nodes, other.port); !strings.Contains(hint.Of(err), "demo clean") {
			t.Errorf("%+v: %v", other, err)
		}
	}
	for i := 1; i <= 2; i++ {
		c, err := l.Config(i)
		if err != nil || int(c.Node.ID) != i || c.Listen != l.Addresses(i) || c.Node.DataDir != filepath.Join(l.Dir, fmt.Sprintf("node%d", i)) {
			t.Errorf("node %d: %+v, %v", i, c, err)
		}
	}
}

func TestOpenRejectsInvalidNodeCountOrPort(t *testing.T) {
	for _, c := range []struct{ nodes, port int }{{10, 0}, {-1, 0}, {3, 80}, {3, 65500}} {
		if _, err := Open(t.TempDir(), c.nodes, c.port); err == nil {
			t.Errorf("%+v accepted", c)
		}
	}
}

func TestUnrelatedDirectoryIsNotModified(t *testing.T) {
	for _, name := range []string{"thesis.tex", lockName} {
		dir := t.TempDir()
		file := filepath.Join(dir, name)
		if err := os.WriteFile(file, []byte("x"), 0o600); err != nil {
			t.Fatal(err)
		}
		l, err := Open(dir, 0, 0)
		if err != nil {
			t.Fatal(err)
		}
		if err := Prepare(t.Context(), Options{Layout: l, Logf: t.Logf}); err == nil || !strings.Contains(err.Error(), "is not empty") {
			t.Errorf("a directory with the file %s was not refused: %v", name, err)
		}
		if err := Clean(dir); err == nil {
			t.Error("an unrelated directory was removed")
		}
		if text, err := os.ReadFile(file); string(text) != "x" {
			t.Errorf("%s contains %q; error: %v", name, text, err)
		}
		if files, err := os.ReadDir(dir); len(files) != 1 {
			t.Errorf("the directory contains %v; error: %v", files, err)
		}
	}
}

func TestPortConflictIsReportedBeforeCreatingFiles(t *testing.T) {
	lis, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer lis.Close()
	port := lis.Addr().(*net.TCPAddr).Port
	l := newLayout(t, 1)
	l.BasePort = port - 16 // make the occupied port node 1's read-write port
	err = Prepare(t.Context(), Options{Layout: l})
	if err == nil || !strings.Contains(err.Error(), fmt.Sprintf("demo.test (pid %d) uses %d", os.Getpid(), port)) {
		t.Errorf("got %v", err)
	}
	if hint := hint.Of(err); !strings.Contains(hint, "--base-port") {
		t.Errorf("hint %q", hint)
	}
	if _, err := os.Stat(l.Dir); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("the directory was created: %v", err)
	}
}

func TestOnlyOneProcessCanRunADemo(t *testing.T) {
	l := newLayout(t, 1)
	if _, running, err := l.Running(); running || err != nil {
		t.Fatal("running before it was started", err)
	}
	k, err := l.takeLock()
	if err != nil {
		t.Fatal(err)
	}
	pid, running, err := l.Running()
	if pid != os.Getpid() || !running || err != nil {
		t.Errorf("%d, %v, %v", pid, running, err)
	}
	if _, err := l.takeLock(); !strings.Contains(hint.Of(err), "demo stop") {
		t.Errorf("second lock: %v", err)
	}
	k.release()
	if _, running, _ := l.Running(); running {
		t.Error("running after the lock was released")
	}
}

func TestKilledNodeIsRestarted(t *testing.T) {
	t.Setenv("PHXSQL_DEMO_TEST", "node")
	l := newLayout(t, 2)
	if err := l.write(); err != nil {
		t.Fatal(err)
	}
	var mu sync.Mutex
	var logged []string
	logf := func(format string, args ...any) {
		mu.Lock()
		defer mu.Unlock()
		logged = append(logged, fmt.Sprintf(format, args...))
	}
	ctx, cancel := context.WithCancel(t.Context())
	done := make(chan struct{})
	go func() {
		defer close(done)
		(&supervisor{l: l, program: os.Args[0], logf: logf, pause: time.Millisecond}).run(ctx)
	}()
	started := func(i, times int) func() bool {
		return func() bool {
			b, _ := os.ReadFile(l.node(i).LogFile)
			pid, err := l.PID(i)
			return err == nil && pid > 0 && strings.Count(string(b), "started server --config "+l.node(i).ConfigFile) == times
		}
	}
	testenv.Eventually(t, "node 1 starts", started(1, 1))
	testenv.Eventually(t, "node 2 starts", started(2, 1))
	pid, err := l.PID(1)
	if err != nil {
		t.Fatal(err)
	}
	if err := syscall.Kill(pid, syscall.SIGKILL); err != nil {
		t.Fatal(err)
	}
	testenv.Eventually(t, "node 1 starts again", started(1, 2))
	cancel()
	<-done
	for i, want := range map[int]int{1: 1, 2: 1} {
		b, err := os.ReadFile(l.node(i).LogFile)
		if err != nil || strings.Count(string(b), "stopped") != want {
			t.Errorf("node %d was not stopped gracefully: %s %v", i, b, err)
		}
		if _, err := l.PID(i); !errors.Is(err, fs.ErrNotExist) {
			t.Errorf("node %d left its pid: %v", i, err)
		}
	}
	if len(logged) != 1 || !strings.Contains(logged[0], "node1 exited (signal: killed)") {
		t.Errorf("logged %q", logged)
	}
}

func TestCrashLoopingNodeIsNotRestarted(t *testing.T) {
	l := newLayout(t, 1)
	if err := l.write(); err != nil {
		t.Fatal(err)
	}
	var logged []string
	s := &supervisor{l: l, program: "/bin/false", logf: func(f string, a ...any) { logged = append(logged, fmt.Sprintf(f, a...)) }}
	s.run(t.Context())
	if n := len(logged); n != maxFailedStarts || !strings.Contains(logged[n-1], "is not restarted") {
		t.Errorf("logged %q", logged)
	}
}

// runner starts a process that runs a demo. It returns the process, and a channel that is closed
// when the process has exited.
func runner(t *testing.T, l Layout) (*os.Process, <-chan struct{}) {
	t.Helper()
	if err := l.write(); err != nil {
		t.Fatal(err)
	}
	cmd := exec.Command(os.Args[0])
	cmd.Env = append(os.Environ(), "PHXSQL_DEMO_TEST=runner", "PHXSQL_DEMO_DIR="+l.Dir)
	cmd.Stderr = os.Stderr
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		_ = cmd.Wait()
	}()
	t.Cleanup(func() {
		_ = cmd.Process.Kill()
		<-ended
	})
	testenv.Eventually(t, "both nodes start", func() bool {
		_, err1 := l.PID(1)
		_, err2 := l.PID(2)
		return err1 == nil && err2 == nil
	})
	return cmd.Process, ended
}

func alive(pid int) bool { return syscall.Kill(pid, 0) == nil }

func TestDemoCanBeStoppedAndRemoved(t *testing.T) {
	l := newLayout(t, 2)
	runner(t, l)
	if err := Clean(l.Dir); err == nil {
		t.Error("a running demo was removed")
	}
	pid, _ := l.PID(1)
	if was, err := l.Stop(t.Context()); !was || err != nil {
		t.Fatal(was, err)
	}
	if alive(pid) {
		t.Error("a node outlived its demo")
	}
	if was, err := l.Stop(t.Context()); was || err != nil {
		t.Error("stopped twice", err)
	}
	if err := Clean(l.Dir); err != nil {
		t.Error(err)
	}
	if _, err := os.Stat(l.Dir); !errors.Is(err, fs.ErrNotExist) {
		t.Error("the directory still exists")
	}
}

func TestNodesExitWhenSupervisorIsKilled(t *testing.T) {
	l := newLayout(t, 2)
	process, ended := runner(t, l)
	one, _ := l.PID(1)
	two, _ := l.PID(2)
	if err := process.Kill(); err != nil {
		t.Fatal(err)
	}
	<-ended
	testenv.Eventually(t, "the nodes end with their runner", func() bool { return !alive(one) && !alive(two) })
}
