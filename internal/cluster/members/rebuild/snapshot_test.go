package rebuild

import (
	"os"
	"path/filepath"
	"reflect"
	"testing"

	"github.com/phxsql/phxsql/internal/mysql/gtid"
	"github.com/phxsql/phxsql/internal/replication/journal"
	"github.com/phxsql/phxsql/paxos"
	"github.com/phxsql/phxsql/vfs"
	"github.com/phxsql/phxsql/wal"
)

func newStore(t *testing.T, dir string) BaseStore {
	log, err := wal.Open(wal.Options{FS: vfs.NewMem(), Dir: "/log", SegmentSize: 8 << 10, Inline: true})
	if err != nil {
		t.Fatal(err)
	}
	return BaseStore{Dir: dir, Log: log}
}

// A stored snapshot is either read back unchanged, or rejected.
func TestStoredSnapshotIsReadIntactOrRejected(t *testing.T) {
	set, err := gtid.ParseSet("0f0e0d0c-0b0a-0908-0706-050403020100:1-9:20")
	if err != nil {
		t.Fatal(err)
	}
	want := &journal.Snapshot{Before: set, Empty: set, Epochs: []paxos.Instance{3, 70},
		Prepared: map[string]paxos.Instance{"\xff\x00": 71}, Files: []journal.File{{Number: 1, Size: 2}}}
	first, second := &journal.Settings{At: 5}, &journal.Settings{At: 80}
	for i, settings := range []*journal.Settings{first, first, second} {
		base, err := (&baseFile{Format: 1, Next: paxos.Instance(77 + i), Executed: set.String(), Epoch: baseEpoch{ServerUUID: gtid.UUID{1}.String()}}).base()
		if err != nil {
			t.Fatal(err)
		}
		base.Settings = settings
		want.Checkpoints = append(want.Checkpoints, journal.Checkpoint{Base: base, Bytes: uint64(i), Undecided: 71})
	}
	store := newStore(t, t.TempDir())
	if got, err := store.ReadSnapshot(); got != nil || err != nil {
		t.Errorf("without a file: %v", err)
	}
	if err := store.WriteSnapshot(want); err != nil {
		t.Fatal(err)
	}
	if got, err := store.ReadSnapshot(); err != nil || !reflect.DeepEqual(got, want) {
		t.Fatalf("got %+v, %v", got, err)
	}
	if _, err := newStore(t, store.Dir).ReadSnapshot(); err == nil {
		t.Error("the snapshot of another log was used")
	}
	path := filepath.Join(store.Dir, snapshotFileName)
	content, err := os.ReadFile(path)
	for i := 0; i < len(content) && err == nil; i++ {
		content[i] ^= 4
		err = os.WriteFile(path, content, 0o600)
		content[i] ^= 4
		if got, err := store.ReadSnapshot(); err == nil && !reflect.DeepEqual(got, want) {
			t.Fatalf("a flip at %d gave %+v", i, got)
		}
	}
	if err != nil {
		t.Fatal(err)
	}
}
