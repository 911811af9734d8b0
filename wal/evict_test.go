package wal

import (
	"bytes"
	"errors"
	"fmt"
	"math/rand/v2"
	"runtime"
	"testing"

	"github.com/phxsql/phxsql/internal/harness/testenv"
	"github.com/phxsql/phxsql/vfs"
)

// modelLog is a log with two groups, together with a map of its expected contents.
type modelLog struct {
	*Log
	t     *testing.T
	want  [2]map[uint64]string
	last  [2]uint64
	count int
}

func newModelLog(t *testing.T) *modelLog {
	m := &modelLog{t: t, want: [2]map[uint64]string{{}, {}}}
	m.open(Options{FS: vfs.NewMem(), Dir: "/log", SegmentSize: 128 << 10, Inline: true, Index: true})
	t.Cleanup(func() { m.Close() })
	return m
}

func (m *modelLog) must(_ any, err error) {
	m.t.Helper()
	if err != nil {
		m.t.Fatal(err)
	}
}

func (m *modelLog) open(opt Options) {
	var err error
	m.Log, err = Open(opt)
	m.must(nil, err)
}

func (m *modelLog) reopen() {
	m.must(m.Sync())
	m.must(nil, m.Close())
	m.open(m.opt)
}

func (m *modelLog) put(group Group, index uint64) {
	m.count++
	m.want[group][index], m.last[group] = fmt.Sprint("payload ", m.count), max(m.last[group], index)
	m.must(m.Append(Record{Group: group, Kind: KindEntry, Index: index, Payload: []byte(m.want[group][index])}))
}

func (m *modelLog) extend(group Group, entries int) {
	for range entries {
		m.put(group, m.last[group]+1)
	}
	m.must(m.Sync())
}

func (m *modelLog) verify() {
	m.t.Helper()
	for g, want := range m.want {
		group, lowest := Group(g), uint64(0)
		for i := max(1, m.Trimmed(group)); i <= m.last[g]; i++ {
			got, err := m.Read(group, i)
			payload, exists := want[i]
			if string(got) != payload || (exists && err != nil) || (!exists && !errors.Is(err, ErrNotFound)) {
				m.t.Fatalf("entry %d of group %d is %q, %v; want %q", i, g, got, err, payload)
			}
			if exists && lowest == 0 {
				lowest = i
			}
		}
		if first, _ := m.Bounds(group); lowest != 0 && first != lowest {
			m.t.Fatalf("group %d begins at %d, want %d", g, first, lowest)
		}
	}
}

func (m *modelLog) residentPages() (resident, all int) {
	for _, g := range m.groups.byID {
		for _, p := range g.pages {
			all++
			if p.locations != nil {
				resident++
			}
		}
	}
	return resident, all
}

func TestReadsStayCorrectAfterEntryLocationsAreEvictedFromMemory(t *testing.T) {
	r := rand.New(rand.NewPCG(testenv.Seed(t, 1), 0))
	m, evicted := newModelLog(t), 0
	for step := range 300 {
		group := Group(r.IntN(2))
		trim := max(1, m.Trimmed(group))
		old := trim + r.Uint64N(max(m.last[group], trim)-trim+1)
		switch r.IntN(12) {
		case 0:
			m.TrimBelow(group, trim+(old-trim)/4)
		case 1:
			m.last[group] += r.Uint64N(300) // leave a hole in the entry indexes
		case 2, 3:
			m.put(group, old)
		case 4:
			m.put(group, max(trim, m.last[group]))
		case 5:
			m.reopen()
		case 6:
			m.must(nil, m.removeIndex(1+r.Uint64N(m.appender.active().number)))
		default:
			m.extend(group, r.IntN(1000))
		}
		if step%30 == 29 {
			m.verify()
			resident, all := m.residentPages()
			evicted += all - resident
		}
	}
	if evicted == 0 {
		t.Error("nothing was evicted")
	}
}

func TestEntryLocationsOfCompleteSegmentsAreEvictedFromMemory(t *testing.T) {
	m := newModelLog(t)
	for range 60 {
		m.extend(0, 1000)
	}
	for _, when := range []string{"after appending", "after Open"} {
		// The entry locations are kept in pages. A page may stay in memory only if its entries span
		// two segments (one page per segment), or if they are in the last segment (at most 11
		// pages).
		if resident, all := m.residentPages(); resident > len(m.appender.segments)+11 {
			t.Errorf("%s, %d of %d pages are in memory", when, resident, all)
		}
		m.verify()
		m.reopen()
	}
}

func TestLossOfIndexFileNeverExposesOlderVersionOfEntry(t *testing.T) {
	for _, damaged := range []int{0, -recordHeader} { // damage either the payload or the header
		m := newModelLog(t)
		m.extend(0, 1000)
		m.put(0, 300)
		m.extend(0, 5000)
		seg := m.appender.segments[0]
		content := make([]byte, seg.size)
		m.must(seg.file.ReadAt(content, 0))
		m.must(seg.file.WriteAt([]byte("damage"), int64(bytes.Index(content, []byte(m.want[0][300]))+damaged)))
		m.must(nil, m.removeIndex(1))
		got, err := m.Read(0, 300)
		if _, ok := errors.AsType[*CorruptError](err); !ok {
			t.Fatalf("Read returned %q, %v", got, err)
		}
		m.put(0, 300)
		if got, err := m.Read(0, 300); string(got) != m.want[0][300] {
			t.Errorf("after the repair, Read returned %q, %v", got, err)
		}
	}
}

// BenchmarkOpenLongLog compares Open with and without index files, for entries of 300 bytes.
func BenchmarkOpenLongLog(b *testing.B) {
	for _, entries := range []uint64{1 << 20, 10 << 20} {
		opt := Options{FS: vfs.OS{}, Dir: b.TempDir(), Index: true, Inline: true}
		fillLog(b, opt, entries)
		for _, opt.Index = range []bool{true, false} {
			b.Run(fmt.Sprintf("entries=%d/index=%t", entries, opt.Index), func(b *testing.B) {
				var l *Log
				for b.Loop() {
					var err error
					if l, err = Open(opt); err != nil {
						b.Fatal(err)
					}
					l.Close()
				}
				var memory runtime.MemStats
				runtime.GC()
				runtime.ReadMemStats(&memory)
				b.ReportMetric(float64(memory.HeapAlloc)/(1<<20), "heap-MiB")
				runtime.KeepAlive(l)
			})
		}
	}
}

func fillLog(b *testing.B, opt Options, entries uint64) {
	l, err := Open(opt)
	if err != nil {
		b.Fatal(err)
	}
	defer l.Close()
	payload := bytes.Repeat([]byte("x"), 300)
	for i := uint64(1); i <= entries; i++ {
		if _, err = l.Append(Record{Kind: KindEntry, Index: i, Payload: payload}); err == nil && i%(32<<10) == 0 {
			_, err = l.Sync()
		}
		if err != nil {
			b.Fatal(err)
		}
	}
}
