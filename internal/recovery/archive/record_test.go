package archive

import (
	"fmt"
	"math/rand/v2"
	"testing"
	"testing/synctest"
	"time"

	"github.com/phxsql/phxsql/internal/platform/retry"
	"github.com/phxsql/phxsql/paxos"
)

// The bucket limits the versions of an object, and does not reveal its versioning setting.
func TestRecordsStayBelowVersionLimit(t *testing.T) {
	for name, c := range map[string]struct {
		enabledAt paxos.Instance
		exhausted bool // an earlier release has reached the limit
	}{"from the start": {}, "enabled later": {enabledAt: 5}, "exhausted": {exhausted: true}} {
		t.Run(name, func(t *testing.T) {
			s, b := openVersioned(t)
			s.limit, s.enabled = writesPerName+1, c.enabledAt == 0
			for c.exhausted && len(s.versions["C/current"]) < s.limit {
				s.add("C/current", nil, false)
			}
			a, ctx := Of(b, "C"), t.Context()
			must(t, a.PrepareWrites(ctx, b, "C-1"))
			for i := range paxos.Instance(3 * writesPerName) {
				s.enabled = i >= c.enabledAt
				writer := a
				if i == 2*writesPerName {
					writer = Of(b, "C") // like an earlier release, it knows nothing of versioning
				}
				must(t, writer.PutCurrent(ctx, Progress{End: i}))
				if got, err := Of(b, "C").current(ctx); err != nil || got.End != i {
					t.Fatalf("wrote %d, read %+v, %v", i, got, err)
				}
			}
			if got := names(t, b, "C/current.versions", ""); len(got) != 4 {
				t.Errorf("the record has the names %q", got)
			}
		})
	}
}

// A writer repeats these steps after each failure, and an operator repeats checks.
func TestRepeatedAttemptsAddNoVersions(t *testing.T) {
	s, b := openVersioned(t)
	a, ctx := Of(b, "C"), t.Context()
	must(t, a.store.Put(ctx, putLog(t, a, 1, 1).path(), []byte("damaged")))
	for range 5 {
		_, err := PutProbe(ctx, b, "C-1")
		must(t, err)
		must(t, Register(ctx, b, "C"))
		must(t, a.PrepareWrites(ctx, b, "C-1"))
		must(t, a.PutRepair(ctx, Repair{Instance: 1, Exact: startTime}))
		must(t, a.PutMembers(ctx, []string{"db1"}))
		v, err := a.Check(ctx, Keys{}, func(int64, int64) {})
		must(t, err)
		must(t, v.SaveDamage(ctx))
	}
	for key, versions := range s.versions {
		if len(versions) > 3 { // a probe is written twice, and deleted
			t.Errorf("%s has %d versions", key, len(versions))
		}
	}
	if got := names(t, b, "C/members.versions", ""); len(got) != 1 {
		t.Errorf("unchanged members were written as %q", got)
	}
}

// Writers take turns after random pauses. Each must read what the other has written: at once from a
// writer of this release, and after relistEvery from one that chooses random names.
func TestWriterSeesOtherWritersWithoutListingEachTime(t *testing.T) {
	for seed := range uint64(6) {
		synctest.Test(t, func(t *testing.T) {
			random := rand.New(rand.NewPCG(seed, 0))
			_, b := openVersioned(t)
			ctx, writers := t.Context(), []*Archive{Of(b, "C"), Of(b, "C")}
			for n, w := range writers {
				must(t, w.PrepareWrites(ctx, b, fmt.Sprint("C-", n)))
			}
			w := writers[0]
			for i := paxos.Instance(1); i < 150; i++ {
				must(t, retry.Sleep(ctx, time.Duration(random.IntN(40))*time.Second))
				switch random.IntN(40) {
				case 0:
					putWithRandomName(t, b, i)
					must(t, retry.Sleep(ctx, relistEvery))
				case 1, 2:
					w = writers[random.IntN(2)]
					fallthrough
				default:
					must(t, w.PutCurrent(ctx, Progress{End: i}))
				}
				for n, reader := range []*Archive{writers[0], writers[1], Of(b, "C")} {
					if got, err := reader.current(ctx); err != nil || got.End != i {
						t.Fatalf("seed %d: wrote %d, and reader %d has read %+v, %v", seed, i, n, got, err)
					}
				}
			}
		})
	}
}

// putWithRandomName writes the next version of the progress as release 1.3 does.
func putWithRandomName(t *testing.T, b *bucket, end paxos.Instance) {
	var last uint64
	for _, name := range names(t, b, "C/current.versions", "") {
		last = versionOf(Object{Name: name})
	}
	must(t, b.Put(t.Context(), fmt.Sprintf("C/current.versions/%020d-RANDOM%02d", last+1, end%100), fmt.Appendf(nil, `{"end":%d}`, end)))
}
