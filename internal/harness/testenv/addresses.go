package testenv

import (
	"errors"
	"fmt"
	"os/exec"
	"sync"
	"testing"

	"golang.org/x/sys/unix"
)

// NeedsClientAddresses skips the test if a node cannot pass client addresses to mysqld on this machine.
// By default, containers deny the access to a child process's descriptors that this requires.
func NeedsClientAddresses(t testing.TB) {
	t.Helper()
	err := childAccess()
	if errors.Is(err, unix.EPERM) || errors.Is(err, unix.ENOSYS) {
		t.Skipf("client addresses need the system call pidfd_getfd (in a container: the capability SYS_PTRACE): %v", err)
	}
	if err != nil {
		t.Fatal(err)
	}
}

// childAccess copies a descriptor of a child process. It does not use the code under test, whose faults
// must not cause a skip.
var childAccess = sync.OnceValue(func() error {
	child := exec.Command("sleep", "600")
	if err := child.Start(); err != nil {
		return fmt.Errorf("start a child process: %v", err) //nolint:errorlint // not a reason to skip
	}
	defer child.Wait()         //nolint:errcheck // the child is killed
	defer child.Process.Kill() //nolint:errcheck // the child may have exited
	pidfd, err := unix.PidfdOpen(child.Process.Pid, 0)
	if err != nil {
		return err
	}
	defer unix.Close(pidfd) //nolint:errcheck // no longer in use
	fd, err := unix.PidfdGetfd(pidfd, 0, 0)
	if err != nil {
		return err
	}
	return unix.Close(fd)
})
