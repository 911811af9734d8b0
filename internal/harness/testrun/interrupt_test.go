package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/phxsql/phxsql/internal/harness/testenv"
)

// blockedTest writes its process ID to a file, and then reacts to SIGTERM with the given statement.
const blockedTest = `package blocked

import (
	"fmt"
	"os"
	"os/signal"
	"syscall"
	"testing"
)

func TestBlocked(t *testing.T) {
	signals := make(chan os.Signal, 1)
	signal.Notify(signals, syscall.SIGTERM)
	os.WriteFile(%q, []byte(fmt.Sprintln(os.Getpid())), 0o644)
	for range signals {
		%s
	}
}
`

// interrupt calls run, and interrupts it once a process has written its ID to the file. It returns that ID and the output.
// With childFirst, that process has already ended by SIGTERM, as it can if the whole process group gets the signal.
func interrupt(t *testing.T, file string, childFirst bool, run func(context.Context, *os.File) error) (pid int, output string) {
	t.Helper()
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	out, err := os.Create(file + ".out")
	if err != nil {
		t.Fatal(err)
	}
	defer out.Close()
	done := make(chan error, 1)
	go func() { done <- run(ctx, out) }()
	testenv.EventuallyNil(t, "the process runs", func() error {
		text, err := os.ReadFile(file)
		if err == nil {
			_, err = fmt.Sscanf(string(text), "%d\n", &pid)
		}
		return err
	})
	gone := func() bool { return errors.Is(syscall.Kill(pid, 0), syscall.ESRCH) }
	if childFirst {
		_ = syscall.Kill(pid, syscall.SIGTERM)
		testenv.Eventually(t, "the process is gone", gone)
	}
	cancel()
	select {
	case <-done:
	case <-time.After(outputDelay / 2):
		_ = syscall.Kill(pid, syscall.SIGKILL)
		<-done
		t.Error("the runner has kept waiting")
	}
	testenv.Eventually(t, "the process is gone", gone)
	text, err := os.ReadFile(out.Name())
	if err != nil {
		t.Fatal(err)
	}
	return pid, string(text)
}

func (m *module) interruptTest(onSignal string, childFirst bool) (pid int, output string) {
	m.t.Helper()
	file := filepath.Join(m.outside, "pid")
	m.write("internal/blocked/blocked_test.go", fmt.Sprintf(blockedTest, file, onSignal))
	return interrupt(m.t, file, childFirst, func(ctx context.Context, out *os.File) error {
		_, err := runSuites(ctx, m.options, out, []string{"unit"}, nil)
		return err
	})
}

func TestInterruptedTestIsNotReportedAsFailed(t *testing.T) {
	testenv.NotShort(t)
	for onSignal, childFirst := range map[string]bool{
		`t.Fatal("its server is gone")`:                              false,
		"signal.Reset(); syscall.Kill(os.Getpid(), syscall.SIGTERM)": true,
	} {
		m := newModule(t)
		m.options.stopLimit = outputDelay
		if _, output := m.interruptTest(onSignal, childFirst); output != "" {
			t.Errorf("%s:\n%s", onSignal, output)
		}
	}
}

func TestWaitForInterruptedTestIsBounded(t *testing.T) {
	testenv.NotShort(t)
	pid, output := newModule(t).interruptTest("", false)
	if want := fmt.Sprintf("example.test/m/internal/blocked (process %d) has not exited", pid); !strings.Contains(output, want) {
		t.Errorf("the output lacks %q:\n%s", want, output)
	}
}

func TestWaitForInterruptedStepIsBounded(t *testing.T) {
	testenv.NotShort(t)
	m := newModule(t)
	file := filepath.Join(m.outside, "pid")
	pid, output := interrupt(t, file, false, func(ctx context.Context, out *os.File) error {
		_, err := runStep(ctx, m.options, out, []string{"pages"}, []string{"sh", "-c", "trap '' TERM; echo $$ >" + file + "; exec tail -f /dev/null"})
		return err
	})
	if want := fmt.Sprintf("sh (process %d) has not exited", pid); !strings.Contains(output, want) {
		t.Errorf("the output lacks %q:\n%s", want, output)
	}
}
