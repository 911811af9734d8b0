package journal

import (
	"fmt"
	"slices"
	"sort"

	"github.com/phxsql/phxsql/internal/mysql/gtid"
	"github.com/phxsql/phxsql/paxos"
)

// Limits of the index.
const (
	// checkpointBytes and checkpointInstances are the initial distance between checkpoints, in
	// bytes and in log entries. The distance doubles whenever the checkpoints reach their memory
	// limit, maxIndexCost. A reconnecting replica is served from the checkpoint before its
	// position, so a larger distance means that more of the log is read again.
	checkpointBytes     = 4 << 20
	checkpointInstances = 4096
	// maxIndexCost limits the memory of the index. The cost of an index is the number of intervals
	// in its GTID sets, plus checkpointCost for each checkpoint. One unit is about 16 bytes. At the
	// limit, every second checkpoint is dropped and the distance between checkpoints doubles. The
	// index of any log therefore uses at most about 16 MiB.
	maxIndexCost   = 1 << 20
	checkpointCost = 16
)

// checkpoint is the journal's state just before a log position. A checkpoint is immutable, except
// that Journal.undoVoided corrects it when an import cancels transactions.
type checkpoint struct {
	next       paxos.Instance // the first instance that is not in the state
	classifier classifier
	executed   *gtid.Set
	members    []byte // the newest membership, encoded
	bytes      uint64 // total size of the values processed so far
	// undecided is the instance at which the oldest undecided XA transaction begins, or 0 if there
	// is no such transaction. An XA transaction is undecided if it is prepared, but not yet
	// committed or rolled back.
	undecided paxos.Instance
	settings  *Settings // immutable
	disabled  *DisabledEvents
	files     Files
}

func (c *checkpoint) base() Base {
	return Base{
		Next: c.next, Executed: c.executed.Clone(), Epoch: c.classifier.epoch, Members: c.members, Settings: c.settings, Disabled: c.disabled,
		Files: c.files,
	}
}

func (c *checkpoint) cost() int { return checkpointCost + c.executed.Intervals() }

// index is a sparse list of checkpoints. Given a replica's GTID set, it finds the log position at
// which that replica must start reading. The first checkpoint is the journal's base.
type index struct {
	list   []checkpoint
	cost   int
	stride uint64 // multiplier for the distance between checkpoints

	bytes     uint64 // size of the values since the newest checkpoint
	instances uint64
	due       bool // forces a checkpoint, regardless of the distance
}

// note adds the size of a log value to the distance since the last checkpoint, and reports whether
// a new checkpoint is due.
func (x *index) note(bytes int) bool {
	x.bytes += uint64(bytes)
	x.instances++
	return x.due || x.bytes >= checkpointBytes*x.stride || x.instances >= checkpointInstances*x.stride
}

func (x *index) add(c checkpoint) {
	x.list = append(x.list, c)
	x.cost += c.cost()
	x.bytes = 0
	x.instances = 0
	x.due = false
	x.stride = max(x.stride, 1)
	if x.cost > maxIndexCost && len(x.list) > 2 {
		x.thin()
	}
}

// thin drops every second checkpoint, but keeps the first checkpoint.
func (x *index) thin() {
	kept := x.list[:0]
	x.cost = 0
	for i, c := range x.list {
		if i%2 == 0 {
			kept = append(kept, c)
			x.cost += c.cost()
		}
	}
	clear(x.list[len(kept):])
	x.list = kept
	x.stride *= 2
}

// forget drops the checkpoints that precede the log position first, but always keeps the newest
// checkpoint.
func (x *index) forget(first paxos.Instance) {
	n := 0
	for n < len(x.list)-1 && x.list[n].next < first {
		x.cost -= x.list[n].cost()
		n++
	}
	x.list = slices.Delete(x.list, 0, n)
}

// within returns the number of checkpoints that a server with the given GTID set has reached. A
// server has reached a checkpoint if it has all transactions before that checkpoint. The reached
// checkpoints always form a prefix of x.list.
func (x *index) within(set *gtid.Set) int {
	return sort.Search(len(x.list), func(i int) bool { return !set.ContainsSet(x.list[i].executed) })
}

// find returns the checkpoint at which a replica starts reading: the newest untrimmed checkpoint
// such that the replica has all transactions before it. The parameter ordered is the replica's GTID
// set without empty and errant transactions; see Journal.orderedGTIDs.
//
// If no checkpoint qualifies, the replica lacks the GTIDs of some trimmed transactions. There are
// two cases:
//
//   - The replica has a later transaction. It must then have executed the trimmed ones, and lost
//     only their GTIDs in a crash; see gaps.go and prepared.go. find returns the oldest untrimmed
//     checkpoint and the lost GTIDs. No lost GTID belongs to an XA transaction that is still
//     prepared, because such transactions are never trimmed.
//   - The replica has no later transaction, or one of the missing GTIDs is tagged. find returns a
//     *TrimmedError.
func (x *index) find(set, ordered *gtid.Set, first paxos.Instance) (at checkpoint, forgotten *gtid.Set, err error) {
	n := x.within(set)
	if n > 0 && x.list[n-1].next >= first {
		return x.list[n-1], &gtid.Set{}, nil
	}
	missing := x.missing(set, first)
	for _, c := range x.list {
		if c.next < first {
			continue
		}
		if c.executed.ContainsSet(ordered) || tagged(missing) {
			break
		}
		return c, missing, nil
	}
	return checkpoint{}, nil, &TrimmedError{First: first, Missing: missing}
}

// tagged reports whether the set contains a tagged GTID. An empty transaction with a tagged GTID
// can be built only from the original transaction's events. It therefore cannot be built after the
// original has been trimmed from the log.
func tagged(set *gtid.Set) bool {
	for s := range set.Sources() {
		if s.Tag != "" {
			return true
		}
	}
	return false
}

// missing returns the transactions that precede the oldest readable checkpoint and are not in the
// given GTID set.
func (x *index) missing(set *gtid.Set, first paxos.Instance) *gtid.Set {
	for _, c := range x.list {
		if c.next >= first {
			return c.executed.Minus(set)
		}
	}
	return &gtid.Set{}
}

// TrimmedError means that the log no longer contains transactions that a replica needs.
type TrimmedError struct {
	First   paxos.Instance // oldest instance that is kept
	Missing *gtid.Set      // trimmed transactions that the replica lacks
}

func (e *TrimmedError) Error() string {
	return fmt.Sprintf("find start in log: instances before %d are trimmed and the replica lacks %s from them; rebuild it from another member",
		e.First, e.Missing.Abbreviated())
}
