package events

import (
	"fmt"
	"maps"
	"slices"
	"strings"
)

// SessionOutcomes counts the outcomes of client sessions at a change of master. Clients that were
// connected to a node that failed are not counted.
type SessionOutcomes struct {
	// Migrated is the number of sessions that continued on the new master.
	Migrated uint64 `json:"migrated"`
	// Closed is the number of sessions that were closed, for each reason that prevented a
	// migration.
	Closed map[string]uint64 `json:"closed,omitempty"`
	// KeptLocks is the number of migrated sessions that kept their locks of GET_LOCK.
	KeptLocks uint64 `json:"kept_locks,omitempty"`
	// Replayed is the number of open transactions that continued on the new master.
	Replayed uint64 `json:"replayed,omitempty"`
	// RolledBack is the number of the other open transactions, for each reason that prevented a replay.
	RolledBack map[string]uint64 `json:"rolled_back,omitempty"`
}

// plus returns the sum. The receiver may be nil.
func (s *SessionOutcomes) plus(other SessionOutcomes) *SessionOutcomes {
	if s == nil {
		s = &SessionOutcomes{Closed: map[string]uint64{}, RolledBack: map[string]uint64{}}
	}
	s.Migrated += other.Migrated
	for reason, n := range other.Closed {
		s.Closed[reason] += n
	}
	s.KeptLocks += other.KeptLocks
	s.Replayed += other.Replayed
	for reason, n := range other.RolledBack {
		s.RolledBack[reason] += n
	}
	return s
}

// String lists the numbers of sessions, and of open transactions if there were any.
func (s *SessionOutcomes) String() string {
	text := fmt.Sprintf("%d migrated", s.Migrated)
	if s.KeptLocks > 0 {
		text += fmt.Sprintf(" (%d with named locks)", s.KeptLocks)
	}
	text += byReason("closed", s.Closed)
	if s.Replayed > 0 || len(s.RolledBack) > 0 {
		text += fmt.Sprintf("; open transactions: %d continued%s", s.Replayed, byReason("rolled back", s.RolledBack))
	}
	return text
}

func byReason(outcome string, counts map[string]uint64) string {
	var b strings.Builder
	for _, reason := range slices.Sorted(maps.Keys(counts)) {
		fmt.Fprintf(&b, ", %d %s (%s)", counts[reason], outcome, reason)
	}
	return b.String()
}
