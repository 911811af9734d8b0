package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/phxsql/phxsql/internal/admin/config"
	"github.com/phxsql/phxsql/internal/recovery/archive"
)

func TestBootstrapChecksPreconditionsOfNewCluster(t *testing.T) {
	cfg := config.Default()
	cfg.Bootstrap.PasswordFile, cfg.Backup.Target = filepath.Join(t.TempDir(), "password"), t.TempDir()
	check := func(want string) {
		t.Helper()
		if err := (origin{cfg: cfg}).Check(t.Context()); (err == nil) != (want == "") || (err != nil && !strings.Contains(err.Error(), want)) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
	check("create_until is not set")
	cfg.Bootstrap.CreateUntil = "9001-01-01T00:00:00Z"
	check("read password")
	os.WriteFile(cfg.Bootstrap.PasswordFile, []byte("short\n"), 0o600)
	check("at least 8")
	os.WriteFile(cfg.Bootstrap.PasswordFile, []byte("long enough\n"), 0o600)
	check("")
	cfg.Bootstrap.CreateUntil = "2001-01-01T00:00:00Z"
	check("create_until has passed")
	cfg.Bootstrap.CreateUntil = "9001-01-01T00:00:00Z"
	check("")

	store, err := archive.Open(cfg.Backup.Target, archive.Options{})
	if err == nil {
		err = archive.Register(t.Context(), store, "EARLIER")
	}
	if err != nil {
		t.Fatal(err)
	}
	check("holds backups of cluster EARLIER")
	// While backup.target holds backups, Check must refuse to create a cluster even from
	// bootstrap.restore_from. The backups in backup.target may be newer than the one to restore.
	cfg.Bootstrap.RestoreFrom = t.TempDir()
	check("holds backups of cluster EARLIER")
	// A bootstrap.restore_from that was left in the file must not bring back old data either.
	cfg.Backup.Target, cfg.Bootstrap.CreateUntil = "", "2001-01-01T00:00:00Z"
	check("create_until has passed")
	cfg.Bootstrap.CreateSecret = true
	check("create_until has passed")
	cfg.Bootstrap.CreateUntil = ""
	check("")
	cfg.Bootstrap.Create = false
	check("bootstrap.create is false")
	cfg.Bootstrap.CreateUntil = "9001-01-01T00:00:00Z"
	check("bootstrap.create is false")
}
