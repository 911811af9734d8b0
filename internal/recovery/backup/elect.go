package backup

import (
	"cmp"
	"slices"

	"github.com/phxsql/phxsql/paxos"
)

// Candidate is a member that could send the backups: it is running and has data.
type Candidate struct {
	ID     paxos.NodeID
	Master bool
	// Preferred reports whether the setting backup.member names this member.
	Preferred bool
	// IsSender reports whether the member is already the backup sender. Copying reports whether it
	// is taking a full backup.
	IsSender, Copying bool
}

// Elect returns the member that should send the backups, or 0 if there is no candidate. The order
// of preference is:
//
//  1. a member that is taking a full backup
//  2. the follower that backup.member names
//  3. a follower that is already the sender
//  4. any other follower
//  5. the master
//
// Members with the same view of the cluster elect the same sender. If their views differ, two
// members may send backups at the same time, which is harmless.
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
		case c.Preferred:
			return 1
		case c.IsSender:
			return 2
		}
		return 3
	}
	return slices.MinFunc(all, func(x, y Candidate) int {
		return cmp.Or(cmp.Compare(rank(x), rank(y)), cmp.Compare(x.ID, y.ID))
	}).ID
}
