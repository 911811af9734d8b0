package keyring

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"testing"

	"github.com/phxsql/phxsql/internal/harness/testenv"
	"github.com/phxsql/phxsql/internal/lab/powerloss"
)

// guarded returns the working copy of a started server.
func guarded(t *testing.T, r *Ring, approve func(context.Context) error) string {
	t.Helper()
	must(t, r.Prepare(nil))
	path, err := r.Guard(GuardOptions{Approve: approve, Refused: func(error) {}, Kill: func(cause error) { t.Errorf("mysqld was killed: %v", cause) }})
	must(t, err)
	return path
}

// rewrite changes a keyring as mysqld does, and reports whether mysqld would use the new content.
func rewrite(t *testing.T, path string, text []byte) bool {
	t.Helper()
	must(t, os.WriteFile(path+announcedSuffix, text, 0o600), os.WriteFile(path, text, 0o600))
	return os.Remove(path+announcedSuffix) == nil
}

func TestGuardSavesOrRefusesBeforeWriterContinues(t *testing.T) {
	r, keyDir := prepared(t)
	defer r.Close()
	refusal := make(chan error, 1)
	path := guarded(t, r, func(context.Context) error { return <-refusal })
	for _, c := range []struct {
		text    []byte
		refusal error
		want    int
	}{
		{fileOf("ABC"), nil, 3},
		{fileOf("ABCD"), errors.New("no"), 3},
		{fileOf("ABCE"), nil, 4},
	} {
		refusal <- c.refusal
		used := rewrite(t, path, c.text)
		if keys, err := ReadFile(Path(keyDir)); len(keys) != c.want || used != (c.refusal == nil) {
			t.Fatalf("the keyring has %d keys, want %d, and the change is used: %v: %v", len(keys), c.want, used, err)
		}
	}
	for name, text := range map[string][]byte{"is empty, as on a full volume": nil, "lacks a key": fileOf("A")} {
		if rewrite(t, path, text) || len(r.Keys()) != 4 {
			t.Errorf("a keyring that %s was accepted", name)
		}
	}
}

func TestDeletedWorkingCopyIsRestored(t *testing.T) {
	r, _ := prepared(t)
	defer r.Close()
	path := guarded(t, r, nil)
	must(t, os.RemoveAll(filepath.Dir(path)))
	testenv.Eventually(t, "a new working copy", func() bool {
		keys, _ := ReadFile(path)
		return len(keys) == 2
	})
	if !rewrite(t, path, fileOf("ABC")) || len(r.Keys()) != 3 {
		t.Error("the new working copy is not guarded")
	}
}

// mysqld can write a key between the death of the node's process and its own.
func TestKeyWrittenWithoutGuardIsRecovered(t *testing.T) {
	old, keyDir := prepared(t)
	path := guarded(t, old, nil)
	old.stopGuard()
	rewrite(t, path, fileOf("ABC"))
	killed(old)
	r, err := Open(keyDir, serverDir(old))
	must(t, err)
	must(t, r.Prepare(nil), r.Close())
	if keys, err := ReadFile(Path(keyDir)); len(keys) != 3 {
		t.Errorf("the keyring has %d keys: %v", len(keys), err)
	}
	if _, err := os.Stat(path); err == nil {
		t.Error("the working copy remains")
	}
}

func mount(t *testing.T) (string, *powerloss.Disk) {
	t.Helper()
	dir := filepath.Join(t.TempDir(), "volume")
	disk, err := powerloss.Mount(powerloss.Options{Dir: dir, Store: dir + ".store"})
	must(t, err)
	t.Cleanup(func() { must(t, disk.Close()) })
	return dir, disk
}

// Whatever happens to the two volumes, every key that mysqld may use survives, and a change fails only with the data's volume.
func TestNoUsedKeyIsLost(t *testing.T) {
	testenv.NotShort(t)
	if err := powerloss.Possible(); err != nil {
		t.Skip(err)
	}
	random := rand.New(rand.NewPCG(testenv.Seed(t, 1), 126))
	keyDir, keyDisk := mount(t)
	dataDir, dataDisk := mount(t)
	used := masterKeys("A")
	for range 40 {
		keyDisk.Set("", powerloss.Fault{ReadOnly: len(used) > 1})
		r, err := Open(keyDir, dataDir)
		must(t, err)
		must(t, used[1:].fingerprints().check("the keyring after a power failure", r.Keys()), r.Prepare(used[:1]))
		path := guarded(t, r, nil)
		used = r.Keys()
		for dataFails := false; !dataFails && random.IntN(6) > 0; {
			keyDisk.Set("", []powerloss.Fault{{}, {}, {Full: true}, {ReadOnly: true}, {Fail: true}}[random.IntN(5)])
			dataFails = random.IntN(6) == 0
			dataDisk.Set("", powerloss.Fault{Fail: dataFails})
			next := append(used[:len(used):len(used)], Key{Name: fmt.Sprint("INNODBKey-uuid-", len(used)+1), Hex: fmt.Sprintf("%064X", random.Uint64())})
			text, _ := next.encode()
			if rewrite(t, path, text) {
				used = next
			} else if !dataFails {
				t.Fatalf("a change was refused: %v", r.Refusal())
			}
			if random.IntN(2) == 0 {
				_ = r.Flush(t.Context()) // it fails with either volume
			}
		}
		r.stopGuard()
		r.working.remove() // a power failure empties the memory
		unlockDir(r.lock)
		must(t, keyDisk.Cut(random), dataDisk.Cut(random))
	}
}
