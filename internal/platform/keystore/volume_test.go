package keystore

import (
	"errors"
	"os"
	"path/filepath"
	"testing"

	"github.com/phxsql/phxsql/internal/platform/datadir"
)

func TestCopyKeepsOriginalsMasterKey(t *testing.T) {
	for name, earlierRelease := range map[string]bool{"current": false, "upgraded": true} {
		t.Run(name, func(t *testing.T) {
			s, keyDir := newStore(t)
			if earlierRelease {
				record := s.state.Load().Encryption
				record.Owner = ""
				noError(t, datadir.WriteEncryption(s.dataDir, record))
				noError(t, must(Open(s.dataDir, keyDir)).AdoptOwnerless())
			}
			copied := must(Open(copyOf(t, s.dataDir), keyDir))
			noError(t, errors.Join(copied.AdoptOwnerless(), rotate(copied), rotate(copied)))
			original, err := Open(s.dataDir, keyDir)
			noError(t, err)
			noError(t, errors.Join(rotate(original), copied.Verify()))
			if keys := must(filepath.Glob(filepath.Join(keyDir, FilePattern))); len(keys) != 2 {
				t.Errorf("two directories have the master keys %v", keys)
			}
		})
	}
}

func TestVolumeCheckReportsFailedWrite(t *testing.T) {
	s, keyDir := newStore(t)
	keyring, probe := filepath.Join(keyDir, "mysql", "keyring"), filepath.Join(keyDir, ProbeName)
	noError(t, s.CheckVolume(t.Context(), keyring))
	noError(t, errors.Join(os.Remove(probe), os.Mkdir(probe, 0o700)))
	if err := s.CheckVolume(t.Context(), keyring); err == nil {
		t.Error("the check has passed without a write")
	}
}
