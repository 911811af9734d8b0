package proxy

import "github.com/phxsql/phxsql/internal/proxy/state"

// refuseWrites is the stage that keeps a session of the read-only port from writing while the local server may be
// writable. At other times, the server itself refuses the writes.
func (d *dispatcher) refuseWrites() result {
	s, c := d.s, &d.command
	p := s.port.proxy
	if s.port.rw {
		return next()
	}
	local := p.opt.WritesLocally != nil && p.opt.WritesLocally()
	if !local && (p.opt.Writable == nil || !p.opt.Writable()) {
		return nextOrRefuse(c.EndForcedReadOnly(d))
	}
	return nextOrRefuse(c.RefuseWrites(d, p.opt.Programs, local, func() *state.Inventory { return p.inspections.local(s) }))
}
