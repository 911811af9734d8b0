package backup

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"iter"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/phxsql/phxsql/internal/recovery/archive"
	"github.com/phxsql/phxsql/paxos"
)

// fakeLog is a chosen log of dummy entries, from first through end.
type fakeLog struct {
	first, end paxos.Instance
	size       int
}

func (c *fakeLog) First() paxos.Instance  { return c.first }
func (c *fakeLog) Chosen() paxos.Instance { return c.end }
func (c *fakeLog) WaitChosen(ctx context.Context, i paxos.Instance) error {
	if i <= c.end {
		return nil
	}
	<-ctx.Done()
	return ctx.Err()
}

func (c *fakeLog) Read(i paxos.Instance) (paxos.Entry, error) {
	if i < c.first || i > c.end {
		return paxos.Entry{}, errors.New("no such instance")
	}
	return paxos.Entry{Instance: i, Kind: paxos.Membership, Data: bytes.Repeat([]byte{byte(i)}, c.size)}, nil
}

// flakyStore is an in-memory store whose operations fail whenever its fail function returns true.
// The failure occurs either before or after the operation takes effect, and the caller cannot tell
// which.
type flakyStore struct {
	objects  map[string][]byte
	fail     func() bool
	changing sync.Mutex // deletions are concurrent
}

var errRefused = errors.New("the store refuses")

func (s *flakyStore) change(do func()) error {
	s.changing.Lock()
	defer s.changing.Unlock()
	if s.fail() {
		return errRefused
	}
	do()
	if s.fail() {
		return errRefused
	}
	return nil
}

func (s *flakyStore) Put(_ context.Context, name string, data []byte) error {
	return s.change(func() { s.objects[name] = bytes.Clone(data) })
}

func (s *flakyStore) Delete(_ context.Context, name string) error {
	return s.change(func() { delete(s.objects, name) })
}

func (s *flakyStore) Get(_ context.Context, name string) ([]byte, error) {
	if b, ok := s.objects[name]; ok {
		return b, nil
	}
	return nil, archive.ErrNotFound
}

func (s *flakyStore) List(_ context.Context, folder, after string) iter.Seq2[archive.Object, error] {
	var names []string
	for name := range s.objects {
		if rest, ok := strings.CutPrefix(name, folder+"/"); ok && rest > after {
			names = append(names, rest)
		}
	}
	slices.Sort(names)
	return func(yield func(archive.Object, error) bool) {
		for _, n := range names {
			if s.fail() {
				yield(archive.Object{}, errRefused)
				return
			}
			if !yield(archive.Object{Name: n, Size: int64(len(s.objects[folder+"/"+n]))}, nil) {
				return
			}
		}
	}
}

// Several writers take turns, fail at any point and merge each other's objects. They must never
// leave a gap, and a reader must find the chosen value of every instance.
func TestFailingWritersLeaveNoGapInArchivedLog(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		mem := &flakyStore{objects: map[string][]byte{}}
		failing := rapid.IntRange(0, 4).Draw(t, "failing")
		random := rand.New(rand.NewPCG(rapid.Uint64().Draw(t, "seed"), 0))
		mem.fail = func() bool { return random.IntN(100) < 5*failing }
		a := archive.Of(mem, "C")
		log := &fakeLog{first: 1, size: rapid.SampledFrom([]int{1, 300}).Draw(t, "size")}
		var writers [2]*logWriter
		for range rapid.IntRange(5, 60).Draw(t, "steps") {
			log.end += paxos.Instance(rapid.IntRange(0, 8).Draw(t, "chosen"))
			n := rapid.IntRange(0, 1).Draw(t, "who")
			if writers[n] == nil {
				writers[n] = &logWriter{archive: a, log: log, size: 1000}
				if err := writers[n].locate(t.Context(), time.Now()); err != nil {
					writers[n] = nil
					continue
				}
			}
			if _, err := writers[n].write(t.Context()); err != nil {
				writers[n] = nil // restart the writer
			}
		}
		mem.fail = func() bool { return false }
		w := &logWriter{archive: a, log: log, size: 1000}
		if err := w.locate(t.Context(), time.Now()); err != nil {
			t.Fatal(err)
		}
		for more := true; more; {
			var err error
			if more, err = w.write(t.Context()); err != nil {
				t.Fatal(err)
			}
		}
		if err := checkArchivedLog(t.Context(), a, log); err != nil {
			t.Fatal(err)
		}
	})
}

// checkArchivedLog verifies that the archive contains the entire log.
func checkArchivedLog(ctx context.Context, a *archive.Archive, log *fakeLog) error {
	spans, err := a.Spans(ctx, 1)
	if err != nil {
		return err
	}
	list, gap := archive.Chain(spans, log.first)
	if gap != nil {
		return gap
	}
	next := log.first
	for _, s := range list {
		entries, err := a.ReadLog(ctx, s, archive.Keys{})
		if err != nil {
			return err
		}
		for _, e := range entries {
			if want, _ := log.Read(e.Instance); e.Kind != want.Kind || !bytes.Equal(e.Data, want.Data) {
				return fmt.Errorf("instance %d differs", e.Instance)
			}
		}
		next = s.Last + 1
	}
	if next != log.end+1 {
		return fmt.Errorf("the archive ends at %d, the log at %d", next-1, log.end)
	}
	return nil
}

// Every mergeCount small objects are merged into one.
func TestSmallObjectsAreMerged(t *testing.T) {
	mem := &flakyStore{objects: map[string][]byte{}, fail: func() bool { return false }}
	a, log := archive.Of(mem, "C"), &fakeLog{first: 1, size: 10}
	w := &logWriter{archive: a, log: log, size: objectSize}
	if err := w.locate(t.Context(), time.Now()); err != nil {
		t.Fatal(err)
	}
	for range 3 * mergeCount {
		log.end++
		if _, err := w.write(t.Context()); err != nil {
			t.Fatal(err)
		}
	}
	if spans, _ := a.Spans(t.Context(), 1); len(spans) != 3 {
		t.Errorf("%d objects are left of %d", len(spans), 3*mergeCount)
	}
	if err := checkArchivedLog(t.Context(), a, log); err != nil {
		t.Error(err)
	}
}

// If entries were trimmed before they were archived, archiving resumes at the new start of the log.
func TestArchivingResumesAtStartOfTrimmedLog(t *testing.T) {
	mem := &flakyStore{objects: map[string][]byte{}, fail: func() bool { return false }}
	a, log := archive.Of(mem, "C"), &fakeLog{first: 1, end: 10}
	for _, first := range []paxos.Instance{1, 21, 31} {
		log.first = first
		w := &logWriter{archive: a, log: log, size: 1000}
		if err := w.locate(t.Context(), time.Now()); err != nil {
			t.Fatal(err)
		}
		if _, err := w.write(t.Context()); err != nil {
			t.Fatal(err)
		}
		log.end += 20
	}
	spans, err := a.Spans(t.Context(), 1)
	if err != nil {
		t.Fatal(err)
	}
	list, gap := archive.Chain(spans, 1)
	if gap == nil || gap.First != 11 || gap.Last != 20 || len(list) != 1 {
		t.Errorf("got %v, %v", list, gap)
	}
	if list, gap := archive.Chain(spans, 21); gap != nil || list[len(list)-1].Last != 50 {
		t.Errorf("after the gap: %v, %v", list, gap)
	}
}

func TestPreferredMemberIsElectedToUploadBackups(t *testing.T) {
	for _, c := range []struct {
		what string
		all  []Candidate
		want paxos.NodeID
	}{
		{"nobody", nil, 0},
		{"a single node", []Candidate{{ID: 1, Master: true}}, 1},
		{"followers go first", []Candidate{{ID: 1, Master: true}, {ID: 3}, {ID: 2}}, 2},
		{"who has it keeps it", []Candidate{{ID: 1, Master: true}, {ID: 3, IsSender: true}, {ID: 2}}, 3},
		{"two have it", []Candidate{{ID: 1}, {ID: 3, IsSender: true}, {ID: 2, IsSender: true}}, 2},
		{"who became the master gives it away", []Candidate{{ID: 1, Master: true, IsSender: true}, {ID: 3}}, 3},
		{"the chosen member takes over", []Candidate{{ID: 1, Master: true}, {ID: 2, IsSender: true}, {ID: 3, Preferred: true}}, 3},
		{"unless it is the master", []Candidate{{ID: 1, Master: true, Preferred: true, IsSender: true}, {ID: 2}}, 2},
		{"but ends its copy", []Candidate{{ID: 1, Master: true, IsSender: true, Copying: true}, {ID: 3, IsSender: true}}, 1},
	} {
		if got := new(Election).Sender(c.all, time.Now()); got != c.want {
			t.Errorf("%s: got %d, want %d", c.what, got, c.want)
		}
	}
}

// A new sender notices that the first commit it archives is older than the archived commits.
func TestWriterMarksCommitTimesThatGoBackward(t *testing.T) {
	for ahead, want := range map[time.Duration]int{3 * time.Second: 0, time.Hour: 1} {
		mem := &flakyStore{objects: map[string][]byte{}, fail: func() bool { return false }}
		w := &logWriter{archive: archive.Of(mem, "C"), log: scriptedLog{&fakeLog{first: 1, end: 4}, strings.Fields("a b c d")}, size: objectSize}
		_, err := w.archive.PutLog(t.Context(), []paxos.Entry{{Instance: 1, Kind: paxos.Noop}}, time.Unix(2, 0).Add(ahead), w.to)
		if err := errors.Join(err, w.locate(t.Context(), time.Now()), w.upload(t.Context(), 4)); err != nil {
			t.Fatal(err)
		}
		if got := strings.Count(fmt.Sprint(mem.objects), "/.clock-"); got != want {
			t.Errorf("with the previous master %v ahead: %d markers, want %d", ahead, got, want)
		}
	}
}
