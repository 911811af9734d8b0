package api

import (
	"fmt"
	"slices"
	"strings"
)

// OtherOwnerName names the refusal to end a maintenance that another operator has begun.
const OtherOwnerName = "other_owner"

// Hold is one owner's claim to keep a member out of service. The member returns when its last hold is released.
type Hold struct {
	// By is the owner. It is empty if the maintenance was begun through a release before 1.4.
	By string `json:"by,omitempty"`
	// Operation is the ID of the operation that has placed the hold, or 0.
	Operation uint64 `json:"operation,omitempty"`
	// ForRestart is set if that operation releases the hold after it has restarted the member.
	ForRestart bool `json:"for_restart,omitempty"`
}

// String names the owner.
func (h Hold) String() string {
	switch {
	case h.By == "":
		return "an operator"
	case h.ForRestart:
		return fmt.Sprintf("%s (for the restart in operation %d)", printable(h.By), h.Operation)
	}
	return printable(h.By)
}

// Holds returns the holds on the member.
func (m MemberStatus) Holds() []Hold {
	if m.Maintenance == nil {
		return nil
	}
	return m.Maintenance.Holds
}

// DescribeOwners names the owners of the holds, each once.
func DescribeOwners(holds []Hold) string {
	var owners []string
	for _, h := range holds {
		if !slices.Contains(owners, h.String()) {
			owners = append(owners, h.String())
		}
	}
	return strings.Join(owners, " and ")
}

// EndedBy returns the holds that an operator releases by ending a member's maintenance: the operator's own, or else
// those that may be the same person's. Holds without an owner are always included, and those of restarts never. It
// returns a refusal if the maintenance belongs only to others. A request without a name ends every maintenance.
func EndedBy(holds []Hold, by string) ([]Hold, error) {
	holds = slices.DeleteFunc(slices.Clone(holds), func(h Hold) bool { return h.ForRestart })
	isOwner := func(h Hold) bool { return h.By == by }
	if !slices.ContainsFunc(holds, isOwner) {
		isOwner = func(h Hold) bool { return parseOwner(h.By).mayBe(parseOwner(by)) }
	}
	own := slices.DeleteFunc(slices.Clone(holds), func(h Hold) bool { return by != "" && h.By != "" && !isOwner(h) })
	if len(own) == 0 && len(holds) > 0 {
		return nil, Refused(OtherOwnerName, "the maintenance belongs to "+DescribeOwners(holds)+", who may be about to stop the machine",
			"ask the owner to end it, or run 'phxsql maintenance end MEMBER --accept "+OtherOwnerName+"'")
	}
	return own, nil
}

// owner holds the parts of a name that identify a person. Those that the name lacks are empty.
type owner struct{ user, sudoUser, token string }

// parseOwner parses "user@host (sudo NAME) (token NAME)", whose last two parts are optional. A program that does not
// report its user has the name "token NAME"; see Caller.Sign.
func parseOwner(by string) (o owner) {
	if token, ok := strings.CutPrefix(by, "token "); ok {
		return owner{token: token}
	}
	by, token, _ := strings.Cut(by, " (token ")
	by, sudoUser, _ := strings.Cut(by, " (sudo ")
	o.user, _, _ = strings.Cut(by, "@")
	o.sudoUser = strings.TrimSuffix(sudoUser, ")")
	o.token = strings.TrimSuffix(token, ")")
	return o
}

// mayBe reports whether two owners have a part in common, and differ in none that both have.
func (o owner) mayBe(other owner) bool {
	var agree bool
	for _, part := range [][2]string{{o.user, other.user}, {o.sudoUser, other.sudoUser}, {o.token, other.token}} {
		if part[0] == "" || part[1] == "" {
			continue
		}
		if agree = part[0] == part[1]; !agree {
			break
		}
	}
	return agree
}
