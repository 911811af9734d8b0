package peers

import (
	"fmt"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/consensus/transport"
	"github.com/phxsql/phxsql/internal/platform/release"
)

// AtLeast reports whether all members run the given release or a later one. Once true, it stays
// true, because members of an earlier release are then refused.
func (p *Peers) AtLeast(v release.Number) bool { return p.o.Version == nil || p.o.Version() >= v }

// Require returns the error old_release unless AtLeast is true. The error names what was requested.
func (p *Peers) Require(v release.Number, what string) error {
	if p.AtLeast(v) {
		return nil
	}
	return api.Refused("old_release", fmt.Sprintf("%s needs cluster version %d, and not all members have been upgraded", what, v),
		"upgrade and start all members, or remove those that are down")
}

// AllUpgraded reports whether all members and joining nodes are running this release or a later
// one. A member that is down does not count, because it can have returned to the previous release.
func (p *Peers) AllUpgraded() bool {
	for _, id := range p.Others() {
		if a, alive := p.Alive(id); !alive || a.Release < release.Current {
			return false
		}
	}
	return true
}

// Admit refuses a node whose release is below the cluster's version. A node that is too new for
// this one refuses by the same rule.
func (p *Peers) Admit(h transport.Hello) error {
	number := p.releaseOf(h)
	switch {
	case number < release.Previous:
		return fmt.Errorf("node %d runs a release before PhxSQL %s, and an upgrade cannot skip a release: %w",
			h.Node, release.PreviousName, transport.ErrWrongRelease)
	case number < release.Current && p.AtLeast(number+1):
		return fmt.Errorf("node %d runs PhxSQL %s, but the cluster has completed its upgrade from that release: %w",
			h.Node, release.PreviousName, transport.ErrWrongRelease)
	}
	return nil
}
