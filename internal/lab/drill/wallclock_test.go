package drill

import (
	"bufio"
	"fmt"
	"os"
	"os/exec"
	"runtime"
	"testing"
	"time"

	"github.com/phxsql/phxsql/internal/harness/testenv"
)

// This test fails if a Go release changes the code of time.Now that shiftWallClock modifies.
func TestWallClockOfAnotherProcessShifts(t *testing.T) {
	const child = "PHXSQL_TEST_TELL_TIME"
	if os.Getenv(child) != "" {
		for lines := bufio.NewScanner(os.Stdin); lines.Scan(); {
			fmt.Println(time.Now().Unix())
		}
		return
	}
	testenv.NotShort(t)
	if runtime.GOARCH != "amd64" {
		t.Skip("shifting a wall clock needs x86-64")
	}
	cmd := exec.CommandContext(t.Context(), os.Args[0], "-test.run=^"+t.Name()+"$")
	cmd.Env = append(os.Environ(), child+"=1")
	ask, _ := cmd.StdinPipe()
	answers, _ := cmd.StdoutPipe()
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = cmd.Wait() })
	for _, by := range []time.Duration{400 * 24 * time.Hour, -time.Hour, 0} {
		if err := shiftWallClock(cmd.Process.Pid, by); err != nil {
			t.Fatal(err)
		}
		earliest := time.Now().Add(by).Unix()
		fmt.Fprintln(ask)
		var told int64
		if _, err := fmt.Fscanln(answers, &told); err != nil || told < earliest || told > time.Now().Add(by).Unix() {
			t.Errorf("shifted by %v: the time is %d, want about %d: %v", by, told, earliest, err)
		}
	}
}
