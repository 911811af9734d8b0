//go:build linux

package clientaddr

import (
	"context"
	"errors"
	"fmt"
	"os/exec"
	"time"

	"github.com/phxsql/phxsql/internal/platform/retry"
)

const probeTimeout = 20 * time.Second

// Probe returns the reason why this process could not pass client addresses to a server, or nil. It starts
// an idle child process in the same way as a server.
func Probe(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	a, err := New()
	if err != nil {
		return err
	}
	cmd := exec.CommandContext(ctx, "/bin/sh", "-c", "read line")
	input, err := cmd.StdinPipe()
	if err != nil {
		return fmt.Errorf("start a child process: %w", err)
	}
	started := a.Wrap(cmd)
	err = cmd.Start()
	started()
	if err != nil {
		return fmt.Errorf("start a child process: %w", err)
	}
	defer cmd.Wait()
	defer input.Close()
	for errors.Is(a.Err(), errNotRunning) {
		if err := retry.Sleep(ctx, time.Millisecond); err != nil {
			return fmt.Errorf("wait for a child process: %w", err)
		}
	}
	return a.Err()
}
