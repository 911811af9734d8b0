package proxy

import (
	"fmt"
	"slices"

	"github.com/phxsql/phxsql/internal/mysql/wire"
	"github.com/phxsql/phxsql/internal/platform/socket"
)

// Killer translates the connection ID of a KILL only if the KILL is a statement of its own, with a
// simple operand. Any other KILL, such as one in a stored program, is called indirect: the proxy
// does not know its target. When a client sends an indirect KILL, the node that tracks that
// client's session state handles the KILL.

// announceIndirectKill is the stage that notifies all members before a command that may execute a KILL whose target
// the proxy does not know, for example in a stored program. It refuses the command if the KILL
// could end the wrong session. That risk exists if a read-write session has migrated, and one of
// its former connection IDs now belongs to a read-only session.
func (d *dispatcher) announceIndirectKill() result {
	s, p := d.s, d.s.port.proxy
	if !s.port.rw || !d.command.MayKill(p.opt.Programs) || (Killer{}).Handles(wire.ComQuery, nil, d.script()) {
		return next()
	}
	socket.HandOff(s.socket)
	ctx, cancel := s.context(membersTimeout)
	defer cancel()
	known := p.AnnounceKill(ctx, Kill{Indirect: true})
	former := map[uint32]bool{}
	for _, c := range known {
		former[c.Connection] = former[c.Connection] || c.Port == p.rw.name
	}
	i := slices.IndexFunc(known, func(c Client) bool { return c.Port == p.ro.name && former[c.Connection] })
	if i < 0 {
		return next()
	}
	return refuse(new(failure(codeNoSession, stateGeneral, fmt.Sprintf(
		"this statement can execute KILL, and connection ID %d can mean several sessions of the cluster;"+
			" send KILL as a statement of its own, or end the read-only session with 'phxsql sessions end %d:%[1]d'", known[i].Connection, known[i].Via))))
}

// expectIndirectKill is called before a KILL whose target the proxy does not know. Any running
// command could be the target, and a killed command must not be retried on another master. The
// method therefore disables retries for the current commands of this node's read-write clients.
//
// The result lets the caller detect ambiguous connection IDs. It lists the former IDs of those
// clients: the IDs that their sessions had before a migration. On the master, the result also lists
// the sessions of the read-only port, because no other session can now have a former ID.
func (p *Proxy) expectIndirectKill() (known []Client) {
	p.recallQueries()
	for _, s := range p.rw.all() {
		ids := p.rw.ids.of(s)
		s.mu.Lock()
		if !s.isForwarded() && s.ending == nil {
			s.kill.suspected = true
			for _, id := range ids {
				if id != s.handshake.Greeting.Connection {
					known = append(known, Client{Connection: id, Port: p.rw.name})
				}
			}
		}
		s.mu.Unlock()
	}
	if p.rw.routeFor(false).route.isRemote() {
		return known
	}
	return append(known, slices.DeleteFunc(p.Clients(), func(c Client) bool { return c.Port != p.ro.name })...)
}
