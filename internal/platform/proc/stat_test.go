package proc

import (
	"os"
	"testing"
	"time"
)

func TestParseProcStat(t *testing.T) {
	s, err := parseStat([]byte("7 (my) sqld (x) S 1 2 3 4 5 6 7 8 9 10 21 34 0 0 20 0 1 0 77 4096 3"))
	if want := (Stat{Parent: 1, Busy: 550 * time.Millisecond, Resident: 3 * int64(os.Getpagesize()), Faults: 7, exiting: true}); err != nil || s != want {
		t.Errorf("%+v, %v; want %+v", s, err, want)
	}
	for _, wrong := range []string{"", "7 (x", "7 (x) S 1 2", "7 (x) S 1 2 3 4 5 6 7 8 9 10 x 34 0 0 20 0 1 0 77 4096 3"} {
		if s, err := parseStat([]byte(wrong)); err == nil {
			t.Errorf("%q was understood: %+v", wrong, s)
		}
	}
	if s, err := StatOf(os.Getpid()); err != nil || s.Parent != os.Getppid() {
		t.Errorf("this process: %+v, %v", s, err)
	}
	if _, err := StatOf(-1); err == nil {
		t.Error("no error for an invalid PID")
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
