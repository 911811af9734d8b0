package replica

import (
	"encoding/binary"
	"errors"
	"fmt"
	"time"

	"github.com/phxsql/phxsql/paxos"
	"github.com/phxsql/phxsql/wal"
)

// Recover reads the state of a group from its log.
func Recover(log Reader, group wal.Group) (paxos.State, error) {
	st, err := RecoverMetadata(log, group)
	if err != nil {
		return st, err
	}
	if err := checkFirstInstance(log, group, st.Chosen); err != nil {
		return st, err
	}
	st.Entries, err = recoverVotes(log, group, st.Chosen)
	return st, err
}

// recoverVotes reads this member's votes. A vote is a log entry that the member has accepted but
// does not know to be chosen.
func recoverVotes(log Reader, group wal.Group, chosen paxos.Instance) ([]paxos.Entry, error) {
	var votes []paxos.Entry
	_, last := log.Bounds(group)
	for i := uint64(chosen) + 1; i <= last; i++ {
		e, err := ReadEntry(log, group, paxos.Instance(i))
		if errors.Is(err, wal.ErrNotFound) {
			continue
		}
		if bad := new(wal.CorruptError); errors.As(err, &bad) {
			return nil, damagedError(group, err)
		}
		if err != nil {
			return nil, fmt.Errorf("recover group %d: %w", group, err)
		}
		votes = append(votes, e)
	}
	return votes, nil
}

// checkFirstInstance returns an error if votes (accepted entries) are missing at the beginning of
// the log. Entries are written without gaps, so each instance before the first entry was either
// trimmed or lost. Only chosen entries are trimmed. If a missing instance comes after the newest
// chosen instance, this member has therefore lost a vote. Paxos is unsafe if a member forgets a
// vote.
func checkFirstInstance(log Reader, group wal.Group, chosen paxos.Instance) error {
	first, last := log.Bounds(group)
	if first <= last && paxos.Instance(first) > chosen+1 {
		return damagedError(group, fmt.Errorf("the log begins at instance %d, but only instances through %d are known to be chosen", first, chosen))
	}
	return nil
}

// RecoverMetadata is like Recover but does not read the entries, so it succeeds even if entries are
// damaged. It returns the promised ballot, the newest chosen instance, the membership, and the
// duration of the longest lease that this member has granted.
func RecoverMetadata(log Reader, group wal.Group) (paxos.State, error) {
	var st paxos.State
	if b, ok := log.State(group, stateBallot); ok {
		if len(b) != 16 {
			return st, fmt.Errorf("recover group %d: promise of %d bytes", group, len(b))
		}
		st.Promised = paxos.Ballot{Round: binary.LittleEndian.Uint64(b), Node: paxos.NodeID(binary.LittleEndian.Uint64(b[8:]))}
	}
	if b, ok := log.State(group, stateChosen); ok {
		if len(b) != 8 {
			return st, fmt.Errorf("recover group %d: chosen mark of %d bytes", group, len(b))
		}
		st.Chosen = paxos.Instance(binary.LittleEndian.Uint64(b))
	}
	if b, ok := log.State(group, stateLease); ok {
		if len(b) != 8 {
			return st, fmt.Errorf("recover group %d: lease duration of %d bytes", group, len(b))
		}
		st.Lease = time.Duration(binary.LittleEndian.Uint64(b))
		if st.Lease <= 0 || st.Lease > paxos.MaxLease {
			return st, fmt.Errorf("recover group %d: invalid lease duration %v, the limit is %v", group, st.Lease, paxos.MaxLease)
		}
	}
	newest := paxos.Instance(0)
	for _, key := range []uint8{stateMembers, stateSnapshot} {
		at, ms, err := readMembers(log, group, key)
		if err != nil {
			return st, err
		}
		if at > newest {
			newest, st.Members = at, ms
		}
		st.Chosen = max(st.Chosen, at)
	}
	if kept := log.Trimmed(group); kept > 0 {
		st.Chosen = max(st.Chosen, paxos.Instance(kept-1)) // trimmed entries count as chosen, because only chosen entries are trimmed
	}
	return st, nil
}

// readMembers reads a stored membership and the instance after which it is valid. It returns zero
// values if no membership is stored.
func readMembers(log Reader, group wal.Group, key uint8) (paxos.Instance, paxos.Members, error) {
	b, ok := log.State(group, key)
	if !ok {
		return 0, paxos.Members{}, nil
	}
	if len(b) < 8 {
		return 0, paxos.Members{}, fmt.Errorf("recover group %d: membership of %d bytes", group, len(b))
	}
	ms, err := paxos.DecodeMembers(b[8:])
	if err != nil {
		return 0, paxos.Members{}, fmt.Errorf("recover group %d: %w", group, err)
	}
	return paxos.Instance(binary.LittleEndian.Uint64(b)), ms, nil
}

// ReadEntry reads an entry of a group from its log. It does not need a running Replica.
func ReadEntry(log Reader, group wal.Group, i paxos.Instance) (paxos.Entry, error) {
	b, err := log.Read(group, uint64(i))
	if err != nil {
		return paxos.Entry{}, fmt.Errorf("read instance %d: %w", i, err)
	}
	e, err := paxos.DecodeEntry(b)
	if err != nil {
		return paxos.Entry{}, fmt.Errorf("read instance %d: %w", i, err)
	}
	return e, nil
}

// SyncedLog is a Log that can be synced, as Install requires.
type SyncedLog interface {
	Log
	Sync() (wal.LSN, error)
}

// Install records in a group's log that the application has restored a snapshot, and syncs the log.
// The argument through is the last instance that the snapshot covers, and ms is the membership at
// that instance. The log continues after that instance. The member's promised ballot is kept. The
// group must not be running; for a running group, see Replica.Install.
//
// Install writes a single record, so the installation is atomic even in a crash. Damage to the
// entries that the snapshot covers does not matter, because the next Open trims those entries. If
// an accepted entry after the snapshot cannot be read, Install fails and changes nothing.
func Install(log SyncedLog, group wal.Group, through paxos.Instance, ms paxos.Members) error {
	if err := ms.Check(); err != nil {
		return fmt.Errorf("install snapshot through %d: %w", through, err)
	}
	st, err := RecoverMetadata(log, group)
	if err == nil && st.Chosen >= through {
		err = fmt.Errorf("chosen is %d: %w", st.Chosen, ErrOldSnapshot)
	}
	if err == nil {
		err = checkFirstInstance(log, group, through)
	}
	if err == nil {
		_, err = recoverVotes(log, group, through)
	}
	if err != nil {
		return fmt.Errorf("install snapshot through %d: %w", through, err)
	}
	end := binary.LittleEndian.AppendUint64(nil, uint64(through))
	if _, err := log.Append(wal.Record{Group: group, Kind: wal.KindState, Key: stateSnapshot, Head: end, Payload: ms.Encode()}); err != nil {
		return fmt.Errorf("install snapshot through %d: %w", through, err)
	}
	if _, err := log.Sync(); err != nil {
		return fmt.Errorf("install snapshot through %d: %w", through, err)
	}
	return nil
}

// trimBelowSnapshot trims the entries that a snapshot covers, chosen or not.
func trimBelowSnapshot(log Log, group wal.Group) {
	if b, ok := log.State(group, stateSnapshot); ok {
		log.TrimBelow(group, binary.LittleEndian.Uint64(b)+1)
	}
}

// snapshotPending reports whether the log already has a stateSnapshot record for a snapshot that
// ends at the given instance. Such a record exists if an earlier Install appended it, but could not
// sync the log because the disk was full.
func snapshotPending(log Reader, group wal.Group, through paxos.Instance) bool {
	b, ok := log.State(group, stateSnapshot)
	return ok && paxos.Instance(binary.LittleEndian.Uint64(b)) == through
}

// Install records that the application has restored a snapshot, while the member is running. It
// shuts down this replica and returns a new one, which continues after the snapshot. It also
// returns the results of the old replica's pending proposals.
//
// If the member is the leader or already has everything that the snapshot covers, Install returns
// ErrOldSnapshot and the member keeps running. After wal.ErrNoSpace, the call may be repeated.
// After any other error, the log must be reopened.
func (r *Replica) Install(log SyncedLog, cfg paxos.Config, through paxos.Instance, ms paxos.Members, now paxos.Time) (*Replica, []Answer, error) {
	if chosen := r.core.Chosen(); chosen >= through || r.core.Leadership().Leader == r.self {
		return nil, nil, fmt.Errorf("install snapshot through %d, chosen is %d: %w", through, chosen, ErrOldSnapshot)
	}
	if err := r.rewriteVotes(through); err != nil {
		return nil, nil, fmt.Errorf("install snapshot through %d: %w", through, err)
	}
	err := Install(log, r.group, through, ms)
	if errors.Is(err, ErrOldSnapshot) && snapshotPending(log, r.group, through) {
		_, err = log.Sync()
	}
	if err != nil {
		return nil, nil, err
	}
	next, err := Open(log, r.group, cfg, now)
	if err != nil {
		return nil, nil, err
	}
	next.Step(now, paxos.Event{Kind: paxos.EventLease, Lease: r.core.LeaseLength()})
	if r.guard != nil {
		r.guard.attach(next, now)
	}
	return next, r.Abandon(), nil
}

// rewriteVotes repairs the damaged votes (accepted entries) that follow the given instance in the
// log. It appends intact copies from the memory of the Paxos core. Install calls rewriteVotes
// before it opens a new replica, because the new replica can read the votes only from disk.
func (r *Replica) rewriteVotes(through paxos.Instance) error {
	_, last := r.log.Bounds(r.group)
	for i := through + 1; uint64(i) <= last; i++ {
		_, err := ReadEntry(r.log, r.group, i)
		if bad := new(wal.CorruptError); !errors.As(err, &bad) {
			continue
		}
		e, ok := r.core.Accepted(i)
		if !ok {
			return damagedError(r.group, err)
		}
		if err := r.append(&e); err != nil {
			return err
		}
	}
	return nil
}
