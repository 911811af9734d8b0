package replica

import (
	"bytes"
	"errors"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/phxsql/phxsql/paxos"
	"github.com/phxsql/phxsql/vfs"
	"github.com/phxsql/phxsql/wal"
)

// firstRelease returns a file system with a log in the format of this project's first release. The
// log comes from the leader of a single-member group whose process was killed. It has 24 values of
// increasing size, and the last value contains zeros. Instances below 4 are trimmed.
func firstRelease(t *testing.T) *vfs.Mem {
	t.Helper()
	mem := vfs.NewMem()
	names, err := filepath.Glob("testdata/first-release/*.wal")
	if err != nil || len(names) != 3 {
		t.Fatalf("the segments are %v, %v", names, err)
	}
	for _, name := range names {
		b, err := os.ReadFile(name)
		if err != nil {
			t.Fatal(err)
		}
		f, err := mem.Create("/log/" + filepath.Base(name))
		if err != nil {
			t.Fatal(err)
		}
		if _, err := f.WriteAt(b, 0); err != nil {
			t.Fatal(err)
		}
		if err := errors.Join(f.Sync(), f.Close()); err != nil {
			t.Fatal(err)
		}
	}
	if err := mem.SyncDir("/log"); err != nil {
		t.Fatal(err)
	}
	return mem
}

func checkFirstRelease(t *testing.T, l *wal.Log) {
	t.Helper()
	st, err := Recover(l, 0)
	if err != nil || st.Chosen < 25 || st.Promised.Less(paxos.Ballot{Round: 3, Node: 1}) ||
		string(st.Members.Encode()) != `{"cluster":"old","members":[{"id":1,"role":1}]}` {
		t.Fatalf("Recover = %+v, %v", st, err)
	}
	if first, last := l.Bounds(0); first != 4 || last < 26 {
		t.Fatalf("the log has %d to %d", first, last)
	}
	for i := paxos.Instance(4); i <= 26; i++ {
		e, err := ReadEntry(l, 0, i)
		if err != nil || e.Kind != paxos.Normal || !bytes.HasPrefix(e.Data, []byte("value ")) {
			t.Fatalf("instance %d is %v, %v", i, e, err)
		}
	}
	if e, _ := ReadEntry(l, 0, 26); len(e.Data) != 25*9+1203 || !bytes.HasSuffix(e.Data, []byte("\x00end")) {
		t.Fatalf("the last value has %d bytes", len(e.Data))
	}
}

// TestLogFromFirstReleaseIsReadable checks that a log written by the first release opens without
// loss, and that a member can continue from it.
func TestLogFromFirstReleaseIsReadable(t *testing.T) {
	mem := firstRelease(t)
	l := openLog(t, mem)
	checkFirstRelease(t, l)
	r := open(t, l)
	now := paxos.Time(10 * time.Second)
	r.Step(now, paxos.Event{Kind: paxos.EventCandidacy, Able: true})
	var chosenAt paxos.Instance
	for range 20 {
		r.Step(now, paxos.Event{Kind: paxos.EventTick})
		flush(t, r, now)
		syncAll(t, l, r, now)
		if r.Core().Leadership().Ready && chosenAt == 0 {
			r.Propose(now, []byte(strings.Repeat("new ", 1000)), func(i paxos.Instance, err error) {
				if err != nil {
					t.Error(err)
				}
				chosenAt = i
			})
			for _, w := range append(flush(t, r, now).Answers, syncAll(t, l, r, now).Answers...) {
				w.Deliver()
			}
		}
	}
	if chosenAt <= 26 {
		t.Fatalf("the new value is chosen at %d", chosenAt)
	}
	mem.Kill()
	l = openLog(t, mem)
	checkFirstRelease(t, l)
	if e, err := ReadEntry(l, 0, chosenAt); err != nil || len(e.Data) != 4000 {
		t.Fatalf("the new value is %v, %v", e, err)
	}
}

// TestTornWriteIsDetectedInFirstReleaseFormat simulates a torn write by zeroing one sector of the
// last write batch. Normally, the batch header records how many sectors of the batch are all zeros,
// and recovery detects a torn write by counting them again. The project's first release did not
// record that number, but recovery must still discard the torn batch.
func TestTornWriteIsDetectedInFirstReleaseFormat(t *testing.T) {
	mem := firstRelease(t)
	const last = "/log/000000000003.wal"
	f, err := mem.OpenReadWrite(last)
	if err != nil {
		t.Fatal(err)
	}
	b := make([]byte, 8<<10)
	if _, err := f.ReadAt(b, 0); err != nil && !errors.Is(err, io.EOF) {
		t.Fatal(err)
	}
	at := int64(bytes.Index(b, []byte("value 24"))) + vfs.SectorSize
	if _, err := f.WriteAt(make([]byte, vfs.SectorSize), at&^(vfs.SectorSize-1)); err != nil {
		t.Fatal(err)
	}
	if err := f.Sync(); err != nil {
		t.Fatal(err)
	}
	l := openLog(t, mem)
	if _, last := l.Bounds(0); last != 25 {
		t.Errorf("the log ends at %d, want 25", last)
	}
}
