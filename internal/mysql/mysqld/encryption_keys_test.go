package mysqld

import (
	"bytes"
	"context"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/phxsql/phxsql/internal/harness/mysqltest/sqltest"
	"github.com/phxsql/phxsql/internal/harness/testenv"
	"github.com/phxsql/phxsql/internal/lab/powerloss"
	"github.com/phxsql/phxsql/internal/mysql/keyring"
)

// The guard relies on mysqld not using a key whose announcement has disappeared. If it did, the last start would fail.
func TestRefusedRotationChangesNoKey(t *testing.T) {
	testenv.OnlyFull(t)
	t.Parallel()
	cfg := testConfig(t)
	cfg.KeyDir = t.TempDir()
	s := openServer(t, cfg)
	var refusing atomic.Bool
	s.Encryption.ApproveRotation = func(context.Context) error {
		if refusing.Load() {
			return errors.New("no space")
		}
		return nil
	}
	sqltest.Start(t, s)
	ctx := sqltest.Context(t)
	writeSecrets(t, s, "Y")
	const list = "SELECT GROUP_CONCAT(key_id ORDER BY key_id) FROM performance_schema.keyring_keys"
	for _, key := range []string{"innodb", "binlog"} {
		before := sqltest.Scan[string](t, s, list)
		call := "CALL mysql.phxsql_rotate_" + key + "_key()"
		refusing.Store(true)
		if _, err := s.DB().ExecContext(ctx, call); err == nil || !strings.Contains(err.Error(), "key volume") {
			t.Errorf("%s: %v", call, err)
		}
		if after := sqltest.Scan[string](t, s, list); after != before {
			t.Errorf("the keys have changed from %s to %s", before, after)
		}
		refusing.Store(false)
		sqltest.Exec(t, s, call)
	}
	refusing.Store(true)
	if err := s.Encryption.Rotate(ctx); err == nil || !strings.Contains(err.Error(), "no space") {
		t.Errorf("Rotate: %v", err)
	}
	noError(t, s.SyncRedoLog(ctx), s.Kill(), s.Start(ctx))
	checkSecrets(t, s)
}

// After a crash, mysqld has a new UUID, and therefore needs a new key for its binary log.
func TestServerOutlivesFailingKeyVolume(t *testing.T) {
	testenv.OnlyFull(t)
	if err := powerloss.Possible(); err != nil {
		t.Skip(err)
	}
	t.Parallel()
	cfg := testConfig(t)
	cfg.KeyDir = filepath.Join(t.TempDir(), "keys")
	volume, err := powerloss.Mount(powerloss.Options{Dir: cfg.KeyDir, Store: filepath.Join(t.TempDir(), "store")})
	noError(t, err)
	t.Cleanup(func() { noError(t, volume.Close()) })
	var logged []byte
	cfg.ReadBinlog = func(content []byte) { logged = append(logged, content...) }
	s := startServer(t, cfg)
	ctx := t.Context()
	writeSecrets(t, s, "Y")
	for _, fault := range []powerloss.Fault{{Full: true}, {Stuck: true}} {
		volume.Set("", fault)
		noError(t, s.Encryption.Rotate(ctx))
		sqltest.Exec(t, s, "FLUSH NO_WRITE_TO_BINLOG BINARY LOGS")
		logged = nil
		noError(t, s.SyncRedoLog(ctx), s.Kill(), s.Start(ctx))
		checkSecrets(t, s)
		if !bytes.HasPrefix(logged, []byte("\xfebin")) {
			t.Error("the binary log was not decrypted")
		}
		pending, err := os.ReadFile(cfg.path("keyring.pending"))
		if err != nil || bytes.Contains(pending, []byte("data_id")) {
			t.Errorf("the pending keyring is missing or plain: %v", err)
		}
		volume.Repair()
		noError(t, s.Encryption.FlushKeys(ctx))
		if stored, err := keyring.ReadFile(keyring.Path(cfg.KeyDir)); len(stored) != len(s.Encryption.Keys()) {
			t.Errorf("the key directory has %d of %d keys: %v", len(stored), len(s.Encryption.Keys()), err)
		}
	}
}
