package backup

import (
	"cmp"
	"slices"
	"time"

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
	Ability
}

const (
	// handoverDelay is how long another member must be more able than the sender before it takes over. It exceeds
	// accessTimeout and maxBackoff, so that an outage of the target for all members does not abort an upload.
	handoverDelay = 20 * time.Second
	// announceDelay applies while there is no sender. It lets all members announce that they know of a new target.
	announceDelay = 5 * time.Second
)

// Election chooses the member that sends the backups. Each member has one, and consults it every second.
type Election struct {
	consulted time.Time
	disputed  time.Time // since when obstacles have changed the result
}

// Sender returns the member with the least obstacle, or 0 if there is none yet. See rank for the order among equals.
func (e *Election) Sender(all []Candidate, now time.Time) paxos.NodeID {
	usual, best := usualAndBest(all)
	if usual.ID == best.ID || now.Sub(e.consulted) > announceDelay {
		e.disputed = now
	}
	e.consulted = now
	switch waited := now.Sub(e.disputed); {
	case usual.ID == best.ID:
	case usual.IsSender && waited < handoverDelay:
		return usual.ID
	case waited < announceDelay:
		return 0
	}
	return best.ID
}

// usualAndBest returns the most able member, and the one that it would replace because of an obstacle. If it
// replaces none, both are the same.
func usualAndBest(all []Candidate) (usual, best Candidate) {
	usual = first(all, rank)
	sending := slices.ContainsFunc(all, func(c Candidate) bool { return c.IsSender })
	all = slices.DeleteFunc(slices.Clone(all), func(c Candidate) bool { return sending && c.Unchecked && !c.IsSender })
	best = first(all, func(c Candidate) int {
		if c.IsSender && c.Obstacle >= CannotCopy { // it gives way only to a member that can do more
			return int(c.Obstacle) * ranks
		}
		return int(c.obstacle())*ranks + rank(c)
	})
	if sending {
		usual = first(slices.DeleteFunc(all, func(c Candidate) bool { return !c.IsSender }), rank)
	}
	if best.IsSender || usual.Obstacle <= best.Obstacle {
		return best, best
	}
	return usual, best
}

// obstacle considers that the master runs no test restores, although it may complete its full backup.
func (c Candidate) obstacle() Obstacle {
	if c.Master && !c.Copying {
		return max(c.Obstacle, CannotTest)
	}
	return c.Obstacle
}

// first returns the candidate with the lowest key and ID, or the zero value.
func first(all []Candidate, key func(Candidate) int) Candidate {
	if len(all) == 0 {
		return Candidate{}
	}
	return slices.MinFunc(all, func(x, y Candidate) int { return cmp.Or(cmp.Compare(key(x), key(y)), cmp.Compare(x.ID, y.ID)) })
}

// ranks is the number of results of rank.
const ranks = 5

// rank orders members that are equally able:
//
//  1. a member that is taking a full backup
//  2. the follower that backup.member names
//  3. a follower that is already the sender
//  4. any other follower
//  5. the master
//
// Members with the same view of the cluster elect the same sender. If their views differ, two
// members may send backups at the same time, which is harmless.
func rank(c Candidate) int {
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
