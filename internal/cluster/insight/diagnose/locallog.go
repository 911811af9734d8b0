package diagnose

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
)

// LogFile returns an Options.Log that reads the end of a file.
func LogFile(path string) func(context.Context) (string, error) {
	return func(context.Context) (string, error) { return readEnd(path, maxLog) }
}

// Journal returns an Options.Log that reads the end of the service's journal. It returns nil on a
// machine that does not run systemd.
func Journal() func(context.Context) (string, error) {
	if _, err := os.Stat("/run/systemd/system"); err != nil {
		return nil
	}
	return func(ctx context.Context) (string, error) {
		out, err := exec.CommandContext(ctx, "journalctl", "--unit", "phxsql", "--lines", "10000", "--output", "cat", "--quiet", "--no-pager").Output()
		if err != nil {
			return "", fmt.Errorf("read the journal, which may require root: %w", err)
		}
		if len(out) == 0 { // journalctl hides the service's entries from other users, without an error
			return "", errors.New("the journal has no entries of the service; run the command as root, or name a file with --log")
		}
		return lastLines(bytes.NewReader(out), maxLog)
	}
}
