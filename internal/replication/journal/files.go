package journal

import (
	"encoding/json"
	"errors"
	"fmt"
	"strconv"
	"time"

	"github.com/phxsql/phxsql/internal/mysql/binlog"
	"github.com/phxsql/phxsql/internal/mysql/gtid"
	"github.com/phxsql/phxsql/internal/replication/entry"
	"github.com/phxsql/phxsql/paxos"
)

// The log as a whole can be read like the binary log of one server, which has files and
// positions. They follow from nothing but the transactions that count, so they are the same on
// all members: a file begins with the first transaction of each master, and with the first one
// behind fileSize.

// fileSize is from which size on a file is followed by another one.
const fileSize = 128 << 20

// FilesKey is the key of the settings at which a file begins. Its value is the file's number,
// far above that of any file before. It is for members that began from a state without files:
// see Files.
const FilesKey = "binlog.file"

// FileName is what readers call a file.
func FileName(number uint64) string { return fmt.Sprintf("binlog.%06d", number) }

// Files is how far the files have come at a place of the log. The zero value is not known: the
// beginning of the log was trimmed by a release that did not know files. It is never changed.
type Files struct {
	Number   uint64    // of the newest file, from 1
	End      uint64    // the position behind its last transaction
	Epoch    uint64    // of its last transaction
	Previous *gtid.Set // everything that counts before the file; not changed

	start uint64 // the position of its first transaction
}

// newFile is a file without a transaction.
func newFile(number, epoch uint64, previous *gtid.Set) Files {
	start := binlog.MagicSize + len(FileHead(nil, "", 0, previous))
	return Files{Number: number, End: uint64(start), Epoch: epoch, Previous: previous, start: uint64(start)}
}

// FileHead appends what stands in a file before its first transaction: the format description and
// the GTIDs of earlier files. It has no time of its own, as members make it at different times.
func FileHead(b []byte, serverVersion string, serverID uint32, previous *gtid.Set) []byte {
	at := len(b)
	b = binlog.AppendFormatDescription(b, serverVersion, serverID, time.Time{}, time.Time{}, uint32(binlog.MagicSize), 0)
	return binlog.AppendPreviousGTIDs(b, previous.AppendBinary(nil), serverID, time.Time{}, uint32(binlog.MagicSize+len(b)-at))
}

// Start is the position of the file's first transaction.
func (f Files) Start() uint64 { return f.start }

// Place is where the next transaction is, unless another file begins with it. In a file without a
// transaction it is the beginning.
func (f Files) Place() Place {
	if f.End == f.start {
		return Place{f.Number, uint64(binlog.MagicSize)}
	}
	return Place{f.Number, f.End}
}

// with returns the files with one more transaction of an epoch, which has size bytes. Executed is
// everything that counts before it.
func (f Files) with(size, epoch uint64, executed *gtid.Set) Files {
	if f.Number == 0 {
		return f
	}
	if f.End > f.start && (f.End >= fileSize || epoch != f.Epoch) {
		f = newFile(f.Number+1, epoch, executed.Clone())
	}
	f.Epoch = epoch
	f.End += size
	return f
}

// settled returns the files behind a change of the settings that counts.
func (f Files) settled(c entry.Change, epoch uint64, executed *gtid.Set) Files {
	n, err := strconv.ParseUint(c.Set[FilesKey], 10, 63)
	if err != nil || n <= f.Number {
		return f
	}
	return newFile(n, epoch, executed.Clone())
}

// filesState is how files are kept when the log is trimmed.
type filesState struct {
	Number   uint64 `json:"number"`
	End      uint64 `json:"end"`
	Epoch    uint64 `json:"epoch"`
	Previous string `json:"previous"`
}

// Encode returns the files as they are kept when the log is trimmed, nil if they are not known.
func (f Files) Encode() []byte {
	if f.Number == 0 {
		return nil
	}
	b, err := json.Marshal(filesState{f.Number, f.End, f.Epoch, f.Previous.String()})
	if err != nil {
		panic(fmt.Sprintf("journal: encode files: %v", err)) // numbers and a text
	}
	return b
}

// DecodeFiles reads what Encode has written.
func DecodeFiles(b []byte) (Files, error) {
	if len(b) == 0 {
		return Files{}, nil
	}
	var s filesState
	if err := json.Unmarshal(b, &s); err != nil {
		return Files{}, fmt.Errorf("decode files: %w", err)
	}
	previous, err := gtid.ParseSet(s.Previous)
	if err != nil {
		return Files{}, fmt.Errorf("decode files: %w", err)
	}
	f := newFile(s.Number, s.Epoch, previous)
	if f.Number == 0 || s.End < f.start {
		return Files{}, errors.New("decode files: no number, or an end before the beginning")
	}
	f.End = s.End
	return f, nil
}

// File is a whole file of the cluster's binlog.
type File struct{ Number, Size uint64 }

// binlogFiles are the files of the cluster's binlog. The journal's mu guards them.
type binlogFiles struct {
	files Files
	ended []File // those before the newest one that can be read whole
}

// setFiles takes in how far the files are now.
func (b *binlogFiles) setFiles(f Files) {
	if old := b.files; old.Number != 0 && old.Number != f.Number {
		b.ended = append(b.ended, File{old.Number, old.End})
	}
	b.files = f
}

// forgetFiles drops the files that begin before the oldest state that is kept, which is at.
func (b *binlogFiles) forgetFiles(at Files) {
	n := 0
	for ; n < len(b.ended) && !at.before(b.ended[n].Number); n++ {
	}
	b.ended = append([]File(nil), b.ended[n:]...)
}

// before reports whether all of a file follows.
func (f Files) before(number uint64) bool {
	return f.Number != 0 && (f.Number < number || f.Number == number && f.End == f.start)
}

// Binlog is the cluster's binlog as it can be read here.
type Binlog struct {
	Files    []File // the last one is the newest; it may lack its beginning if it is the only one
	Executed *gtid.Set
	Purged   *gtid.Set // what cannot be read here any more
}

// Binlog returns what of the files can be read here. There are none while they are not known.
func (j *Journal) Binlog() Binlog {
	first := j.log.First()
	j.mu.Lock()
	defer j.mu.Unlock()
	b := Binlog{Executed: j.executed.Clone(), Purged: j.executed.Clone()}
	if j.files.Number != 0 {
		b.Files = append(append(b.Files, j.ended...), File{j.files.Number, j.files.End})
	}
	if c := j.index.readable(first); c != nil {
		b.Purged = c.executed.Clone()
	}
	return b
}

// readable returns the oldest state with files whose log is still there, or nil.
func (x *index) readable(first paxos.Instance) *checkpoint {
	for i := range x.list {
		if c := &x.list[i]; c.next >= first && c.files.Number != 0 {
			return c
		}
	}
	return nil
}
