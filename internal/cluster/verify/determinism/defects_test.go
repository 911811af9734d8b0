package determinism

import "testing"

func TestTransactionIsCheckedForDeadlockAgainAfterReconnect(t *testing.T) {
	a := &Amender{conflicts: map[uint32]uint64{}}
	if !a.noteConflicts(7, 1) || a.noteConflicts(7, 1) {
		t.Error("only the first transaction after a lock conflict needs the check")
	}
	a.Reconnected()
	if !a.noteConflicts(7, 1) {
		t.Error("the check is skipped after a reconnect")
	}
}
