package paxos

import (
	"encoding/json"
	"fmt"
	"sort"
)

// Role says what a member does.
type Role uint8

// The roles of members.
const (
	Voter   Role = 1 // votes, may lead
	Witness Role = 2 // votes and keeps the log, never leads
	Learner Role = 3 // receives the log, does not vote
)

// Member is one member of a group.
type Member struct {
	ID   NodeID `json:"id"`
	Role Role   `json:"role"`
	// Log is the random ID that was generated when the member's write-ahead log was created. If the
	// member later presents a different ID, it has lost that log, and with it its promises.
	Log string `json:"log,omitempty"`
	// Addr is the address at which peers reach the member. Changing it is a membership change.
	Addr string `json:"addr,omitempty"`
	// Name is a human-readable label.
	Name string `json:"name,omitempty"`
	// Moves counts how often Addr has changed. A process that is started from an old copy of the
	// member's disk has an earlier address and a lower count. The count thus distinguishes that
	// process from the real member.
	Moves uint64 `json:"moves,omitempty"`
	// Recovery is the ID of the member's latest request to be allowed to vote again. A member stops
	// voting when it has lost its stored promises or votes; see EventAbstain.
	Recovery uint64 `json:"recovery,omitempty"`
}

// Votes reports whether the member counts for quorums.
func (m Member) Votes() bool { return m.Role == Voter || m.Role == Witness }

// Members is the membership of a group, stored as a value in its log. The zero value means that no
// membership is known yet.
type Members struct {
	// Cluster is the identity that all members share.
	Cluster string   `json:"cluster"`
	List    []Member `json:"members"` // ascending by ID
}

// Find returns the member with the given id.
func (ms Members) Find(id NodeID) (Member, bool) {
	i := sort.Search(len(ms.List), func(i int) bool { return ms.List[i].ID >= id })
	if i < len(ms.List) && ms.List[i].ID == id {
		return ms.List[i], true
	}
	return Member{}, false
}

// Blank reports whether the membership is empty, that is, not yet known.
func (ms Members) Blank() bool { return len(ms.List) == 0 }

// Quorum is the number of voters that make a majority.
func (ms Members) Quorum() int {
	n := 0
	for _, m := range ms.List {
		if m.Votes() {
			n++
		}
	}
	return n/2 + 1
}

// Encode returns the membership as the data of an entry. It uses JSON because such entries are rare
// and people read them in log dumps.
func (ms Members) Encode() []byte {
	b, err := json.Marshal(ms)
	if err != nil {
		panic(fmt.Sprintf("paxos: encode membership: %v", err)) // plain strings and numbers: cannot fail
	}
	return b
}

// DecodeMembers decodes and validates a membership.
func DecodeMembers(b []byte) (Members, error) {
	var ms Members
	if err := json.Unmarshal(b, &ms); err != nil {
		return Members{}, fmt.Errorf("decode membership: %w: %w", err, ErrMalformed)
	}
	return ms, ms.Check()
}

// MaxMembers limits the size of a group.
const MaxMembers = 64

// Check returns an error unless the members are sorted by ID, have valid roles, number at most
// MaxMembers, and include at least one Voter.
func (ms Members) Check() error {
	voters := 0
	for i, m := range ms.List {
		switch {
		case m.ID == 0:
			return fmt.Errorf("check membership: member id 0: %w", ErrMalformed)
		case i > 0 && ms.List[i-1].ID >= m.ID:
			return fmt.Errorf("check membership: members not ascending by id: %w", ErrMalformed)
		case m.Role < Voter || m.Role > Learner:
			return fmt.Errorf("check membership: role %d: %w", m.Role, ErrMalformed)
		}
		if m.Role == Voter {
			voters++
		}
	}
	if voters == 0 {
		return fmt.Errorf("check membership: no voter: %w", ErrMalformed)
	}
	if len(ms.List) > MaxMembers {
		return fmt.Errorf("check membership: %d members, limit %d: %w", len(ms.List), MaxMembers, ErrMalformed)
	}
	return nil
}
