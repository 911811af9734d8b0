package peers

import (
	"fmt"
	"slices"
	"strings"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/consensus/transport"
	"github.com/phxsql/phxsql/paxos"
)

// Capability is a feature that an operation needs on all members.
type Capability struct {
	// Name is the feature's name in error messages. It follows the words "a release that does not
	// support".
	Name    string
	Feature Feature
	// DataOnly is set if witnesses do not need the feature.
	DataOnly bool
	// Strict is set if a member with unknown features counts as lacking this one. Such a member has been
	// down since the cluster began to record features, or since it was added.
	Strict bool
}

// Require returns the error old_release unless all members and joining nodes support the given capability.
// Each is judged by what it announced last, even if it is down and this process has never heard from it.
func (p *Peers) Require(c Capability) error {
	var old, down []string
	for _, m := range p.o.Known() {
		switch list, known := p.featuresOf(m.ID); {
		case slices.Contains(list, c.Feature), c.DataOnly && m.Role == paxos.Witness:
		case known:
			old = append(old, fmt.Sprint(m.ID))
		case c.Strict && m.Role != 0: // a joining node has no role
			down = append(down, fmt.Sprint(m.ID))
		}
	}
	lacks := "a release that does not support " + c.Name + ": "
	switch {
	case len(old) > 0:
		return api.Refused("old_release", "these members run "+lacks+strings.Join(old, ", "), "upgrade or remove them first")
	case len(down) > 0:
		return api.Refused("old_release", "these members are down, and may run "+lacks+strings.Join(down, ", "), "start or remove them first")
	}
	return nil
}

// ExplainOldRelease returns the error old_release if a call has failed because the member's release lacks the
// method. It returns any other error unchanged.
func ExplainOldRelease(err error) error {
	if transport.IsUnknownMethod(err) {
		return api.Refused("old_release", "a member runs a release that does not support this command: "+err.Error(), "upgrade PhxSQL on it first").Because(err)
	}
	return err
}
