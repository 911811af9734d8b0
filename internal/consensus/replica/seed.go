package replica

import (
	"encoding/binary"
	"fmt"

	"github.com/phxsql/phxsql/paxos"
	"github.com/phxsql/phxsql/wal"
)

// Seed appends a value to the log, marks the value as chosen, and syncs the log. Use it to write
// the initial content of a new single-member group, after calling Install. Seed fails if the group
// has ever run.
func Seed(log SyncedLog, group wal.Group, value []byte) error {
	st, err := RecoverMetadata(log, group)
	if err != nil {
		return err
	}
	if len(st.Members.List) != 1 || st.Promised != (paxos.Ballot{}) {
		return fmt.Errorf("seed group %d: it is not a new group of one member", group)
	}
	e := paxos.Entry{Instance: st.Chosen + 1, Ballot: paxos.Ballot{Node: st.Members.List[0].ID}, Kind: paxos.Normal, Data: value}
	_, err = log.Append(
		wal.Record{Group: group, Kind: wal.KindEntry, Index: uint64(e.Instance), Payload: paxos.AppendEntry(nil, e)},
		wal.Record{Group: group, Kind: wal.KindState, Key: stateChosen, Payload: binary.LittleEndian.AppendUint64(nil, uint64(e.Instance))},
	)
	if err == nil {
		_, err = log.Sync()
	}
	if err != nil {
		return fmt.Errorf("seed group %d: %w", group, err)
	}
	return nil
}
