package archive

import (
	"context"
	"errors"
	"io"
	"testing"
	"testing/synctest"
	"time"

	"golang.org/x/sys/unix"

	"github.com/phxsql/phxsql/paxos"
)

// gone is a store that does not answer before it is back, whatever the caller does: as a mounted
// folder whose server is away.
type gone struct {
	*memory
	back chan struct{}
}

func (g gone) Put(ctx context.Context, name string, data []byte) error {
	<-g.back
	return g.memory.Put(ctx, name, data)
}

func TestPatientStore(t *testing.T) {
	checkStore(t, newPatientStore(newMemory(), patience(time.Minute)))
}

// A folder that hangs is given up, again and again, and costs no more than a few goroutines.
func TestFolderThatHangs(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := gone{newMemory(), make(chan struct{})}
		s := newPatientStore(g, patience(time.Second))
		for range 2 * maxHanging {
			if err := s.Put(t.Context(), "x", nil); !errors.Is(err, errFolderHangs) {
				t.Fatal(err)
			}
		}
		close(g.back)
		synctest.Wait()
		if err := s.Put(t.Context(), "x", nil); err != nil || len(s.hanging) != 0 {
			t.Errorf("when it is back: %v, %d still hang", err, len(s.hanging))
		}
	})
}

// full is a store with room for so many objects.
type full struct {
	*memory
	room int
}

func (f full) Put(ctx context.Context, name string, data []byte) error {
	if len(f.objects) == f.room {
		return advised(unix.ENOSPC)
	}
	return f.memory.Put(ctx, name, data)
}

// A copy that does not find room leaves it to others.
func TestCopyWithoutRoomLeavesNothing(t *testing.T) {
	f := full{newMemory(), 2}
	a := Of(f, "C")
	c := Copy{Through: 1, Next: 1, Newest: time.Unix(1, 0)}
	_, err := a.PutCopy(t.Context(), c, Manifest{}, Recipients{}, func(w io.Writer) error {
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
	var h interface{ ErrorHint() string }
	if !errors.Is(err, unix.ENOSPC) || !errors.As(err, &h) {
		t.Errorf("a store that is full: %v", err)
	}
	if len(f.objects) != 0 {
		t.Errorf("%d parts are left", len(f.objects))
	}
	if _, err := a.PutLog(t.Context(), []paxos.Entry{{Instance: 1, Kind: paxos.Noop}}, time.Unix(1, 0), Recipients{}); err != nil {
		t.Errorf("the log has no room: %v", err)
	}
}
