package proxy

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/phxsql/phxsql/internal/mysql/wire"
	"github.com/phxsql/phxsql/internal/platform/socket"
	"github.com/phxsql/phxsql/internal/proxy/lifecycle"
	"github.com/phxsql/phxsql/internal/proxy/protocol"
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
	if !d.command.MayKill(p.opt.Programs) || (Killer{}).Handles(wire.ComQuery, nil, d.script()) {
		return next()
	}
	former := map[uint32]bool{}
	d.observer = &killObserver{Observer: d.observer, former: former}
	if !s.port.rw {
		return next()
	}
	socket.HandOff(s.socket)
	ctx, cancel := s.context(membersTimeout)
	defer cancel()
	known := p.AnnounceKill(ctx, Kill{Indirect: true})
	for _, c := range known {
		if c.Port == p.rw.name && c.Busy && mayPassID(d.command.Executed(), c.Connection) {
			return refuse(new(failure(wire.CodeNoSuchThread, stateGeneral, fmt.Sprintf(
				"this statement can execute KILL, and the command of connection %d is waiting in the proxy; send KILL as a statement of its own",
				c.Connection))))
		}
		former[c.Connection] = former[c.Connection] || c.Port == p.rw.name
	}
	i := slices.IndexFunc(known, func(c Client) bool { return c.Port == p.ro.name && former[c.Connection] })
	if i < 0 {
		return next()
	}
	return refuse(new(failure(wire.CodeNoSuchThread, stateGeneral, fmt.Sprintf(
		"this statement can execute KILL, and connection ID %d can mean several sessions of the cluster;"+
			" send KILL as a statement of its own, or end the read-only session with 'phxsql session end %d:%[1]d'", known[i].Connection, known[i].Via))))
}

// mayPassID reports whether a text has a connection ID as a number, or has a variable or a parameter, which could hold it.
func mayPassID(text string, id uint32) bool {
	numbers := strings.FieldsFunc(text, func(r rune) bool { return r < '0' || r > '9' })
	return strings.ContainsAny(text, "@?") || slices.Contains(numbers, fmt.Sprint(id))
}

// waitsWhileMasterServes reports whether the command is held for a reason that does not also hold a KILL.
func (c *currentCommand) waitsWhileMasterServes() bool {
	return c.Reason == lifecycle.Switchover || c.Reason == lifecycle.Permit || c.Reason == lifecycle.PermitDuringDrain
}

// killObserver adds a remedy to the error of an indirect KILL, if the server does not know the target by
// the ID that the client has used.
type killObserver struct {
	protocol.Observer
	former map[uint32]bool // true for the IDs that sessions of the read-write port had earlier
}

// Failed implements protocol.Observer.
func (o *killObserver) Failed(e *wire.Error) *wire.Error {
	e = o.Observer.Failed(e)
	if e.Code != wire.CodeNoSuchThread && e.Code != wire.CodeKillDenied {
		return e
	}
	id, err := strconv.ParseUint(e.Message[strings.LastIndexByte(e.Message, ' ')+1:], 10, 31)
	if err != nil || (id < firstHandshakeID && !o.former[uint32(id)]) {
		return e
	}
	return new(failure(e.Code, e.State, e.Message+" (hint: only the proxy knows this ID; send KILL as a query of its own)"))
}

// expectIndirectKill is called before a KILL whose target the proxy does not know. Any running
// command could be the target, and a killed command must not be retried on another master. The
// method therefore disables retries for the current commands of this node's read-write clients.
//
// The result lets the caller detect ambiguous connection IDs. It lists the former IDs of those
// clients: the IDs that their sessions had before a migration. For a session whose command waits in the proxy, where such a
// KILL cannot reach it, the result has all IDs, with Client.Busy set. On the master, the result also lists
// the sessions of the read-only port, because no other session can now have a former ID.
func (p *Proxy) expectIndirectKill() (known []Client) {
	defer p.recallQueries()
	for _, s := range p.rw.all() {
		ids := p.rw.ids.of(s)
		s.mu.Lock()
		if !s.isForwarded() && s.ending == nil {
			s.kill.indirectAt = time.Since(started)
			held := s.dispatcher.current.waitsWhileMasterServes()
			for _, id := range ids {
				if held || id != s.handshake.Greeting.Connection {
					known = append(known, Client{Connection: id, Port: p.rw.name, Busy: held})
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
