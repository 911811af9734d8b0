package journal

import (
	"errors"
	"fmt"
	"hash/crc32"
	"slices"
	"strconv"
	"testing"

	"github.com/phxsql/phxsql/internal/harness/memlog"
	"github.com/phxsql/phxsql/internal/mysql/gtid"
	"github.com/phxsql/phxsql/internal/replication/entry"
	"github.com/phxsql/phxsql/paxos"
)

// recorder is a Visitor that records what it receives as lines of text.
type recorder struct {
	lines []string
	size  uint64
	sum   uint32
}

func (r *recorder) File(f Files) error {
	r.lines = append(r.lines, fmt.Sprintf("file %d:%d behind %v", f.Number, f.Start(), f.Previous))
	return nil
}

func (r *recorder) Transaction(t *entry.Txn, at Position) (bool, error) {
	r.lines = append(r.lines, fmt.Sprintf("%v at %d:%d", t.GTID, at.File, at.Pos))
	r.size, r.sum = 0, 0
	return true, nil
}

func (r *recorder) Events(b []byte) error {
	r.size += uint64(len(b))
	r.sum = crc32.Update(r.sum, crc32.IEEETable, b)
	return nil
}

func (r *recorder) Committed(t *entry.Txn) error {
	if r.size != t.Size {
		return fmt.Errorf("%v has %d bytes, %d were read", t.GTID, t.Size, r.size)
	}
	r.lines = append(r.lines, fmt.Sprintf("  %d bytes, %x", r.size, r.sum))
	return nil
}

// readAll reads everything from a position on.
func readAll(t *testing.T, j *Journal, from Position) []string {
	t.Helper()
	r, err := j.ReadAt(from)
	if err != nil {
		t.Fatalf("read from %v: %v", from, err)
	}
	var all recorder
	if err := r.Read(t.Context(), &all); err != nil {
		t.Fatalf("read from %v: %v", from, err)
	}
	return all.lines
}

// distinctTransactions returns transactions whose bytes depend on their number and position.
func distinctTransactions(size int, gnos ...int64) *entry.Value {
	v := memlog.Transactions(1, size, gnos...)
	for i := range v.Events {
		v.Events[i] = byte((i + int(gnos[0])) % 251)
	}
	return v
}

// failoverLog returns a log with successive masters, large transactions, void values of a deposed
// master, and duplicate transactions.
func failoverLog(t *testing.T) *memlog.Log {
	t.Helper()
	l := memlog.New(t)
	var vs []entry.Value
	for n := int64(1); n < 70; n += 4 {
		vs = append(vs, *distinctTransactions(100+int(n), n, n+1, n+2))
		large, offset := distinctTransactions(73_000, n+3), uint64(0)
		for events := range slices.Chunk(large.Events, 9000) {
			end := offset + uint64(len(events))
			vs = append(vs, entry.Value{Kind: entry.Chunk, Txns: large.Txns, Offset: offset, Events: events, Last: end == large.Txns[0].Size})
			offset = end
		}
	}
	epoch := uint64(0)
	for i, v := range vs {
		if i%11 == 0 {
			epoch++
			l.Add(&entry.Value{Kind: entry.Epoch, Epoch: epoch, Node: 1})
		}
		if (v.Kind == entry.Chunk && v.Offset == 0) || v.Kind == entry.Transactions {
			late := v // a void value from the previous master
			late.Epoch, late.Node = epoch-1, 1
			l.Add(&late)
		}
		v.Epoch, v.Node = epoch, 1
		l.Add(&v)
		if i%5 == 0 && v.Kind == entry.Transactions {
			l.Add(&v) // a duplicate
		}
	}
	return l
}

// Three members must serve the same files, positions and bytes: a member with a trimmed log, a
// member that joined late, and a member with the whole log.
func TestBinlogIsTheSameOnAllMembers(t *testing.T) {
	whole := failoverLog(t)
	l := memlog.New(t)
	j := New(l, Base{}, quiet())
	for i := paxos.Instance(1); i <= whole.Chosen(); i++ { // add a checkpoint at every possible position
		e, err := whole.Read(i)
		if err != nil {
			t.Fatal(err)
		}
		l.Append(e)
		j.index.due = true
		if err := j.Advance(t.Context()); err != nil {
			t.Fatal(err)
		}
	}
	all := readAll(t, j, Position{1, 4})
	if n := len(j.Binlog().Files); n < 5 {
		t.Fatalf("only %d files: the test shows little", n)
	}
	for i := range j.index.list {
		base := j.index.list[i].base()
		var err error
		if base.Files, err = DecodeFiles(base.Files.Encode()); err != nil {
			t.Fatal(err)
		}
		late := memlog.New(t)
		for k := range l.Chosen() {
			e, err := l.Read(k + 1)
			if err != nil {
				t.Fatal(err)
			}
			late.Append(e)
		}
		late.Trim(base.Next)
		j2 := New(late, base, quiet())
		if err := j2.Advance(t.Context()); err != nil {
			t.Fatal(err)
		}
		if got := readAll(t, j2, Position{base.Files.Number, base.Files.End}); !slices.Equal(got, all[len(all)-len(got):]) {
			t.Fatalf("from instance %d it reads\n%v\nnot\n%v", base.Next, got, all[len(all)-len(got):])
		}
		listed := j2.Binlog()
		_, err = j2.ReadAt(Position{listed.Files[0].Number, 4})
		if listed.Partial != (err != nil) || j.Binlog().Partial {
			t.Fatalf("from instance %d it lists %+v, and the first file begins with %v", base.Next, listed, err)
		}
		if got, want := j2.Binlog(), j.Binlog(); !got.Executed.Equal(want.Executed) || got.Files[len(got.Files)-1] != want.Files[len(want.Files)-1] {
			t.Fatalf("from instance %d it ends at %+v, want %+v", base.Next, got, want)
		} else if !got.Purged.Equal(base.Executed) || !want.Purged.Empty() {
			t.Fatalf("from instance %d it lacks %v, want %v; the whole log lacks %v", base.Next, got.Purged, base.Executed, want.Purged)
		}
	}
}

// A reader returns a TrimmedError if the log is trimmed past its position.
func TestReaderFailsWhenLogIsTrimmed(t *testing.T) {
	l := failoverLog(t)
	j := New(l, Base{}, quiet())
	if err := j.Advance(t.Context()); err != nil {
		t.Fatal(err)
	}
	r, err := j.ReadAt(Position{1, 4})
	if err != nil {
		t.Fatal(err)
	}
	l.Trim(9)
	var trimmed *TrimmedError
	if err := r.Read(t.Context(), &recorder{}); !errors.As(err, &trimmed) || trimmed.First != 9 {
		t.Errorf("it reads %v", err)
	}
}

// A member may not know the current binary log file and position. After the setting FilesKey starts
// a new file, that member must report the same files and positions as all other members.
func TestStartingNewBinlogFileGivesAllMembersSamePositions(t *testing.T) {
	l := failoverLog(t)
	old := New(l, Base{}, quiet())
	if err := old.Advance(t.Context()); err != nil {
		t.Fatal(err)
	}
	base := old.Newest()
	base.Next = old.next
	base.Executed = old.Executed()
	base.Epoch = old.Epoch()
	base.Files = Files{}
	late := New(l, base, quiet())
	if _, err := late.ReadAt(Position{1, 4}); err == nil {
		t.Fatal("a member without files reads them")
	}
	c := entry.Change{Set: map[string]string{string(FilesKey): strconv.Itoa(1000)}}
	text, err := c.Encode()
	if err != nil {
		t.Fatal(err)
	}
	l.Add(&entry.Value{Kind: entry.Settings, Epoch: base.Epoch.Number, Node: 1, Events: text})
	v := *distinctTransactions(77, 501)
	v.Epoch, v.Node = base.Epoch.Number, base.Epoch.Node
	l.Add(&v)
	for _, j := range []*Journal{old, late} {
		if err := j.Advance(t.Context()); err != nil {
			t.Fatal(err)
		}
	}
	want := readAll(t, old, Position{1000, 4})
	if got := readAll(t, late, Position{1000, newFile(1000, 0, base.Executed).End}); len(got) != 2 || !slices.Equal(got, want[len(want)-2:]) {
		t.Errorf("got %v, want %v", got, want)
	}
}

func TestBinlogRotatesAtSizeLimitOrNewEpoch(t *testing.T) {
	f, set := newFile(1, 1, &gtid.Set{}), &gtid.Set{}
	for _, c := range []struct{ size, file uint64 }{{fileSize - f.start - 1, 1}, {1, 1}, {5 << 30, 2}, {9, 3}, {9, 3}} {
		if f = f.with(c.size, 1, set); f.Number != c.file {
			t.Fatalf("a transaction of %d bytes is in file %d, want %d", c.size, f.Number, c.file)
		}
	}
	if f = f.with(7, 2, set); f.Number != 4 || f.End != f.start+7 {
		t.Errorf("after a new master: %+v", f)
	}
}
