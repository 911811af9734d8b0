package config

import (
	"fmt"
	"slices"
	"time"
)

// ReadPort configures what the read-only port does when the node's data is stale or unavailable.
type ReadPort struct {
	// Forward says when new sessions go to another member: ForwardNever, ForwardStale or ForwardMaster.
	Forward string `toml:"forward" scope:"cluster"`
	// MaxStaleness limits how stale a read on the read-only port may be, if no other freshness
	// requirement applies to it. 0 means no limit.
	MaxStaleness Duration `toml:"max_staleness" scope:"cluster"`
}

// ForwardKey and MaxStalenessKey are the keys of the fields of ReadPort.
const (
	ForwardKey      = "read_port.forward"
	MaxStalenessKey = "read_port.max_staleness"
)

// The values of ReadPort.Forward.
const (
	ForwardNever  = "never"
	ForwardStale  = "stale"  // while the node's data is stale or unavailable
	ForwardMaster = "master" // as with ForwardStale, and also while the node is the master
)

// minMaxStaleness is the lowest allowed value of ReadPort.MaxStaleness. A follower starts to
// forward its sessions to other members when its data's staleness reaches half of MaxStaleness.
// Even a healthy follower measures a staleness of up to about 1.5 seconds, so a lower value could
// cause needless forwarding.
const minMaxStaleness = 5 * time.Second

func (r *ReadPort) check(k *checker) {
	k.add(slices.Contains([]string{ForwardNever, ForwardStale, ForwardMaster}, r.Forward), ForwardKey,
		fmt.Sprintf("is %q, must be %s, %s or %s", r.Forward, ForwardNever, ForwardStale, ForwardMaster), "")
	k.add(r.MaxStaleness == 0 || (r.MaxStaleness.D() >= minMaxStaleness && r.MaxStaleness.D() <= time.Hour), MaxStalenessKey,
		fmt.Sprintf("is %v, must be between %v and 1h, or 0s for no limit", r.MaxStaleness, minMaxStaleness), "for a lower limit, set proxy.reads")
}
