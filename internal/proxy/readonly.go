package proxy

import "github.com/phxsql/phxsql/internal/proxy/state"

// refuseWrites keeps a session of the read-only port from writing while the local server may be
// writable. At other times, the server itself refuses the writes.
func (d *dispatcher) refuseWrites(c *state.Command) error {
	s := d.s
	p := s.port.proxy
	if s.port.rw {
		return nil
	}
	local := p.opt.WritesLocally != nil && p.opt.WritesLocally()
	if !local && (p.opt.Writable == nil || !p.opt.Writable()) {
		return c.EndForcedReadOnly(d)
	}
	return c.RefuseWrites(d, p.opt.Programs, local, func() *state.Inventory { return p.inspections.local(s) })
}
