package archive

import (
	"errors"
	"os"
	"slices"
	"testing"
	"time"

	"github.com/phxsql/phxsql/internal/replication/journal"
)

// Release 1.1.0 wrote this archive. After a change of the key, it encrypted the first backup's log for
// the new key.
func TestArchiveRewrittenByEarlierReleaseIsRestorable(t *testing.T) {
	ctx, dir := t.Context(), t.TempDir()
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	a := copyTestArchive(t, dir, "rewritten-1.1.0", "Z6A2NSECFHB6U5TA")
	oldKey, err1 := ReadKeys(dir + "/old.key")
	newKey, err2 := ReadKeys(dir + "/new.key")
	must(errors.Join(err1, err2))
	to, err := ParseRecipients(newKey.PublicKeys()[0])
	must(err)
	must(a.UseKey(ctx, KeyHistory{}, to, 27, Span{Last: 26})) // this release takes over

	v, at := inventory(t, a), RecoveryTarget{At: time.Date(2026, 12, 31, 17, 38, 19, 0, time.UTC)}
	candidates, err := v.Candidates(at)
	must(err)
	both := Keys{list: slices.Concat(oldKey.list, newKey.list)}
	_, err = a.Manifest(ctx, candidates[0].FullBackup, both)
	must(err)
	if end, err := v.Log(ctx, journal.Base{Next: 1}, at, both).Advance(ctx); end != 24 || err != nil {
		t.Errorf("with both keys, the log ends at %d: %v", end, err)
	}
	if _, err := v.Log(ctx, journal.Base{Next: 1}, at, oldKey).Advance(ctx); !errors.Is(err, ErrWrongKey) {
		t.Errorf("with the old key: %v", err)
	}
	periods, err := v.KeyPeriods(ctx)
	must(err)
	if len(periods) != 2 || periods[0].Keys[0] != UnknownKey || !slices.Equal(periods[1].Keys, newKey.PublicKeys()) || v.MayNeedOtherKey(to) {
		t.Errorf("the periods are %v", periods)
	}
}

// copyTestArchive copies an archive of the test data to dir. That data omits the backups' parts, so it adds
// placeholders of the same size.
func copyTestArchive(t *testing.T, dir, name, cluster string) *Archive {
	t.Helper()
	if err := os.CopyFS(dir, os.DirFS("testdata/"+name)); err != nil {
		t.Fatal(err)
	}
	a := Of(folder{root: dir}, cluster)
	for _, c := range inventory(t, a).completions {
		if err := a.store.Put(t.Context(), partName(c.backup.name(), 1), make([]byte, c.stored)); err != nil {
			t.Fatal(err)
		}
	}
	return a
}
