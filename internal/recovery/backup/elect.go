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
	// Chosen reports whether the setting backup.member names this member.
	Chosen bool
	// Sends reports whether the member is already the backup sender. Copying reports whether it is
	// taking a full backup.
	Sends, Copying bool
}

// Elect returns the member that should send the backups, or 0 if there is no candidate. In order of
// preference: a member that is taking a full backup, the follower named by backup.member, a
// follower that is already the sender, any other follower, the master. Members with the same view
// elect the same sender, and two concurrent senders are harmless.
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
