package replica

import (
	"encoding/binary"
	"fmt"

	"github.com/phxsql/phxsql/paxos"
	"github.com/phxsql/phxsql/wal"
)

// ForceMembership forces a new membership on a stopped group, without the consent of a majority of
// the old members. Use it when that majority is permanently lost. Every entry that this member has
// accepted stays in the log, and the new members complete the consensus on those entries. Chosen
// values in this member's log therefore stay chosen. Values that only the lost members had are
// lost.
//
// The new membership takes effect immediately, and replaces memberships that were proposed but not
// chosen. It is also appended to the log as an entry, so that readers of the log see the change.
func ForceMembership(log SyncedLog, group wal.Group, ms paxos.Members) error {
	if err := ms.Check(); err != nil {
		return fmt.Errorf("recreate group %d: %w", group, err)
	}
	st, err := Recover(log, group)
	if err != nil {
		return fmt.Errorf("recreate group %d: %w", group, err)
	}
	if st.Chosen == 0 || st.Members.Blank() {
		return fmt.Errorf("recreate group %d: no value was ever chosen in it", group)
	}
	data := ms.Encode()
	last, ballot := st.Chosen, st.Promised
	var recs []wal.Record
	put := func(e paxos.Entry) {
		recs = append(recs, wal.Record{Group: group, Kind: wal.KindEntry, Index: uint64(e.Instance), Payload: paxos.AppendEntry(nil, e)})
	}
	for _, e := range st.Entries {
		last = e.Instance
		if e.Kind == paxos.Membership {
			e.Data = data
			put(e)
		}
	}
	put(paxos.Entry{Instance: last + 1, Ballot: ballot, Kind: paxos.Membership, Data: data})
	// This record activates the new membership, so it must follow the entries. If a crash cuts off
	// some of the entries, this record is lost too, and the old membership stays in effect.
	recs = append(recs, wal.Record{
		Group: group, Kind: wal.KindState, Key: stateMembers,
		Head: binary.LittleEndian.AppendUint64(nil, uint64(st.Chosen)), Payload: data,
	})
	// Reset the saved state of the guard, which detects lost state and diverged logs. What the
	// guard knows about other members applies only to the old membership.
	recs = append(recs, new(guardRecord).record(group))
	if _, err := log.Append(recs...); err != nil {
		return fmt.Errorf("recreate group %d: %w", group, err)
	}
	if _, err := log.Sync(); err != nil {
		return fmt.Errorf("recreate group %d: %w", group, err)
	}
	return nil
}
