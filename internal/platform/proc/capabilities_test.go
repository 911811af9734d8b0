package proc

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"runtime"
	"slices"
	"syscall"
	"testing"

	"golang.org/x/sys/unix"
)

const capabilityStage = "PHXSQL_TEST_CAPABILITY_STAGE"

// init runs the child processes of TestCapabilitiesAreNotPassedToChildProcesses, if the
// environment selects one.
func init() {
	switch stage := os.Getenv(capabilityStage); stage {
	case "parent":
		if err := WithholdCapabilities(); errors.Is(err, syscall.ENOTSUP) { // the test was built with cgo
			panic(startChildAndExec())
		}
		failed := make(chan error)
		go func() { failed <- startChildAndExec() }() // runs on another thread, because init occupies the main thread
		panic(<-failed)
	case "child", "restarted":
		fmt.Println(stage, granted)
		os.Exit(0)
	}
}

func startChildAndExec() error {
	runtime.LockOSThread()
	child := exec.Command(os.Args[0])
	child.Env, child.Stdout = []string{capabilityStage + "=child"}, os.Stdout
	if err := child.Run(); err != nil {
		return err
	}
	return Exec(os.Args[0], os.Args, []string{capabilityStage + "=restarted"})
}

// Child processes must not inherit the ambient capabilities. The process itself must keep them,
// even when it restarts through exec.
func TestCapabilitiesAreNotPassedToChildProcesses(t *testing.T) {
	if _, sets, err := currentCapabilities(); err != nil || sets[0].Permitted&(1<<unix.CAP_NET_RAW) == 0 {
		t.Skip("granting a capability needs root")
	}
	cmd := exec.Command(os.Args[0])
	cmd.Env = []string{capabilityStage + "=parent"}
	cmd.SysProcAttr = &syscall.SysProcAttr{AmbientCaps: []uintptr{unix.CAP_NET_RAW}}
	ambient := append(slices.Clone(granted), unix.CAP_NET_RAW)
	slices.Sort(ambient)
	want := fmt.Sprintf("child []\nrestarted %v\n", slices.Compact(ambient))
	if out, err := cmd.CombinedOutput(); err != nil || string(out) != want {
		t.Errorf("got %q, want %q: %v", out, want, err)
	}
}
