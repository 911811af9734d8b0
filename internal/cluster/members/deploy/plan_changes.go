package deploy

import (
	"cmp"
	"fmt"
	"maps"
	"net"
	"slices"
	"strings"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/admin/config"
	"github.com/phxsql/phxsql/internal/cluster/members/bootstrap"
	"github.com/phxsql/phxsql/internal/mysql/install"
	"github.com/phxsql/phxsql/paxos"
)

// planChanges plans for hosts of which at least one has the data of a node.
func (p *plan) planChanges() {
	p.findLeaver()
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
	p.adoptAddresses()
	p.chooseSeries(len(others) > 0)
	p.planJoins(others)
	p.checkRemoval()
	p.checkMembers()
	p.checkAccount()
	p.planConfiguration()
}

// adoptAddresses gives each member's host the address that the cluster knows.
func (p *plan) adoptAddresses() {
	for _, m := range p.members {
		address := bootstrap.HostOf(p.memberByID(m.ID).PeerAddr)
		if m.hasAddress && !strings.EqualFold(address, m.address) {
			p.fault(m, "it is a member with the address "+address, "to change the address, remove the host and add it again")
		}
		m.address = address
	}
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
	reuse := reuseHint(m)
	switch {
	case !m.HasData:
	case m.Status == nil && p.cluster != nil && p.memberOn(m) != nil:
		p.fault(m, fmt.Sprintf("it has the data of node %d, which does not respond", m.ID), "that member is down: start its service, or omit the host")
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
func (p *plan) chooseSeries(hasNewHosts bool) {
	series := ""
	for _, member := range p.cluster.Members {
		if s := install.Series(member.Engine.Version); s != "" && member.Role != witness && (series == "" || install.NewerSeries(series, s)) {
			series = s
		}
	}
	switch {
	case install.NewerSeries(series, p.series):
		p.fault(nil, "the cluster runs MySQL "+series+", and cannot be downgraded to "+p.series, "omit or correct the series")
	case install.NewerSeries(p.series, series) && hasNewHosts:
		p.fault(nil, "the cluster runs MySQL "+series+", which a new host needs too", "add the host first, and install the later series afterward")
	}
	p.series = series
}

// planJoins plans the nodes of the hosts that are not members yet.
func (p *plan) planJoins(machines []*machine) {
	old := p.replaced()
	if p.o.Replace != "" && !p.checkReplacement(old, machines) {
		return
	}
	if p.o.Replace != "" && len(machines) == 0 {
		p.note("note: nothing is left to replace: all listed hosts are members")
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
	n := p.newNode(m, id, role, inheritable(p.members[0]))
	n.setup.Command = p.o.fingerprint()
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
	for _, key := range slices.Sorted(maps.Keys(fileFlags)) {
		if n.setup.Values[key] != "" && p.o.valuesFor(m, nil, true)[key] == "" {
			p.fault(m, "the members have a file in "+key, "give this host its own with "+fileFlags[key])
		}
	}
	for _, key := range listenKeys {
		if bound := portable(p.members[0])[key]; bound != "" && cmp.Or(n.setup.Values[key], m.Values[key]) == "" {
			p.note("warning: %s has %s = %s, but %s gets the default; see --set", p.members[0].name, key, bound, m.name)
		}
	}
	return n
}

// inheritable returns the keys of a member's file that a new node takes over: those that differ from
// the defaults, and do not describe the member's own machine.
func inheritable(m *machine) config.Values {
	own := []string{"node.name", zoneKey, config.BufferPoolKey, redoLogKey}
	inherited := portable(m)
	maps.DeleteFunc(inherited, func(key, value string) bool {
		bound, _, _ := net.SplitHostPort(textOf(value))
		isOwnAddress := strings.HasPrefix(key, "listen.") && bound != "" && bound != addressPlaceholder
		return slices.Contains(own, key) || strings.HasPrefix(key, "advertise.") || isOwnAddress
	})
	return inherited
}

// staying returns the members that the plan neither removes nor replaces.
func (p *plan) staying() []api.MemberStatus {
	if p.cluster == nil {
		return nil
	}
	return slices.DeleteFunc(slices.Clone(p.cluster.Members), func(member api.MemberStatus) bool {
		return (p.removed != nil && p.removed.ID == member.ID) || slices.ContainsFunc(p.joiners, func(n *node) bool { return n.setup.Replace == member.ID })
	})
}

// hostOf returns the listed host of a member that stays, or nil.
func (p *plan) hostOf(member api.MemberStatus) *machine {
	for _, m := range p.machines {
		if n := p.nodeOn(m); (n == nil && m.ID == member.ID) || (n != nil && n.setup.ID == member.ID) {
			return m
		}
	}
	return nil
}

// checkMembers refuses options that would have no effect, or that need further hosts.
func (p *plan) checkMembers() {
	for _, m := range p.members {
		if role := p.o.roleOf(m); role != "" && role != p.roleOn(m) {
			p.fault(m, "it is a "+p.roleOn(m)+", not a "+role, "see 'phxsql member role'")
		}
	}
	for _, member := range p.staying() {
		const remedy = "list it, or replace or remove it first"
		name := member.DisplayName()
		switch {
		case p.hostOf(member) != nil:
		case p.o.Upgrade:
			p.fault(nil, "--upgrade needs all members, but the host of "+name+" is not listed", remedy)
		case p.o.Save != "":
			p.fault(nil, "--save needs all members, but the host of "+name+" is not listed", remedy)
		case !member.Alive:
			p.note("warning: %s is down, and remains a member; if it is lost, use --replace %[1]s or --remove-host %[1]s", name)
		}
	}
}

// mayLackAccount reports whether this may be the repetition of a run that created the cluster.
func (p *plan) mayLackAccount() bool {
	isLater := func(m api.MemberStatus) bool { return m.Role != voter || int(m.ID) > len(p.machines) }
	return p.cluster != nil && len(p.members[0].Users) == 0 && !p.o.Upgrade && !p.o.restores() && p.o.Replace == "" && p.o.User != "" &&
		len(p.members) == len(p.cluster.Members) && !slices.ContainsFunc(p.cluster.Members, isLater)
}

// checkAccount accepts the options for the first account only as the repetition of an earlier command.
func (p *plan) checkAccount() {
	switch users := p.members[0].Users; {
	case p.mayLackAccount(), p.o.User == "", !p.o.UserSet && p.o.Password == "":
	case users != nil && !slices.Contains(users, p.o.User):
		p.fault(nil, "deploy creates only the first account of a new cluster, and this one has no account "+p.o.User, "use CREATE USER")
	case p.o.Password != "":
		p.note("note: the account %s keeps its password; 'phxsql account reset' changes it", p.o.User)
	}
}
