package backup

import (
	"context"
	"errors"
	"fmt"
	"os"

	"github.com/phxsql/phxsql/internal/platform/hint"
	"github.com/phxsql/phxsql/internal/platform/staging"
)

// stage reserves space for a copy. The context is canceled if the disk becomes nearly full. The function end
// removes the copy.
func (b *Backup) stage(ctx context.Context, c staging.Copy) (guarded context.Context, end func(), err error) {
	b.staging.Lock()
	var release func()
	if err = errors.Join(os.RemoveAll(c.Dir), b.makeStagingDir()); err == nil {
		release, err = b.o.Space.Reserve(c)
	}
	b.recordResult("space", err)
	if err != nil {
		b.staging.Unlock()
		return nil, nil, err
	}
	guarded, cancel := b.o.Space.Guard(ctx, c.Dir)
	return guarded, func() {
		cancel()
		_ = os.RemoveAll(c.Dir) // the next copy tries again
		release()
		b.staging.Unlock()
	}, nil
}

// checkSpace returns an error unless there is space for the next full backup or test restore.
func (b *Backup) checkSpace() error {
	if !b.staging.TryLock() {
		return nil // the next copy takes the place of the current one
	}
	defer b.staging.Unlock()
	size, err := b.o.Size()
	if err = errors.Join(err, b.makeStagingDir()); err != nil {
		return err
	}
	return b.o.Space.Fits(staging.Copy{Purpose: "a copy of the data", Dir: b.cloneDir(), Bytes: size})
}

func (b *Backup) makeStagingDir() error {
	if dir := b.o.StagingDir; dir != "" {
		if err := os.Mkdir(dir, 0o750); err != nil && !errors.Is(err, os.ErrExist) {
			return hint.Add(fmt.Errorf("use backup.staging_dir: %w", err), "create or mount it, writable by the user that runs the node")
		}
	}
	return nil
}
