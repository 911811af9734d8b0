package journal

import (
	"log/slog"
	"maps"
	"slices"
	"sync/atomic"

	"github.com/phxsql/phxsql/internal/mysql/gtid"
	"github.com/phxsql/phxsql/paxos"
)

const (
	// snapshotBytes is the number of log bytes between two snapshots of the journal's state. The
	// snapshot that is persisted is the second newest, not the newest. After a restart, the journal
	// therefore rereads at least snapshotBytes of the log, and reports those entries to its
	// observers again.
	snapshotBytes = 256 << 20
	// snapshotCheckpoints is the number of newest checkpoints that a snapshot keeps. It also keeps
	// about as many older checkpoints, evenly spaced.
	snapshotCheckpoints = 128
)

// Snapshot is the state that a journal has derived from the log up to an instance. It lets a
// restarted node continue from that instance instead of rereading the whole retained log. It
// includes checkpoints at earlier positions, so that lagging replicas can still resume there. A
// Snapshot is immutable.
type Snapshot struct {
	Checkpoints []Checkpoint // ascending; the last one is the position of the snapshot
	Before      *gtid.Set    // the executed GTID set when the newest epoch began
	Empty       *gtid.Set    // the transactions without changes
	Epochs      []paxos.Instance
	Prepared    map[string]paxos.Instance // undecided XA transactions
	Files       []File                    // the binary log files, except the newest
}

// Checkpoint is an element of the index in a Snapshot.
type Checkpoint struct {
	Base
	Bytes     uint64         // total size of the values before the checkpoint, counted from an arbitrary origin
	Undecided paxos.Instance // see Journal.Undecided
}

// Next is the first instance that the snapshot does not cover.
func (s *Snapshot) Next() paxos.Instance { return s.Checkpoints[len(s.Checkpoints)-1].Next }

// newSnapshot returns a snapshot of the journal's state. The journal must just have added a
// checkpoint. The caller holds mu.
func newSnapshot(j *Journal) *Snapshot {
	s := &Snapshot{Before: j.before, Empty: j.empty.Clone(), Epochs: slices.Clone(j.epochs), Prepared: maps.Clone(j.open), Files: slices.Clone(j.ended)}
	list := j.index.list
	if list[len(list)-1].next != j.next { // the checkpoint just added was dropped again when the index was thinned
		return nil
	}
	distance := (j.bytes - list[0].bytes) / snapshotCheckpoints
	var kept *checkpoint
	for i := range list {
		c := &list[i]
		if kept == nil || c.bytes-kept.bytes >= distance || len(list)-i <= snapshotCheckpoints || (kept.files.Number == 0 && c.files.Number != 0) {
			s.Checkpoints, kept = append(s.Checkpoints, Checkpoint{c.base(), c.bytes, c.undecided}), c
		}
	}
	return s
}

// Snapshots holds the latest two snapshots of a journal.
type Snapshots struct {
	older atomic.Pointer[Snapshot]
	newer *Snapshot // guarded by the journal's mu, like the fields below
	at    uint64    // the value of Journal.bytes when the newer snapshot was taken
	every uint64
}

// ToStore returns the snapshot to persist for a later FromSnapshot, or nil. The journal keeps its
// latest two snapshots, and this is the older one; see snapshotBytes.
func (x *Snapshots) ToStore() *Snapshot { return x.older.Load() }

func (x *Snapshots) due(bytes uint64) bool { return bytes-x.at >= x.every }

func (x *Snapshots) add(s *Snapshot) {
	if s != nil {
		x.older.Store(x.newer)
		x.newer, x.at = s, s.Checkpoints[len(s.Checkpoints)-1].Bytes
	}
}

// FromSnapshot is like New, but resumes from a snapshot of the journal's state instead of reading
// the log from base.Next. The snapshot must come from the same log. It is ignored in three cases:
// it is nil, it is ahead of the chosen log, or base.Next does not lie between its first and last
// checkpoints.
func FromSnapshot(log Log, base Base, s *Snapshot, logger *slog.Logger) *Journal {
	atBase := New(log, base, logger)
	atBase.reread = log.Chosen()
	if s == nil {
		return atBase
	}
	oldest := atBase.index.list[0]
	after := slices.IndexFunc(s.Checkpoints, func(c Checkpoint) bool { return c.Next > oldest.next })
	if after < 1 || s.Next()-1 > log.Chosen() {
		return atBase
	}
	var x index
	oldest.bytes = s.Checkpoints[after-1].Bytes
	x.add(oldest)
	for _, c := range s.Checkpoints[after:] {
		x.add(checkpoint{
			next: c.Next, classifier: classifier{epoch: c.Epoch}, executed: c.Executed, members: c.Members, bytes: c.Bytes, undecided: c.Undecided,
			settings: c.Settings, disabled: c.Disabled, files: c.Files,
		})
	}
	last := s.Checkpoints[len(s.Checkpoints)-1]
	j := New(log, last.Base, logger)
	j.index = x
	j.bytes = last.Bytes
	j.before = s.Before
	j.epochs = slices.Clone(s.Epochs)
	j.empty, j.ended = s.Empty.Clone(), slices.Clone(s.Files)
	j.empty.Subtract(oldest.executed)
	j.reread = atBase.reread
	j.forgetFiles(oldest.files)
	maps.Copy(j.open, s.Prepared)
	j.Snapshots.add(s)
	logger.Info("journal resumed", "instance", j.next)
	return j
}
