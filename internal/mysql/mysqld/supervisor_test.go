package mysqld

import (
	"fmt"
	"log/slog"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

// The agent reads the crash reason and the restart delay as soon as it learns of an exit, so both
// must be up to date by then. If the agent read the previous crash's shorter delay, it would call
// Start too early, and report the resulting CrashLoopError as another crash.
func TestCrashIsRecordedWhenExitIsReported(t *testing.T) {
	t.Parallel()
	s := &supervisor{log: slog.New(slog.DiscardHandler), errorLog: filepath.Join(t.TempDir(), errorLogName)}
	for n := 1; n <= 50; n++ {
		p, err := s.spawn(t.Context(), exec.CommandContext(t.Context(), "sh", "-c", fmt.Sprint("exit ", n)))
		if err != nil {
			t.Fatal(err)
		}
		s.watch(p, 0)
		<-s.Exited()
		if n%2 == 0 {
			s.LastExit()
		} else if err := s.Kill(); err != nil { // as after a start that has failed
			t.Fatal(err)
		}
		if c := s.Crashes(); c.Count != n || !strings.HasPrefix(c.Reason, fmt.Sprintf("exit status %d:", n)) {
			t.Fatalf("after crash %d: %+v", n, c)
		}
	}
}
