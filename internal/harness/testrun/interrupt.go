package main

import (
	"context"
	"errors"
	"fmt"
	"os/exec"
	"syscall"
	"time"
)

const (
	// defaultStopLimit is how long a process may take to exit after an interruption.
	defaultStopLimit = 10 * time.Second
	// signalDelay is how long after its child the runner can get a signal that was sent to their process group.
	signalDelay = 2 * time.Second
)

// runProcess is like cmd.Run, for a command that gets SIGTERM when the context ends. If it has not exited stopLimit later,
// it gets SIGKILL. Nothing waits for that, because a process that is blocked in a file system can survive it.
func (r *runner) runProcess(ctx context.Context, cmd *exec.Cmd, name string) error {
	cmd.Cancel = func() error { return cmd.Process.Signal(syscall.SIGTERM) }
	if err := cmd.Start(); err != nil {
		return err
	}
	exited := make(chan error, 1)
	go func() { exited <- cmd.Wait() }()
	select {
	case err := <-exited:
		awaitSharedSignal(ctx, err)
		return err
	case <-ctx.Done():
	}
	select {
	case err := <-exited:
		return err
	case <-time.After(r.stopLimit):
	}
	_ = cmd.Process.Kill() // it fails only if the process has just exited
	fmt.Fprintf(r.out, "test/run: %s (process %d) has not exited %v after SIGTERM; it has got SIGKILL, and may be left behind\n",
		name, cmd.Process.Pid, r.stopLimit)
	return ctx.Err()
}

// awaitSharedSignal waits for the runner's own interruption if a process has ended by one.
func awaitSharedSignal(ctx context.Context, result error) {
	exit, ok := errors.AsType[*exec.ExitError](result)
	if !ok {
		return
	}
	if status, _ := exit.Sys().(syscall.WaitStatus); status.Signal() == syscall.SIGTERM || status.Signal() == syscall.SIGINT {
		select {
		case <-ctx.Done():
		case <-time.After(signalDelay):
		}
	}
}
