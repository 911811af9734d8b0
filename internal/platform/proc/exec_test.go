package proc

import (
	"fmt"
	"os"
	"os/exec"
	"syscall"
	"testing"
)

const execStage = "PHXSQL_TEST_EXEC_STAGE"

// init runs the child process of TestExecKeepsTheParentDeathSignal, if the environment selects it.
func init() {
	switch os.Getenv(execStage) {
	case "before":
		failed := make(chan error)
		go func() { // runs on another thread, because init occupies the main thread
			failed <- Exec(os.Args[0], os.Args, []string{execStage + "=after"})
		}()
		panic(<-failed)
	case "after":
		fmt.Print(syscall.Signal(parentDeathSignal))
		os.Exit(0)
	}
}

func TestExecKeepsTheParentDeathSignal(t *testing.T) {
	cmd := exec.Command(os.Args[0])
	cmd.Env = []string{execStage + "=before"}
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGTERM}
	if out, err := cmd.Output(); err != nil || string(out) != syscall.SIGTERM.String() {
		t.Errorf("the parent-death signal after Exec is %q: %v", out, err)
	}
}
