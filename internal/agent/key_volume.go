package agent

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/phxsql/phxsql/internal/mysql/keyring"
	"github.com/phxsql/phxsql/internal/mysql/sqladmin"
	"github.com/phxsql/phxsql/internal/platform/datadir"
	"github.com/phxsql/phxsql/internal/platform/telemetry"
)

// fileKeysTimeout limits how long a rotation waits for a key volume that has begun to hang after its check.
const fileKeysTimeout = 30 * time.Second

// keyVolume implements encryption.KeyVolume for the keys of the node and of its mysqld.
type keyVolume struct{ *Agent }

func (v keyVolume) Verify() error {
	return errors.Join(v.keyStore.Verify(), v.db.Encryption.VerifyKeys())
}

func (v keyVolume) Probe(ctx context.Context) error {
	if err := v.keyStore.CheckVolume(ctx, keyring.Path(v.cfg.Encryption.KeyDir)); err != nil {
		return err
	}
	return errors.Join(v.db.Encryption.FlushKeys(ctx), v.keyStore.FinishRotation(), v.db.Encryption.CheckWorkingCopy())
}

// Rotate replaces the node's key last, so that its time stands for a complete rotation.
func (s encryptedStorage) Rotate(ctx context.Context) error {
	if !s.witness() {
		if err := s.rotateServerKeys(ctx); err != nil {
			return err
		}
		if err := s.db.Encryption.FlushKeys(ctx); err != nil {
			return fmt.Errorf("store MySQL's new keys in the key directory: %w", err)
		}
	}
	return datadir.NewBounded().Run(ctx, fileKeysTimeout, s.rotateFileKeys)
}

func (s encryptedStorage) rotateServerKeys(ctx context.Context) error {
	if s.db.fenced.Load() {
		return errors.New("the master is in read-only mode")
	}
	release, ok := roleGuard(s).Keep()
	if !ok {
		return sqladmin.ErrBusy
	}
	defer release()
	return s.db.Encryption.Rotate(ctx)
}

func (s encryptedStorage) rotateFileKeys() error {
	inherited := s.keyStore.InheritedKey()
	err := s.keyStore.Rotate(s.wal)
	if err == nil && inherited != "" {
		s.log.Warn("previous master key not deleted, because the data directory was copied or moved", telemetry.KeyFile, inherited,
			telemetry.KeyHint, "delete the file unless the original directory still needs it")
	}
	return err
}
