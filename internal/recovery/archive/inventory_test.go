package archive

import (
	"bytes"
	"context"
	"errors"
	"io"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/phxsql/phxsql/paxos"
)

// minute returns the commit time of instance i in these tests: i minutes after startTime.
func minute(i paxos.Instance) time.Time { return startTime.Add(time.Duration(i) * time.Minute) }

type tester interface {
	Context() context.Context
	Fatal(...any)
}

func putLog(t tester, a *Archive, first, last paxos.Instance) Span {
	var entries []paxos.Entry
	for i := first; i <= last; i++ {
		entries = append(entries, paxos.Entry{Instance: i, Kind: paxos.Noop})
	}
	s, err := a.PutLog(t.Context(), entries, minute(last), Recipients{})
	if err = errors.Join(err, a.PutCurrent(t.Context(), Progress{End: last})); err != nil {
		t.Fatal(err)
	}
	return s
}

func putCopy(t tester, a *Archive, next, through paxos.Instance) FullBackup {
	c, err := a.PutFullBackup(t.Context(), FullBackup{Next: next, Through: through, Newest: minute(through)}, Manifest{Repaired: next}, Recipients{},
		func(w io.Writer) error { _, err := io.WriteString(w, "rows"); return err })
	if err != nil {
		t.Fatal(err)
	}
	return c
}

func inventory(t tester, a *Archive) *Inventory {
	v, err := a.Inventory(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	return v
}

func logObjects(t tester, a *Archive) []Span {
	spans, err := a.Spans(t.Context(), 0)
	if err != nil {
		t.Fatal(err)
	}
	return spans
}

func checkAndSave(t tester, a *Archive) {
	v, err := a.Check(t.Context(), Keys{}, func(int64, int64) {})
	if err == nil {
		err = v.SaveDamage(t.Context())
	}
	if err != nil {
		t.Fatal(err)
	}
}

// damagedArchive is an archive in which objects were deleted or corrupted, and a model of what is
// left.
type damagedArchive struct {
	*Archive
	spans   []Span
	copies  []FullBackup
	lost    map[string]bool
	corrupt bool
}

const damagedArchiveEnd = 12

func drawDamagedArchive(t *rapid.T) damagedArchive {
	mem := newMemStore()
	h := damagedArchive{Archive: Of(mem, "C"), lost: map[string]bool{}}
	for next := paxos.Instance(1); next <= damagedArchiveEnd; {
		last := min(damagedArchiveEnd, next+paxos.Instance(rapid.IntRange(0, 3).Draw(t, "length")))
		h.spans = append(h.spans, putLog(t, h.Archive, next, last))
		if next == 1 || rapid.Bool().Draw(t, "backup") {
			h.copies = append(h.copies, putCopy(t, h.Archive, paxos.Instance(rapid.IntRange(1, int(next)).Draw(t, "base")), last))
		}
		next = last + 1
	}
	objects := slices.DeleteFunc(slices.Sorted(maps.Keys(mem.objects)), func(name string) bool { return !strings.Contains(name, "/0") })
	for _, name := range rapid.SliceOfNDistinct(rapid.SampledFrom(objects), 0, 3, rapid.ID).Draw(t, "harmed") {
		h.lost[strings.TrimPrefix(name, "C/")] = true
		if rapid.Bool().Draw(t, "deleted") {
			delete(mem.objects, name)
		} else {
			mem.objects[name][len(mem.objects[name])-9] ^= 1
			h.corrupt = true
		}
	}
	return h
}

func (h damagedArchive) restorable(i paxos.Instance) bool {
	return slices.ContainsFunc(h.copies, func(c FullBackup) bool {
		return c.Through <= i && !h.lost[c.path()] && !h.lost[partName(c.name(), 1)] &&
			!slices.ContainsFunc(h.spans, func(s Span) bool { return s.Last >= c.Next && s.First <= i && h.lost[s.path()] })
	})
}

// The test deletes or corrupts random objects. The inventory must then report the same restorable
// points in time as a simple model (damagedArchive.restorable). The inventory must detect deleted
// objects without a decryption key.
func TestInventoryListsRestorableRangesOfDamagedArchive(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		h := drawDamagedArchive(t)
		if h.corrupt {
			checkAndSave(t, h.Archive)
		}
		v := inventory(t, h.Archive)
		for i := range paxos.Instance(damagedArchiveEnd + 1) {
			at := minute(i)
			_, err := v.Candidates(RecoveryTarget{At: at})
			listed := slices.ContainsFunc(v.Ranges(), func(r Range) bool { return !at.Before(r.From) && !at.After(r.To) })
			if want := h.restorable(i); listed != want || (err == nil) != want {
				t.Fatalf("instance %d: restorable %v, listed %v, restore says %v", i, want, listed, err)
			}
		}
		if err := v.CheckLatest(); (err == nil) != h.restorable(damagedArchiveEnd) {
			t.Fatalf("the latest point: %v", err)
		}
		// If the oldest backup has lost both its manifest and its data, no defect is required. That
		// loss cannot be distinguished from the normal deletion of an expired backup.
		expired := h.lost[h.copies[0].path()] && h.lost[partName(h.copies[0].name(), 1)]
		if defects := v.Defects(); !expired && (len(defects) > 0) != (len(h.lost) > 0) {
			t.Fatalf("lost %v, reported %v", h.lost, defects)
		}
	})
}

// Sweep never deletes a usable backup while keeping a damaged backup in its place.
func TestPruningKeepsUsableBackupsInDamagedArchive(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		h, horizon := drawDamagedArchive(t), paxos.Instance(rapid.IntRange(1, damagedArchiveEnd).Draw(t, "horizon"))
		checkAndSave(t, h.Archive)
		if err := h.Sweep(t.Context(), Retention{Horizon: minute(horizon)}, startTime); err != nil {
			t.Fatal(err)
		}
		v := inventory(t, h.Archive)
		for i := horizon; i <= damagedArchiveEnd; i++ {
			if _, err := v.Candidates(RecoveryTarget{At: minute(i)}); (err == nil) != h.restorable(i) {
				t.Fatalf("instance %d: %v", i, err)
			}
		}
		if len(h.lost) == 0 && len(v.Defects()) > 0 {
			t.Fatalf("expiry caused %v", v.Defects())
		}
	})
}

func TestRestoreToTimeAfterRowRepairRequiresNewerBackup(t *testing.T) {
	a := Of(newMemStore(), "C")
	putLog(t, a, 1, 20)
	putCopy(t, a, 1, 2)
	putCopy(t, a, 7, 9) // this backup was cloned before the repair was performed
	if err := a.PutRepair(t.Context(), Repair{Instance: 8, Exact: minute(5)}); err != nil {
		t.Fatal(err)
	}
	v := inventory(t, a)
	if _, ok := errors.AsType[*InexactError](v.CheckLatest()); !ok {
		t.Errorf("after a repair: %v", v.CheckLatest())
	}
	v.IgnoreRepairs()
	if v.CheckLatest() != nil {
		t.Error(v.CheckLatest())
	}
	putCopy(t, a, 10, 12)
	if got, want := inventory(t, a).Ranges(), []Range{{minute(2), minute(5)}, {minute(12), minute(20)}}; !slices.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}

func TestReplacedObjectIsNoLongerMarkedAsDamaged(t *testing.T) {
	for _, rewritten := range []bool{false, true} {
		mem := newMemStore()
		a := Of(mem, "C")
		name := "C/" + putLog(t, a, 1, 3).path()
		putCopy(t, a, 1, 2)
		intact := mem.objects[name]
		mem.objects[name] = bytes.ToUpper(intact)
		checkAndSave(t, a)
		if inventory(t, a).CheckLatest() == nil {
			t.Fatal("the damage was not recorded")
		}
		mem.now = startTime
		if rewritten {
			putLog(t, a, 1, 3)
		} else {
			mem.objects[name] = intact
			checkAndSave(t, a)
		}
		if defects := inventory(t, a).Defects(); len(defects) > 0 {
			t.Errorf("rewritten %v: %v", rewritten, defects)
		}
	}
}

// failingParts is a Store that fails to read the data parts of full backups.
type failingParts struct{ Store }

func (f failingParts) Get(ctx context.Context, name string) ([]byte, error) {
	if strings.Contains(name, "/data/") {
		return nil, errBucketTimeout
	}
	return f.Store.Get(ctx, name)
}

func TestStoreTimeoutIsNotReportedAsCorruption(t *testing.T) {
	a := Of(failingParts{newMemStore()}, "C")
	putCopy(t, a, 1, 1)
	if _, err := a.Check(t.Context(), Keys{}, func(int64, int64) {}); !errors.Is(err, errBucketTimeout) || IsLost(err) {
		t.Errorf("got %v", err)
	}
}
