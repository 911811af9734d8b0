package deploy

import (
	"cmp"
	"fmt"
	"maps"
	"net"
	"slices"
	"strconv"
	"strings"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/admin/config"
	"github.com/phxsql/phxsql/internal/cluster/members/bootstrap"
	"github.com/phxsql/phxsql/internal/cluster/members/deploy/host"
	"github.com/phxsql/phxsql/internal/cluster/members/setup"
	"github.com/phxsql/phxsql/internal/mysql/install"
	"github.com/phxsql/phxsql/internal/platform/release"
	"github.com/phxsql/phxsql/paxos"
)

const (
	voter   = "voter"
	witness = "witness"
	learner = "learner"
	// minVoters is the number of voters and witnesses with which a cluster survives a failure.
	minVoters = 3
	// The ID of a new service user is between these. Distributions assign those of system users from
	// both ends of 100 to 999, so it is likely to be free on later hosts too.
	firstUID, lastUID = 806, 500
)

// plan is what a run has to do. makePlan is a pure function of the options and the hosts' facts. The
// checks add what depends on the backups and on MySQL.
type plan struct {
	o        *Options
	machines []*machine        // the listed hosts that stay
	leavers  []*machine        // the others
	removed  *api.MemberStatus // the member that --remove-host names

	cluster  *api.Status // nil if there is no cluster yet
	members  []*machine  // the hosts that are members already
	founders []*node     // the voters of a new cluster
	joiners  []*node     // the nodes that join afterward, in this order
	series   string      // the MySQL series of new nodes; empty means the default
	// backupKey is backup.public_key for Options.BackupTarget. It is empty if the run creates the key.
	backupKey string
	// newOnly is set if the options that name no host do not apply to the members; see planConfiguration.
	newOnly bool
	backup  host.Backup // the backup that is restored
	notes   []string    // warnings and notes for the operator
	// faults are the reasons why the plan cannot be executed.
	faults []string

	// The following are set by review.
	history     host.History
	assignments []assignment
	doubts      []string // the reasons why the deployment file needs a confirmation
}

// node is a node to set up on a host.
type node struct {
	*machine
	setup host.Setup
}

func makePlan(o *Options, machines []*machine) *plan {
	p := &plan{o: o, machines: machines, cluster: bestStatus(machines), series: o.Series}
	hasCluster := slices.ContainsFunc(machines, func(m *machine) bool { return m.HasData })
	if o.restores() {
		hasCluster = p.checkRestore()
	}
	switch {
	case len(p.faults) > 0:
	case o.Uninstall:
		p.planUninstall()
		return p
	case hasCluster:
		p.planChanges()
	default:
		p.planCluster()
	}
	if len(p.faults) == 0 {
		p.chooseBackupKey()
		p.checkEncryption()
		p.checkPrograms()
	}
	return p
}

// note records a line for the operator.
func (p *plan) note(format string, args ...any) {
	if line := fmt.Sprintf(format, args...); !slices.Contains(p.notes, line) {
		p.notes = append(p.notes, line)
	}
}

// nodeOn returns the node to set up on a host, or nil.
func (p *plan) nodeOn(m *machine) *node {
	for _, n := range p.nodes() {
		if n.machine == m {
			return n
		}
	}
	return nil
}

// roleOn returns the role of a host that stays.
func (p *plan) roleOn(m *machine) string {
	if n := p.nodeOn(m); n != nil {
		return n.setup.Role
	}
	return p.memberByID(m.ID).Role
}

func (p *plan) runsMySQL(m *machine) bool { return p.roleOn(m) != witness }

// setting returns a cluster-wide key as a member reports it, or the zero value for a new cluster.
func (p *plan) setting(key string) api.Setting {
	if len(p.members) == 0 {
		return api.Setting{}
	}
	return p.members[0].Settings[key]
}

// sets reports whether an option changes a cluster-wide key.
func (p *plan) sets(key, value string) bool { return value != "" && value != p.setting(key).Value }

// fault records a reason against the plan. The machine may be nil.
func (p *plan) fault(m *machine, reason, remedy string) {
	f := config.Fault{Reason: reason, Hint: remedy}
	if m != nil {
		f.Key = m.name
	}
	p.faults = append(p.faults, f.String())
}

// bestStatus returns the status with the latest master, or nil if no host knows a master. The order
// of the hosts decides between clusters.
func bestStatus(machines []*machine) (best *api.Status) {
	var epoch uint64
	for _, m := range machines {
		if m.Status == nil || host.IsRemoved(m.Status) || (best != nil && m.Status.Cluster != best.Cluster) {
			continue
		}
		if master, ok := m.Status.CurrentMaster(); ok && (best == nil || master.Epoch > epoch) {
			best, epoch = m.Status, master.Epoch
		}
	}
	return best
}

// contact returns the member that receives the requests for the cluster.
func (p *plan) contact() *machine { return slices.Concat(p.members, machinesOf(p.founders))[0] }

// nodes returns all nodes to set up.
func (p *plan) nodes() []*node { return slices.Concat(p.founders, p.joiners) }

// planCluster plans a new cluster. Its witnesses and learners join when the voters have created it.
// A restored cluster has one founder.
func (p *plan) planCluster() {
	if p.o.Replace != "" || p.o.Remove != "" || p.o.Upgrade || p.o.UpdateMySQL {
		p.fault(nil, "no listed host is a member of a cluster", "list the cluster's running members too")
		return
	}
	voters := where(p.machines, func(m *machine) bool { return cmp.Or(p.o.roleOf(m), voter) == voter })
	witnesses := where(p.machines, func(m *machine) bool { return p.o.roleOf(m) == witness })
	isSmall := len(voters)+len(witnesses) < minVoters || len(voters) < 2
	if len(voters) == 0 || (isSmall && !p.o.restores()) {
		p.fault(nil, "no listed host is a member of a cluster, and a new cluster needs three voters, or two and a witness",
			"to add a host to a cluster, list its members too")
		return
	}
	var members []string
	for i, m := range p.machines {
		n := p.newNode(m, paxos.NodeID(i+1), cmp.Or(p.o.roleOf(m), voter), nil)
		p.series = cmp.Or(p.series, m.Series) // an interrupted run has chosen it
		if m.Size > 0 && m.Series != "" && m.Series != p.series && !p.o.restores() {
			p.fault(m, "an earlier run has started MySQL "+m.Series+" on it", reuseHint(m))
		}
		if n.setup.Role != voter || (p.o.restores() && m != voters[0]) {
			p.joiners = append(p.joiners, n)
			continue
		}
		p.founders = append(p.founders, n)
		members = append(members, fmt.Sprintf("%d=%s", n.setup.ID, net.JoinHostPort(m.address, peerPort(n.setup.Values))))
	}
	for _, n := range p.founders {
		n.setup.Members = strings.Join(members, ",")
	}
	p.checkSecrets(p.machines)
	for _, n := range p.joiners {
		if n.HasData {
			p.fault(n.machine, "the restore has begun on it", "list it first")
		}
	}
}

func peerPort(values config.Values) string {
	_, port, _ := net.SplitHostPort(strings.Trim(values["listen.peer"], `"`))
	return cmp.Or(port, setup.DefaultPeerPort)
}

// checkSecrets refuses a host whose secret differs from that of the first host that has one.
func (p *plan) checkSecrets(machines []*machine) {
	first := ""
	for _, m := range machines {
		first = cmp.Or(first, m.Secret)
		if m.Secret != "" && m.Secret != first && !m.HasData {
			p.fault(m, "it has the secret of another cluster", reuseHint(m))
		}
	}
}

// newNode returns the node for a host. The options take precedence over the inherited keys.
func (p *plan) newNode(m *machine, id paxos.NodeID, role string, inherited config.Values) *node {
	values := config.Values{}
	for key, value := range inherited {
		if m.Values[key] == "" { // a repaired machine keeps its own
			values[key] = m.expand(value)
		}
	}
	if name := p.memberName(m); name != "" {
		values.Put("node.name", name)
	}
	values.Put("advertise.host", m.address)
	current := config.Values{"listen.split": strconv.Quote(splitAddress)}
	maps.Copy(current, m.Values)
	maps.Copy(current, values)
	wanted := p.o.valuesFor(m, current, true)
	values = applied(values, wanted)
	if !m.HasData { // setup keeps the other keys of a file that an earlier run has left
		maps.DeleteFunc(wanted, func(key, value string) bool { return value != "" || m.Values[key] == "" })
		m.change = host.Change{Values: wanted, Files: m.files}
	}
	if p.o.Tarball != "" {
		values.Put(basedirKey, "")
	}
	if role == witness {
		maps.DeleteFunc(values, func(key, _ string) bool { return slices.Contains(engineKeys, key) })
	}
	return &node{m, host.Setup{ID: id, Role: role, Values: values}}
}

// memberName returns the default name of the member on a host, or "" if it is named after its ID.
func (p *plan) memberName(m *machine) string {
	var names []string
	for _, other := range p.machines {
		names = append(names, other.name)
	}
	return config.HostName(m.name, names)
}

// checkPrograms refuses to mix up a package manager's files, to install an earlier release, and to
// skip a release.
func (p *plan) checkPrograms() {
	targets := p.programTargets()
	hasPackage := func(m *machine) bool { return m.Packaged && m.Version == p.o.Version }
	if p.o.Package != "" && len(targets) == 0 && !slices.ContainsFunc(p.machines, hasPackage) {
		p.fault(nil, "no host would get the file in --package", "it is for new hosts, and for --upgrade of hosts that have a package")
	}
	for _, m := range targets {
		switch {
		case m.Packaged && p.o.Package == "":
			p.fault(m, fmt.Sprintf("a package has installed PhxSQL %s", m.Version), "give the package of "+p.o.Version+" with --package")
		case !m.Packaged && m.Version != "" && p.o.Package != "":
			p.fault(m, "PhxSQL is installed without a package, as "+m.Program, "omit --package")
		}
	}
	if p.cluster == nil || (len(targets) == 0 && !p.o.Upgrade) {
		return
	}
	for _, member := range p.cluster.Members {
		if isEarlier(p.o.Version, member.Version) {
			p.fault(nil, fmt.Sprintf("%s runs PhxSQL %s, which is later than this program, %s", member.DisplayName(), member.Version, p.o.Version),
				"run the command with that version or a later one")
			return
		}
		if member.Version != "" && isEarlier(member.Version, release.PreviousName+".0") {
			p.fault(nil, fmt.Sprintf("%s runs PhxSQL %s, and an upgrade cannot skip a release", member.DisplayName(), member.Version), release.SkipHint)
			return
		}
	}
}

// programTargets returns the hosts that get this version of PhxSQL.
func (p *plan) programTargets() (targets []*machine) {
	for _, m := range p.machines {
		if m.Version != p.o.Version && (p.o.Upgrade || !slices.Contains(p.members, m)) {
			targets = append(targets, m)
		}
	}
	return targets
}

// uidFor returns the ID for a missing service user on a host, or 0 for any. A shared backup directory
// needs the same ID on all hosts.
func (p *plan) uidFor(m *machine) int {
	if len(p.members) == 0 && m.BackupOwner != 0 && !slices.Contains(m.UsedUIDs, m.BackupOwner) {
		return m.BackupOwner
	}
	for _, other := range slices.Concat(p.members, p.machines) {
		if other.UID != 0 && !slices.Contains(m.UsedUIDs, other.UID) {
			return other.UID
		}
	}
	for uid := firstUID; uid > lastUID; uid-- {
		if !slices.ContainsFunc(p.machines, func(other *machine) bool { return slices.Contains(other.UsedUIDs, uid) }) {
			return uid
		}
	}
	return 0
}

// isEarlier reports whether version a is known to precede b. A version is a release, and optionally
// "+", the time of the commit and its hash.
func isEarlier(a, b string) bool {
	releaseA, buildA, _ := strings.Cut(a, "+")
	releaseB, buildB, _ := strings.Cut(b, "+")
	if order := install.CompareReleases(releaseA, releaseB); order != 0 {
		return order < 0
	}
	timeA, _, _ := strings.Cut(buildA, ".")
	timeB, _, _ := strings.Cut(buildB, ".")
	return timeA != "" && timeA < timeB
}

// memberWith returns the cluster's member that satisfies a condition, or nil. A new cluster has no members.
func (p *plan) memberWith(match func(api.MemberStatus) bool) *api.MemberStatus {
	if p.cluster == nil {
		return nil
	}
	if i := slices.IndexFunc(p.cluster.Members, match); i >= 0 {
		return &p.cluster.Members[i]
	}
	return nil
}

func (p *plan) memberByID(id paxos.NodeID) *api.MemberStatus {
	return p.memberWith(func(m api.MemberStatus) bool { return m.ID == id })
}

// memberAt returns the member that has the address of a host, or nil.
func (p *plan) memberAt(m *machine) *api.MemberStatus {
	return p.memberWith(func(member api.MemberStatus) bool {
		return strings.EqualFold(bootstrap.HostOf(member.PeerAddr), m.address)
	})
}
