package datadir

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"time"

	"github.com/phxsql/phxsql/internal/platform/hint"
)

const (
	// logLockName is the lock file that wal.Open creates in the log directory.
	logLockName = "LOCK"
	// watchInterval is how often WatchLog looks for the lock file.
	watchInterval = time.Second
)

// WatchLog returns an error if the log of a running node is deleted or moved, and nil when ctx is
// canceled. Writes and syncs of a deleted file still succeed, so the node would otherwise go on
// voting with a log that cannot survive a restart. A stalled disk can block WatchLog indefinitely.
func WatchLog(ctx context.Context, dir string) error {
	tick := time.NewTicker(watchInterval)
	defer tick.Stop()
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-tick.C:
		}
		// Other errors mean that the disk has failed, which the log's own writes detect.
		if _, err := os.Stat(filepath.Join(LogDir(dir), logLockName)); errors.Is(err, fs.ErrNotExist) {
			return hint.Add(fmt.Errorf("the log was deleted or moved while the node was running: %w", err),
				"if the log is lost, replace this node; see docs/operate/membership.md")
		}
	}
}
