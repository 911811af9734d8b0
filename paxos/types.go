package paxos

import (
	"fmt"
	"time"
)

// NodeID identifies a member of a group. It is not an address and is never reused for another
// machine. Zero means no member.
type NodeID uint64

// Instance is a position in the log, starting at 1. Instance 0 precedes the first entry.
type Instance uint64

// Group names one of the logs that a process replicates.
type Group uint32

// Ballot is a Paxos proposal number. A member that has promised a ballot rejects requests with
// lower ballots. The zero ballot is below every ballot that a proposer can own.
type Ballot struct {
	Round uint64
	Node  NodeID
}

// Less reports whether b is ordered before o.
func (b Ballot) Less(o Ballot) bool {
	if b.Round != o.Round {
		return b.Round < o.Round
	}
	return b.Node < o.Node
}

// IsZero reports whether b is the zero ballot, which precedes all others.
func (b Ballot) IsZero() bool { return b == Ballot{} }

// String formats the ballot as "round.node".
func (b Ballot) String() string { return fmt.Sprintf("%d.%d", b.Round, b.Node) }

// Time is a reading of the node's own clock, measured from any fixed point since boot. The clock
// must keep running during a suspend (CLOCK_BOOTTIME). Times are never compared between nodes.
type Time time.Duration

// Add returns t moved by d.
func (t Time) Add(d time.Duration) Time { return t + Time(d) }

// EntryKind determines how the data of an entry is interpreted.
type EntryKind uint8

// The kinds of entries. The data of a Normal entry belongs to the application.
const (
	Noop       EntryKind = 1 // fills an instance; no data
	Normal     EntryKind = 2 // the application's value
	Membership EntryKind = 3 // the data is an encoded Members; phase 1 must be repeated for the instances after this entry
)

// String returns the name of the kind.
func (k EntryKind) String() string {
	switch k {
	case Noop:
		return "noop"
	case Normal:
		return "normal"
	case Membership:
		return "membership"
	}
	return fmt.Sprintf("kind(%d)", uint8(k))
}

// Entry is a value at an instance together with the ballot under which it was
// accepted. Data is never modified after the entry is created.
type Entry struct {
	Instance Instance
	Ballot   Ballot
	Kind     EntryKind
	Data     []byte
}

func (e Entry) size() int { return len(e.Data) + entryOverhead }

// entryOverhead is the number of bytes that are added to each entry's size when memory and message
// limits are checked. Even an empty entry thus counts toward a limit in bytes, so the limit also
// bounds the number of entries. For example, with the default Config.MaxInflight, a MsgPromise
// never has more than MaxMessageEntries entries.
const entryOverhead = 64

// RecordKind is the type of a Record.
type RecordKind uint8

// The kinds of records.
const (
	// RecordPromise stores the promised ballot. The ballot is stored separately from the entries,
	// and never decreases.
	RecordPromise RecordKind = 1
	// RecordAccept stores an accepted entry.
	RecordAccept RecordKind = 2
	// RecordChosen stores the instance through which everything is known to be chosen. It is a hint
	// that saves work after a restart, and never needs a sync of its own.
	RecordChosen RecordKind = 3
	// RecordMembers stores a membership together with the instance at which it was chosen.
	// Everything through that instance is chosen and was recorded earlier. The membership and its
	// instance share one record, so that a crash cannot separate them.
	RecordMembers RecordKind = 4
	// RecordLease stores the duration of the longest lease that the member may have granted. After
	// a restart, the member rejects all candidates for at least that long. Like the promised
	// ballot, the duration is stored separately from the entries. The record must be durable before
	// a lease of that duration is granted. A shorter duration replaces it only after all longer
	// leases have expired.
	RecordLease RecordKind = 5
)

// Record is a state change to persist. Records are persisted in the order given.
type Record struct {
	Kind   RecordKind
	Ballot Ballot   // RecordPromise
	Entry  Entry    // RecordAccept
	Chosen Instance // RecordChosen, RecordMembers

	Members Members       // RecordMembers
	Lease   time.Duration // RecordLease
}

// State is the persisted state from which a node starts: the result of replaying its records.
type State struct {
	Promised Ballot
	Chosen   Instance
	// Lease is the longest lease that the node may have granted before the restart, or 0 if the log
	// has no RecordLease. Older releases wrote no RecordLease, and always granted Config.Lease.
	Lease time.Duration
	// Members is the newest membership at or before the instance Chosen. It is empty if the node
	// has never learned a membership.
	Members Members
	// Entries are the accepted entries above Chosen, ascending; holes are
	// allowed.
	Entries []Entry
}
