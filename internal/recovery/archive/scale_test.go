package archive

import (
	"context"
	"fmt"
	"io"
	"iter"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"testing"
	"testing/synctest"

	"github.com/phxsql/phxsql/internal/harness/testenv"
	"github.com/phxsql/phxsql/internal/replication/journal"
	"github.com/phxsql/phxsql/paxos"
)

// hugeStore lists many parts and log objects without storing them.
type hugeStore struct {
	*memStore
	objects int
}

func (s hugeStore) List(ctx context.Context, folder, after string) iter.Seq2[Object, error] {
	if folder != "C/data" && folder != "C/log" {
		return s.memStore.List(ctx, folder, after)
	}
	return func(yield func(Object, error) bool) {
		for i := paxos.Instance(1); int(i) <= s.objects; i++ {
			name := fmt.Sprintf("backup.%08d", i)
			if folder == "C/log" {
				name = Span{First: i, Last: i, Newest: startTime}.name()
			}
			if !yield(Object{Name: name, Size: partSize}, nil) {
				return
			}
		}
	}
}

func liveHeap() int64 {
	var m runtime.MemStats
	runtime.GC()
	runtime.GC() // the second collection empties the pools
	runtime.ReadMemStats(&m)
	return int64(m.HeapAlloc)
}

func TestInventoryDoesNotGrowWithTheNumberOfObjects(t *testing.T) {
	const objects = 100_000
	before := liveHeap()
	v := inventory(t, Of(hugeStore{newMemStore(), objects}, "C"))
	if grown := liveHeap() - before; grown > 10*objects || v.Objects != 2*objects || len(v.Gaps(1)) > 0 {
		t.Errorf("%d objects take %d bytes; gaps: %v", v.Objects, grown, v.Gaps(1))
	}
}

// listCounter counts the objects that listings have yielded.
type listCounter struct {
	*memStore
	listed *int
}

func (s listCounter) List(ctx context.Context, folder, after string) iter.Seq2[Object, error] {
	return func(yield func(Object, error) bool) {
		for o, err := range s.memStore.List(ctx, folder, after) {
			*s.listed++
			if !yield(o, err) {
				return
			}
		}
	}
}

// The early instances are only in an object that sorts after more than listAhead others.
func TestReaderListsOnlyTheLogObjectsNearItsPosition(t *testing.T) {
	testenv.OnlyFull(t)
	const last, large = 4 * listAhead, listAhead + 500
	listed := 0
	a := Of(listCounter{newMemStore(), &listed}, "C")
	putLog(t, a, 1, large)
	for i := paxos.Instance(10); i <= last; i++ {
		putLog(t, a, i, i)
	}
	l := inventory(t, a).Log(t.Context(), journal.Base{Next: 1}, RecoveryTarget{}, Keys{})
	listed = 0
	for i := paxos.Instance(1); i <= last; i++ {
		if e, err := l.read(t.Context(), i); err != nil || e.Instance != i {
			t.Fatalf("instance %d: %+v, %v", i, e, err)
		}
		if listed > int(i)+large {
			t.Fatalf("%d objects are listed to read instance %d", listed, i)
		}
	}
}

// During a restore, Advance reads far ahead of the server that applies the log.
func TestReadersAtDistantPositionsListEachLogObjectOnce(t *testing.T) {
	testenv.OnlyFull(t)
	const last = 3 * listAhead
	listed := 0
	a := Of(listCounter{newMemStore(), &listed}, "C")
	for i := paxos.Instance(1); i <= last; i++ {
		putLog(t, a, i, i)
	}
	l := inventory(t, a).Log(t.Context(), journal.Base{Next: 1}, RecoveryTarget{}, Keys{})
	listed = 0
	for ahead := paxos.Instance(1); ahead <= last; ahead++ {
		for _, i := range []paxos.Instance{ahead, ahead/4 + 1} {
			if e, err := l.read(t.Context(), i); err != nil || e.Instance != i {
				t.Fatalf("instance %d: %+v, %v", i, e, err)
			}
		}
	}
	if listed > last {
		t.Errorf("%d objects are listed to read %d", listed, last)
	}
}

func TestDirectoryIsListedInPages(t *testing.T) {
	dir := t.TempDir()
	var want []string
	for n := range 2500 {
		want = append(want, fmt.Sprintf("%04d", n*7%2500))
		if err := os.WriteFile(filepath.Join(dir, want[n]), nil, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	slices.Sort(want)
	for _, size := range []int{100, 333, 2400} {
		var got []string
		for name, err := range (folder{}).sortedNames(dir, "0099", size) {
			if err != nil {
				t.Fatal(err)
			}
			got = append(got, name)
		}
		if !slices.Equal(got, want[100:]) {
			t.Errorf("pages of %d list %d names", size, len(got))
		}
	}
}

// gatedStore announces each change, and delays it until open is closed.
type gatedStore struct {
	*memStore
	waiting chan string
	open    chan struct{}
}

func (s gatedStore) Put(ctx context.Context, name string, data []byte) error {
	s.waiting <- name
	<-s.open
	return s.memStore.Put(ctx, name, data[:1])
}

func (s gatedStore) Delete(ctx context.Context, name string) error {
	s.waiting <- name
	<-s.open
	return s.memStore.Delete(ctx, name)
}

func TestPartsAreUploadedAndDeletedInParallel(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const parts = parallelDeletes + 2
		mem := newMemStore()
		run := func(concurrent int, work func(*Archive) error) {
			s, done := gatedStore{mem, make(chan string, parts), make(chan struct{})}, make(chan error)
			go func() { done <- work(Of(s, "C")) }()
			synctest.Wait()
			if len(s.waiting) != concurrent {
				t.Errorf("%d requests at a time, want %d", len(s.waiting), concurrent)
			}
			close(s.open)
			if err := <-done; err != nil {
				t.Fatal(err)
			}
		}
		run(parallelUploads, func(a *Archive) error {
			p, part := a.newPartWriter(t.Context(), "backup"), make([]byte, partSize)
			for n := range parts {
				part[0] = byte(n)
				if _, err := p.Write(part); err != nil {
					return err
				}
			}
			return p.finish()
		})
		got, err := io.ReadAll(&partReader{ctx: t.Context(), store: Sub(mem, "C"), name: "backup", parts: parts})
		if err != nil || !slices.IsSorted(got) || len(slices.Compact(got)) != parts {
			t.Errorf("the parts begin with %v, %v", got, err)
		}
		run(parallelDeletes, func(a *Archive) error { return a.deleteAll(t.Context(), a.partsOf(t.Context(), "backup")) })
		if len(mem.objects) > 0 {
			t.Errorf("%d parts are left", len(mem.objects))
		}
	})
}
