package membership

import (
	"context"
	"fmt"
	"slices"

	"github.com/phxsql/phxsql/internal/cluster/capacity"
	"github.com/phxsql/phxsql/internal/consensus/transport"
	"github.com/phxsql/phxsql/internal/platform/telemetry"
	"github.com/phxsql/phxsql/paxos"
)

// After an operator has moved a member to another host, the member's handshake carries its new
// address, and a counter that increases with each move. The other members connect to that address
// immediately, and the leader commits the address to the log. From then on, the member's former
// data directory is rejected.

// move is a member's address, together with the number of times that the member has been moved.
type move struct {
	addr  string
	moves uint64
}

// latest returns m, updated with the newest address that the member has announced. The caller holds
// mu.
func (r *Roster) latest(m paxos.Member) paxos.Member {
	if to := r.moved[m.ID]; to.moves > m.Moves {
		m.Addr, m.Moves = to.addr, to.moves
	}
	return m
}

// checkAddress rejects a node that runs from an old data directory of a member that has moved to
// another host. Each data directory records how often its member has moved, and a directory is old
// if its count is lower than m.Moves. If the counts are equal and nonzero, the node is accepted
// only at the address m.Addr.
func checkAddress(m paxos.Member, h transport.Hello) error {
	if h.Peer != "" && (h.Moves < m.Moves || (h.Moves == m.Moves && m.Moves > 0 && h.Peer != m.Addr)) {
		return fmt.Errorf("member %d has moved to %s, but this node is at %s: %w", m.ID, m.Addr, h.Peer, transport.ErrDuplicateNode)
	}
	return nil
}

// NoteMove records the new address that a node announces in its handshake, if the node has moved,
// and connects to that address. The node must already have been admitted.
func (r *Roster) NoteMove(h transport.Hello) {
	r.mu.Lock()
	newer := h.Moves > r.moved[h.Node].moves
	if newer {
		r.moved[h.Node] = move{h.Peer, h.Moves}
	}
	r.mu.Unlock()
	if newer {
		r.connect()
	}
}

// Suggest records a possible address of another member. When several members are moved at once, the
// log has only their old addresses, so they need suggested addresses to find each other.
// Suggestions are used only until this node's own new address is committed to the log.
func (r *Roster) Suggest(id paxos.NodeID, addr string) {
	r.mu.Lock()
	changed := r.suggested[id] != addr
	r.suggested[id] = addr
	r.mu.Unlock()
	if changed {
		r.connect()
	}
}

// relocate updates the list in place, so that each member that has moved has its new address. The
// caller holds mu.
func (r *Roster) relocate(list []paxos.Member) {
	moving := slices.ContainsFunc(list, func(m paxos.Member) bool { return m.ID == r.o.Self && m.Moves < r.o.Binding.Moves })
	for i, m := range list {
		if addr := r.suggested[m.ID]; moving && addr != "" && r.moved[m.ID].moves == 0 {
			m.Addr = addr
		}
		list[i] = r.latest(m)
	}
}

// pendingMove finds a member whose move to a new address is not committed yet. It returns the
// member's record before the move and after the move.
func (r *Roster) pendingMove(ms paxos.Members) (from, to paxos.Member, ok bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, m := range ms.List {
		if to := r.latest(m); to != m {
			return m, to, true
		}
	}
	return from, to, false
}

// commitMove commits the new address of one member if this node is the leader. The caller retries
// after a failure.
func (s *Service) commitMove(ctx context.Context) {
	view := s.o.Group.Leader()
	from, to, ok := s.o.Roster.pendingMove(view.Members)
	if !ok || !view.Ready {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, changeTimeout)
	defer cancel()
	_, err := s.changeMembers(ctx, capacity.Change{}, func(ms paxos.Members) ([]paxos.Member, error) {
		list := slices.Clone(ms.List)
		k := slices.Index(list, from)
		if k < 0 {
			return list, nil
		}
		list[k] = to
		return list, s.o.Moving(ctx, hostOf(from.Addr), hostOf(to.Addr))
	})
	if err != nil {
		s.o.Logger.Warn("new address of a member not committed", telemetry.KeyMembers, fmt.Sprint(from.ID), telemetry.KeyError, err)
	}
}
