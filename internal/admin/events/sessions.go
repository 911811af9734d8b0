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
}

// plus returns the sum. The receiver may be nil.
func (s *SessionOutcomes) plus(other SessionOutcomes) *SessionOutcomes {
	if s == nil {
		s = &SessionOutcomes{Closed: map[string]uint64{}}
	}
	s.Migrated += other.Migrated
	for reason, n := range other.Closed {
		s.Closed[reason] += n
	}
	return s
}

// String lists the number of migrated sessions, and of closed sessions by reason.
func (s *SessionOutcomes) String() string {
	parts := []string{fmt.Sprintf("%d migrated", s.Migrated)}
	for _, reason := range slices.Sorted(maps.Keys(s.Closed)) {
		parts = append(parts, fmt.Sprintf("%d closed (%s)", s.Closed[reason], reason))
	}
	return strings.Join(parts, ", ")
}
