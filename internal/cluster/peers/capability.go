package peers

import (
	"fmt"
	"strings"
	"time"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/paxos"
)

// Capability is a feature that members of earlier releases lack.
type Capability struct {
	// Name is the feature's name in error messages. It follows the words "a release that does not
	// support".
	Name string
	// Has reports whether the sender of an announcement supports the feature.
	Has func(Announcement) bool
	// DataOnly is set if witnesses do not need the feature.
	DataOnly bool
	IfDown   DownPolicy
}

// DownPolicy determines how Require treats a member that is down.
type DownPolicy uint8

// The values of DownPolicy.
const (
	IgnoreDown    DownPolicy = iota // the member is not checked
	UseLastKnown                    // the member's last announcement decides; without one, the member lacks the feature
	AssumeLacking                   // the member counts as lacking the feature, because it can restart with any release
)

// Require returns the error old_release unless all other members support the given capability.
func (p *Peers) Require(c Capability) error {
	var old, down []string
	now := time.Now()
	for _, m := range p.o.Group.Leader().Members.List {
		if m.ID == p.o.Self || (c.DataOnly && m.Role == paxos.Witness) {
			continue
		}
		switch a, age, known := p.Get(m.ID, now); {
		case known && (age < AliveFor || c.IfDown == UseLastKnown):
			if !c.Has(a) {
				old = append(old, fmt.Sprint(m.ID))
			}
		case c.IfDown != IgnoreDown:
			down = append(down, fmt.Sprint(m.ID))
		}
	}
	lacks := "a release that does not support " + c.Name + ": "
	switch {
	case len(old) > 0:
		return api.Refused("old_release", "these members run "+lacks+strings.Join(old, ", "), "upgrade them first")
	case len(down) > 0:
		return api.Refused("old_release", "these members are down, and may run "+lacks+strings.Join(down, ", "), "start or remove them first")
	}
	return nil
}
