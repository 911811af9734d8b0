package transport

import (
	"errors"
	"fmt"
)

// A cloned machine has a member's key, log and configuration, and can even resolve the member's host name to
// itself. The only difference is that the other members do not find it at that address. A process is therefore
// unconfirmed until another node has connected to it. Members refuse its connections until then, so they never learn
// of a clone's IP address.

var errUnconfirmed = errors.New("no member has reached this process at its address yet " +
	"(if this persists, check DNS and the firewall, or fork a cloned machine)")

// RequireConfirmation keeps this process out of its cluster until another node has connected to it. Call it before
// Start.
func (t *Transport) RequireConfirmation() { t.unconfirmed.Store(true) }

// checkConfirmed refuses an unconfirmed process, and dials its member's address at once. If the process is there,
// its next attempt succeeds.
func (t *Transport) checkConfirmed(h Hello) error {
	if !h.Unconfirmed || t.opt.Self().Cluster == "" { // a node without a cluster knows no addresses
		return nil
	}
	if p := (*t.peers.Load())[h.Node]; p != nil {
		p.retryNow()
	}
	return fmt.Errorf("admit node %d of %s: %w", h.Node, h.Peer, errUnconfirmed)
}
