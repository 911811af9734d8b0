package backup

import (
	"cmp"
	"slices"

	"github.com/phxsql/phxsql/paxos"
)

// Candidate is a live member with data that could send the backups.
type Candidate struct {
	ID     paxos.NodeID
	Master bool
	// Chosen says that backup.member names it.
	Chosen bool
	// Sends says that it has the task already, Copying that it makes a copy.
	Sends, Copying bool
}

// Elect returns who has the task: who makes a copy ends it; the chosen follower goes before other
// followers, and those before the master; who has it keeps it. All members come to the same answer
// as soon as they know the same, and two at once do no harm. Zero: nobody can.
func Elect(all []Candidate) paxos.NodeID {
	if len(all) == 0 {
		return 0
	}
	rank := func(c Candidate) int {
		switch {
		case c.Copying:
			return 0
		case c.Master:
			return 4
		case c.Chosen:
			return 1
		case c.Sends:
			return 2
		}
		return 3
	}
	return slices.MinFunc(all, func(x, y Candidate) int {
		return cmp.Or(cmp.Compare(rank(x), rank(y)), cmp.Compare(x.ID, y.ID))
	}).ID
}
