package backup

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/platform/datadir"
	"github.com/phxsql/phxsql/internal/platform/hint"
	"github.com/phxsql/phxsql/internal/platform/telemetry"
	"github.com/phxsql/phxsql/internal/recovery/archive"
)

// usedTargetName is the name of a file in the data directory that records which backup target is
// known to hold backups. Without this record, an unmounted target would be mistaken for a new one,
// because both appear as an empty directory. Every member has the file, so that an unmounted target
// is also detected after a restart or a change of the backup sender.
const usedTargetName = "backup-target"

func (b *Backup) usedTargetFile() string { return filepath.Join(b.dataDir(), usedTargetName) }

func (b *Backup) dataDir() string { return filepath.Dir(filepath.Dir(b.o.Server.Socket())) }

func (b *Backup) loadUsedTarget() {
	if target, err := os.ReadFile(b.usedTargetFile()); err == nil {
		b.usedTarget.Store(string(target))
	}
}

// setUsedTarget records the target that holds backups; empty means none.
func (b *Backup) setUsedTarget(target string) {
	if b.usedTarget.Swap(target) == target {
		return
	}
	if err := datadir.WriteFile(b.usedTargetFile(), []byte(target)); err != nil {
		b.o.Logger.Warn("backup target not recorded", telemetry.KeyError, err)
	}
}

// trackTarget keeps this member's record of the backup target in use (see usedTargetName) up to
// date. Its arguments are the previous and the current value of backup.target. It records the
// current target if another member has written backups there, and clears the record when
// backup.target stops naming the recorded target. A previous value of "" is not treated as a
// change, because the setting is temporarily empty while a node replays its log.
func (b *Backup) trackTarget(previous, target string) {
	switch {
	case target != "" && b.o.UsedByOthers(target):
		b.setUsedTarget(target)
	case previous != target && previous != "" && b.usedTarget.Load() == previous:
		b.setUsedTarget("")
	}
}

// storeOptions returns the store options for interactive requests, where a user is waiting.
func (b *Backup) storeOptions(target string) archive.Options {
	return archive.Options{
		CredentialsFile: b.o.CredentialsFile, RetryFor: archive.RetryInteractive, Now: b.o.Now,
		InUse: func() bool { return b.usedTarget.Load() == target },
	}
}

// probeTimeout bounds the delay that CheckTarget adds to a change of the settings.
const probeTimeout = 3 * time.Second

// CheckTarget returns an error for a bucket that forbids overwriting objects. It accepts a target
// that cannot be reached now, because the backup sender checks the target again later.
func (b *Backup) CheckTarget(ctx context.Context, target string) error {
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	store, err := archive.Open(target, archive.Options{CredentialsFile: b.o.CredentialsFile})
	if err == nil {
		err = archive.CheckOverwrite(ctx, store, b.o.Cluster())
	}
	if errors.Is(err, archive.ErrImmutable) {
		return api.Refused("backup_target", err.Error(), hint.Of(err))
	}
	return nil
}

// claimTarget checks that the target allows overwriting objects, selects the timeline to write to,
// and declares the session's public key.
func (s *session) claimTarget(ctx context.Context) error {
	if err := archive.CheckOverwrite(ctx, s.store, fmt.Sprintf("%s-%d", s.timeline.Cluster, s.b.o.Self)); err != nil {
		return err
	}
	if s.archive == nil {
		if err := s.enterTimeline(ctx); err != nil {
			return err
		}
	}
	s.b.setUsedTarget(s.config.Target)
	return s.archive.UseKey(ctx, s.to)
}
