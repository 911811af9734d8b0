package keyring

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/phxsql/phxsql/internal/lab/powerloss"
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
