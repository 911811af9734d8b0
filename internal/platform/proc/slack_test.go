package proc

import (
	"fmt"
	"os"
	"os/exec"
	"runtime"
	"strings"
	"testing"

	"golang.org/x/sys/unix"
)

// TestMain also serves as the child process of TestTimerSlackIsRaisedForAgentButNotChildren.
func TestMain(m *testing.M) {
	if os.Getenv("RELAX") == "" {
		os.Exit(m.Run())
	}
	if err := RaiseTimerSlack(os.Args[0]); err != nil {
		fmt.Println(err)
		os.Exit(1)
	}
	runtime.LockOSThread()
	all := slackOf()
	ResetTimerSlack()
	out, err := exec.Command("cat", "/proc/self/timerslack_ns").Output()
	fmt.Println(os.Getpid(), all, strings.TrimSpace(string(out)), os.Args[1:], err)
}

func slackOf() int {
	n, err := unix.PrctlRetInt(unix.PR_GET_TIMERSLACK, 0, 0, 0, 0)
	if err != nil {
		return -1
	}
	return n
}

// A process keeps its PID and arguments when it calls RaiseTimerSlack. Child processes that are
// started after ResetTimerSlack have the default timer slack.
func TestTimerSlackIsRaisedForAgentButNotChildren(t *testing.T) {
	cmd := exec.Command(os.Args[0], "a b", "c")
	cmd.Env = append(os.Environ(), "RELAX=1")
	var out strings.Builder
	cmd.Stdout = &out
	if err := cmd.Run(); err != nil {
		t.Fatalf("%v: %s", err, out.String())
	}
	if want := fmt.Sprintln(cmd.Process.Pid, int(agentSlack), int(kernelSlack), "[a b c] <nil>"); out.String() != want {
		t.Errorf("got %q, want %q", out.String(), want)
	}
}
