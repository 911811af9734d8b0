package archive

import (
	"context"
	"errors"
	"io"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"golang.org/x/sys/unix"

	"github.com/phxsql/phxsql/internal/platform/hint"
	"github.com/phxsql/phxsql/paxos"
)

// hungStore blocks until resume is closed and ignores cancellation, like a mounted file system
// whose server is down.
type hungStore struct {
	*memStore
	resume chan struct{}
}

func (g hungStore) Put(ctx context.Context, name string, data []byte) error {
	<-g.resume
	return g.memStore.Put(ctx, name, data)
}

func TestTimeoutStoreSatisfiesStoreContract(t *testing.T) {
	checkStore(t, newTimeoutStore(newMemStore(), baseTimeout(time.Minute)))
}

// Every operation on a hung directory times out, and the number of blocked goroutines is bounded.
func TestOperationsOnHungDirectoryTimeOut(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := hungStore{newMemStore(), make(chan struct{})}
		s := newTimeoutStore(g, baseTimeout(time.Second))
		for range 2 * maxInFlight {
			if err := s.Put(t.Context(), "x", nil); !errors.Is(err, errFolderTimeout) {
				t.Fatal(err)
			}
		}
		close(g.resume)
		synctest.Wait()
		if err := s.Put(t.Context(), "x", nil); err != nil || len(s.inFlight) != 0 {
			t.Errorf("after recovery: %v, %d still in flight", err, len(s.inFlight))
		}
	})
}

// limitedStore is a store that holds at most capacity objects.
type limitedStore struct {
	*memStore
	capacity int
	writing  *sync.Mutex
}

func (f limitedStore) Put(ctx context.Context, name string, data []byte) error {
	f.writing.Lock()
	defer f.writing.Unlock()
	if len(f.objects) == f.capacity {
		return withHint(unix.ENOSPC)
	}
	return f.memStore.Put(ctx, name, data)
}

// A full backup that runs out of space deletes its parts, so that the log can still be archived.
func TestPartialBackupIsDeletedWhenStoreIsFull(t *testing.T) {
	f := limitedStore{newMemStore(), 2, new(sync.Mutex)}
	a := Of(f, "C")
	c := FullBackup{Through: 1, Next: 1, Newest: time.Unix(1, 0)}
	_, err := a.PutFullBackup(t.Context(), c, Manifest{}, Recipients{}, func(w io.Writer) error {
		noise := make([]byte, partSize)
		for seed := uint64(1); ; {
			for i := range noise {
				seed ^= seed << 13
				seed ^= seed >> 7
				seed ^= seed << 17
				noise[i] = byte(seed)
			}
			if _, err := w.Write(noise); err != nil {
				return err
			}
		}
	})
	if !errors.Is(err, unix.ENOSPC) || hint.Of(err) == "" {
		t.Errorf("a store that is full: %v", err)
	}
	if len(f.objects) != 0 {
		t.Errorf("%d parts are left", len(f.objects))
	}
	if _, err := a.PutLog(t.Context(), []paxos.Entry{{Instance: 1, Kind: paxos.Noop}}, time.Unix(1, 0), Recipients{}); err != nil {
		t.Errorf("no space for the log: %v", err)
	}
}
