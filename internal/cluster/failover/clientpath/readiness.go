package clientpath

import (
	"slices"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/proxy"
)

const refusalPrefix = "new clients cannot connect: "

// refusal returns why the findings should keep new clients away from this node, or "".
func (e *evidence) refusal(found []finding) string {
	othersServe := slices.ContainsFunc(e.others, func(m api.MemberStatus) bool { return m.Clients.Serves && m.State != api.StateWitness })
	for _, f := range found {
		if f.level == failed || (f.level > unimpaired && !f.shared && othersServe) {
			return refusalPrefix + f.name
		}
	}
	return ""
}

// notReady returns why new clients should stay away, or "". The port is a value of api.ReadinessQuery.Port.
func (e *evidence) notReady(port string) string {
	switch port {
	case "":
		return e.refusal(e.faults())
	case api.CombinedPorts:
		found := e.faults()
		if e.notReady(PortRO) == "" { // writers would fare no better at another node, and readers need this one
			found = slices.DeleteFunc(found, func(f finding) bool { return f.shared })
		}
		return e.refusal(found)
	}
	i := slices.IndexFunc(e.ports, func(p portEvidence) bool { return p.name == port })
	if i < 0 {
		return "the port is not open"
	}
	if p := e.ports[i]; port == PortRO && p.fault != nil && (p.confirmed || p.fault.Cause == proxy.CauseNoRoute) {
		return refusalPrefix + string(p.fault.Cause)
	}
	only := *e
	only.ports = e.ports[i : i+1]
	if port == PortRO {
		only.rw = nil
	} else {
		only.ro = nil
	}
	return e.refusal(only.faults())
}
