package proc

import (
	"fmt"
	"os"
	"os/exec"

	"golang.org/x/sys/unix"
)

// StartTethered starts cmd so that the kernel kills it when this process dies or calls release. Unlike the
// parent-death signal, this also works for a program with file capabilities.
//
// The child inherits the read end of a pipe, with SIGKILL as its signal for I/O; see F_SETSIG in fcntl(2).
// The only event on that pipe is the closing of the write end.
func StartTethered(cmd *exec.Cmd) (release func(), err error) {
	theirs, ours, err := os.Pipe()
	if err != nil {
		return nil, err
	}
	defer theirs.Close()
	cmd.ExtraFiles = append(cmd.ExtraFiles, theirs)
	if err := cmd.Start(); err != nil {
		_ = ours.Close()
		return nil, err
	}
	fd := theirs.Fd()
	for _, set := range [][2]int{{unix.F_SETOWN, cmd.Process.Pid}, {unix.F_SETSIG, int(unix.SIGKILL)}, {unix.F_SETFL, unix.O_ASYNC}} {
		if _, err := unix.FcntlInt(fd, set[0], set[1]); err != nil {
			_ = cmd.Process.Kill()
			_ = cmd.Wait()
			_ = ours.Close()
			return nil, fmt.Errorf("tie the process to its parent: %w", err)
		}
	}
	return func() { _ = ours.Close() }, nil
}
