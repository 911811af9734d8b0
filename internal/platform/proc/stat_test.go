package proc

import (
	"os"
	"os/exec"
	"strings"
	"syscall"
	"testing"
	"testing/fstest"
	"time"

	"github.com/prometheus/procfs"

	"github.com/phxsql/phxsql/internal/harness/testenv"
)

func TestParseProcStat(t *testing.T) {
	dir := t.TempDir()
	line := "7 (my) sqld (x) S 1 2 3 4 5 6 7 8 9 10 21 34 0 0 20 0 1 0 77 4096 3" + strings.Repeat(" 0", 28)
	if err := os.CopyFS(dir, fstest.MapFS{"7/stat": {Data: []byte(line)}}); err != nil {
		t.Fatal(err)
	}
	proc, err := procfs.NewFS(dir)
	if err != nil {
		t.Fatal(err)
	}
	s, err := readStat(proc.Proc(7))
	if want := (Stat{Parent: 1, Busy: 550 * time.Millisecond, Resident: 3 * int64(os.Getpagesize()), Faults: 7, exiting: true}); err != nil || s != want {
		t.Errorf("%+v, %v; want %+v", s, err, want)
	}
	if s, err := ThreadStat(os.Getpid(), os.Getpid()); err != nil || s.Parent != os.Getppid() {
		t.Errorf("the main thread: %+v, %v", s, err)
	}
	if s, err := StatOf(os.Getpid()); err != nil || s.Parent != os.Getppid() {
		t.Errorf("this process: %+v, %v", s, err)
	}
	if _, err := StatOf(-1); err == nil {
		t.Error("no error for an invalid PID")
	}
}

func TestThreadStates(t *testing.T) {
	sleep := exec.CommandContext(t.Context(), "sleep", "600")
	if err := sleep.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = sleep.Wait() }) // the end of the test kills it
	testenv.Eventually(t, "the process sleeps", func() bool { return StatesOf(sleep.Process.Pid) == Asleep })
	if err := sleep.Process.Signal(syscall.SIGSTOP); err != nil {
		t.Fatal(err)
	}
	testenv.Eventually(t, "the process is suspended", func() bool { return StatesOf(sleep.Process.Pid) == Suspended })
	if own, unknown := StatesOf(os.Getpid()), StatesOf(-1); own != Active || unknown != Active {
		t.Errorf("this process: %v; an invalid PID: %v", own, unknown)
	}
}

func TestProcessIOCountersIncrease(t *testing.T) {
	read, written := IO(os.Getpid())
	if _, err := os.ReadFile("/proc/self/exe"); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(t.TempDir()+"/f", make([]byte, 1000), 0o600); err != nil {
		t.Fatal(err)
	}
	if r, w := IO(os.Getpid()); r <= read || w < written+1000 {
		t.Errorf("read %d, then %d; written %d, then %d", read, r, written, w)
	}
	if r, w := IO(-1); r != 0 || w != 0 {
		t.Errorf("invalid PID: read %d, written %d", r, w)
	}
}
