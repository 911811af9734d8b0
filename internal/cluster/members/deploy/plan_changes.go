package deploy

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/admin/config"
	"github.com/phxsql/phxsql/internal/mysql/install"
	"github.com/phxsql/phxsql/paxos"
)

// planChanges plans for hosts of which at least one has the data of a node.
func (p *plan) planChanges() {
	for _, m := range p.machines {
		p.checkHostWithData(m)
	}
	if p.cluster == nil && len(p.faults) == 0 {
		p.fault(nil, "the cluster has no master", "see 'phxsql status' on a member")
	}
	if len(p.faults) > 0 {
		return
	}
	var others []*machine
	for _, m := range p.machines {
		if p.isMember(m) {
			p.members = append(p.members, m)
		} else {
			others = append(others, m)
		}
	}
	// The first member receives the requests.
	slices.SortStableFunc(p.members, func(a, b *machine) int { return p.rank(a) - p.rank(b) })
	if len(p.members) == 0 {
		p.fault(nil, "no listed host has completed its join", "list the cluster's running members too")
		return
	}
	p.checkSecrets(slices.Concat(p.members, others))
	p.chooseSeries()
	p.planJoins(others)
	p.checkMembers()
	p.checkBackupKey()
}

// rank orders the members by their suitability for receiving requests and for being imitated.
func (p *plan) rank(m *machine) int {
	switch {
	case m.Status == nil:
		return 2
	case p.memberByID(m.ID).Role == witness:
		return 1
	}
	return 0
}

// checkHostWithData refuses a host whose data does not belong to a running node of the cluster.
func (p *plan) checkHostWithData(m *machine) {
	const reuse = "to use the host again, stop its service and move its data directory away"
	switch {
	case !m.HasData:
	case m.Status == nil:
		p.fault(m, fmt.Sprintf("it has the data of node %d, which does not respond", m.ID), "start its service, or omit the host; "+reuse)
	case p.cluster == nil:
	case m.Status.Cluster != p.cluster.Cluster && (m.Joining == nil || m.Status.Cluster != ""):
		p.fault(m, "it belongs to another cluster, "+m.Status.Cluster, "list the hosts of one cluster")
	case p.memberByID(m.ID) == nil && m.Joining == nil:
		p.fault(m, fmt.Sprintf("it has the data of node %d, which was removed from the cluster", m.ID), "omit the host; "+reuse)
	}
}

// isMember reports whether a host has a member that has completed its join. Just after the creation
// of a cluster, the log of a member can still be empty.
func (p *plan) isMember(m *machine) bool {
	member := p.memberByID(m.ID)
	if member == nil || m.Joining != nil {
		return false
	}
	return m.HasData || (m.Running && member.Alive && member == p.memberAt(m) && member != p.replaced())
}

// replaced returns the member that --replace names, or nil.
func (p *plan) replaced() *api.MemberStatus {
	if p.o.Replace == "" {
		return nil
	}
	named, err := api.FindMember(p.cluster.Members, p.o.Replace)
	if err == nil {
		return p.memberByID(named.ID)
	}
	// While a host replaces a member with the same name, the name is ambiguous.
	for _, m := range p.machines {
		if m.Joining != nil {
			return p.memberByID(m.Joining.Replace)
		}
	}
	return nil
}

// chooseSeries selects the earliest series that a member runs, as setup does.
func (p *plan) chooseSeries() {
	series := ""
	for _, member := range p.cluster.Members {
		if s := install.Series(member.Engine.Version); s != "" && member.Role != witness && (series == "" || install.NewerSeries(series, s)) {
			series = s
		}
	}
	if p.series != "" && p.series != series {
		p.fault(nil, "the cluster runs MySQL "+series, "omit --series; 'phxsql engine upgrade' upgrades MySQL")
	}
	p.series = series
}

// planJoins plans the nodes of the hosts that are not members yet.
func (p *plan) planJoins(machines []*machine) {
	old := p.replaced()
	if p.o.Replace != "" && !p.checkReplacement(old, machines) {
		return
	}
	used := map[paxos.NodeID]bool{}
	for _, member := range p.cluster.Members {
		used[member.ID] = true
	}
	for _, m := range machines {
		if m.Joining != nil {
			used[m.ID] = true
		}
	}
	for _, m := range machines {
		id := m.ID
		if m.Joining == nil {
			id = slices.Max(slices.Collect(maps.Keys(used))) + 1
			used[id] = true
		}
		p.joiners = append(p.joiners, p.newJoiner(m, id, old))
	}
}

// checkReplacement reports whether the new hosts can be planned with --replace. If there is none, an
// earlier run must have completed the replacement.
func (p *plan) checkReplacement(old *api.MemberStatus, machines []*machine) bool {
	resumes := len(machines) == 1 && machines[0].Joining != nil && machines[0].Joining.Replace != 0
	onListedHost := old != nil && slices.ContainsFunc(p.members, func(m *machine) bool { return m.ID == old.ID })
	switch {
	case len(machines) > 1:
		p.fault(nil, fmt.Sprintf("--replace needs one new host, but %d are listed", len(machines)), "replace one member at a time")
	case len(machines) == 0 && old != nil && !onListedHost:
		p.fault(nil, "no new host is listed to replace "+old.DisplayName(), "add it to the list")
	case len(machines) == 1 && old == nil && !resumes:
		p.fault(nil, fmt.Sprintf("no single member has the name or ID %q", p.o.Replace), "'phxsql member list' shows the members")
	case len(machines) == 1 && onListedHost && !resumes:
		p.fault(nil, old.DisplayName()+" is to be replaced, but its host is listed", "omit that host")
	default:
		return true
	}
	return false
}

// newJoiner returns the node that joins on a host. It replaces the member old, unless that is nil.
func (p *plan) newJoiner(m *machine, id paxos.NodeID, old *api.MemberStatus) *node {
	role, replace := voter, paxos.NodeID(0)
	switch {
	case m.Joining != nil:
		role, replace = m.Joining.Role, m.Joining.Replace
	case old != nil:
		role, replace = cmp.Or(p.o.roleOf(m), old.Role), old.ID
	default:
		role = cmp.Or(p.o.roleOf(m), role)
	}
	n := p.newNode(m, id, role, inheritable(p.members[0].Values))
	n.setup.Replace = replace
	occupant := p.memberAt(m)
	if occupant != nil && occupant.ID != id && occupant.ID != replace {
		p.fault(m, fmt.Sprintf("it has the address of member %d, but not its data", occupant.ID), "if the data is lost, add --replace "+occupant.DisplayName())
	}
	if occupant != nil && occupant.Zone != "" && n.setup.Values["node.zone"] == "" {
		n.setup.Values.Put("node.zone", occupant.Zone)
	}
	if p.members[0].Values["node.zone"] > `""` && cmp.Or(n.setup.Values["node.zone"], m.Values["node.zone"]) == "" {
		p.fault(m, "the members have zones, but this host has none", "add --zone "+m.name+"=ZONE")
	}
	for _, key := range slices.Sorted(maps.Keys(copiedFiles)) {
		if n.setup.Values[key] != "" && p.o.Files[key] == "" {
			p.fault(m, "the members have a file in "+key, "give this host its own with "+copiedFiles[key].flag)
		}
	}
	return n
}

// inheritable returns the keys of a member's file that a new node takes over: those that differ from
// the defaults, and do not describe the member's own machine.
func inheritable(values config.Values) config.Values {
	defaults, _ := config.ValuesOf([]byte(config.Sample)) // the sample is valid
	own := []string{"node.id", "node.name", "node.zone", "engine.buffer_pool_size", "engine.options.innodb_redo_log_capacity"}
	inherited := maps.Clone(values)
	maps.DeleteFunc(inherited, func(key, value string) bool {
		hasHost := strings.HasPrefix(key, "listen.") && !strings.HasPrefix(value, `":`)
		return value == defaults[key] || slices.Contains(own, key) || strings.HasPrefix(key, "advertise.") || hasHost
	})
	return inherited
}

// checkMembers refuses options that would have no effect, or that need further hosts.
func (p *plan) checkMembers() {
	const edit = "deploy does not change a member's configuration: use 'phxsql config set', or edit the file and run 'phxsql rolling-restart'"
	for _, m := range p.members {
		member := p.memberByID(m.ID)
		if zone, ok := p.o.Zones[m.name]; ok && zone != member.Zone {
			p.fault(m, fmt.Sprintf("it is a member in the zone %q", member.Zone), edit)
		}
		if role := p.o.roleOf(m); role != "" && role != member.Role {
			p.fault(m, "it is a "+member.Role, "see 'phxsql member role'")
		}
	}
	values := p.o.nodeValues()
	for _, key := range slices.Sorted(maps.Keys(values)) {
		if len(p.joiners) == 0 && !slices.ContainsFunc(p.members, func(m *machine) bool { return m.Values[key] == values[key] }) {
			p.fault(nil, fmt.Sprintf("there is no new host, and no member has %s = %s", key, values[key]), edit)
		}
	}
	for _, member := range p.cluster.Members {
		listed := slices.ContainsFunc(p.machines, func(m *machine) bool { return m.ID == member.ID })
		replaced := slices.ContainsFunc(p.joiners, func(n *node) bool { return n.setup.Replace == member.ID })
		if p.o.Upgrade && !listed && !replaced {
			p.fault(nil, "--upgrade needs all members, but the host of "+member.DisplayName()+" is not listed", "list it, or replace or remove it first")
		}
	}
}
