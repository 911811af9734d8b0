package keyring

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/phxsql/phxsql/internal/lab/powerloss"
	"github.com/phxsql/phxsql/internal/platform/datadir"
)

// killed leaves the working copy behind, as the death of the node's process does.
func killed(r *Ring) {
	r.stopGuard()
	r.working.unlock()
	unlockDir(r.lock)
}

func TestKeysAreNotWrittenToReplacedDirectory(t *testing.T) {
	r, _ := prepared(t)
	defer r.Close()
	dir, foreign := filepath.Dir(guarded(t, r, nil)), t.TempDir()
	r.stopGuard()
	must(t, os.RemoveAll(dir), os.Symlink(foreign, dir))
	defer os.Remove(dir)
	_, err := r.working.replace(fileOf("AB"))
	if files, _ := os.ReadDir(foreign); err == nil || len(files) > 0 {
		t.Errorf("the other directory has the files %v: %v", files, err)
	}
}

func TestOnlyAbandonedWorkingCopiesAreRemoved(t *testing.T) {
	parent := t.TempDir()
	start := func() (*Ring, string) {
		r, _ := prepared(t)
		r.working.parents = []string{parent}
		return r, guarded(t, r, nil)
	}
	running, ofRunning := start()
	defer running.Close()
	stopped, ofStopped := start()
	deleted, ofDeleted := start()
	killed(stopped)
	killed(deleted)
	must(t, os.RemoveAll(serverDir(deleted)), os.Remove(running.working.location))
	next, _ := start()
	defer next.Close()
	for path, want := range map[string]bool{ofRunning: true, ofStopped: true, ofDeleted: false} {
		if _, err := os.Stat(path); (err == nil) != want {
			t.Errorf("%s should exist: %v: %v", path, want, err)
		}
	}
}

func TestFullVolumeOfWorkingCopyIsReported(t *testing.T) {
	if err := powerloss.Possible(); err != nil {
		t.Skip(err)
	}
	memory, disk := mount(t)
	r, _ := prepared(t)
	defer r.Close()
	r.working.parents[0] = memory
	guarded(t, r, nil)
	must(t, r.CheckWorkingCopy())
	disk.Set("", powerloss.Fault{Full: true})
	if r.CheckWorkingCopy() == nil {
		t.Error("the full volume is not reported")
	}
	guarded(t, r, nil)
	must(t, r.CheckWorkingCopy())
}

// Release 1.3 reads only the key directory, and requires every key that the record names.
func TestEarlierReleaseRefusesUntilPendingKeysAreFlushed(t *testing.T) {
	r, keyDir := prepared(t)
	accepted := func() bool {
		recorded, _, failed := datadir.Load[fingerprints](r.store.record)
		keys, err := ReadFile(Path(keyDir))
		must(t, failed, err)
		for name, value := range recorded {
			if k, _ := keys.find(name); k.fingerprint() != value {
				return false
			}
		}
		return true
	}
	blocker := Path(keyDir) + ".tmp"
	must(t, os.MkdirAll(filepath.Join(blocker, "file"), 0o700))
	must(t, r.store.save(append(masterKeys("AB"), Key{Name: "MySQLReplicationKey_uuid_1", Hex: strings.Repeat("C", 64)})), r.Close())
	if accepted() {
		t.Error("the key directory is accepted without the key of the binary log")
	}
	r, err := Open(keyDir, serverDir(r))
	must(t, err, os.RemoveAll(blocker))
	defer r.Close()
	must(t, r.Flush(t.Context()))
	if !accepted() {
		t.Error("the key directory is refused after the flush")
	}
}
