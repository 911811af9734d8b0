package deploy

import (
	"cmp"
	"fmt"
	"io"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/admin/config"
	"github.com/phxsql/phxsql/internal/cluster/members/deploy/host"
	"github.com/phxsql/phxsql/internal/cluster/members/membership"
	"github.com/phxsql/phxsql/paxos"
)

// simulatedSite holds the facts of a cluster's hosts, and changes them as a plan says. The tests in
// test/systemd do the same with real hosts, which takes minutes for one history.
type simulatedSite struct {
	t        *testing.T
	dir      string
	cluster  string
	members  map[string]*host.Facts
	settings map[string]api.Setting
	changes  []api.SettingsChange
	clock    time.Time     // that of the operator's machine
	offset   time.Duration // how far the hosts' clocks are ahead
}

func newSimulatedSite(t *testing.T) *simulatedSite {
	return &simulatedSite{
		t: t, dir: t.TempDir(), cluster: "C", members: map[string]*host.Facts{}, settings: map[string]api.Setting{},
		clock: time.Date(2020, 1, 1, 0, 0, 0, 0, time.UTC), offset: time.Hour,
	}
}

// advance lets a second pass, and returns the time of the operator's machine.
func (s *simulatedSite) advance() time.Time {
	s.clock = s.clock.Add(time.Second)
	return s.clock
}

func (s *simulatedSite) hostTime() time.Time { return s.advance().Add(s.offset) }

func (s *simulatedSite) must(err error) {
	s.t.Helper()
	if err != nil {
		s.t.Fatal(err)
	}
}

func (s *simulatedSite) names() []string { return slices.Sorted(maps.Keys(s.members)) }

func (s *simulatedSite) write(name, text string) string { return s.writeAt(name, text, s.advance()) }

func (s *simulatedSite) writeAt(name, text string, modified time.Time) string {
	path := filepath.Join(s.dir, name)
	s.must(os.WriteFile(path, []byte(text), 0o600))
	s.must(os.Chtimes(path, modified, modified))
	return path
}

func (s *simulatedSite) set(key, value string) {
	s.settings[key] = api.Setting{Value: value, From: "cluster"}
	s.logChange(key, value)
}

func (s *simulatedSite) logChange(key, value string) {
	change := api.SettingsChange{Time: s.hostTime(), Set: map[string]string{key: value}}
	if value == "" {
		change = api.SettingsChange{Time: change.Time, Unset: []string{key}}
	}
	s.changes = append(s.changes, change)
}

// configure changes the configuration file of a member.
func (s *simulatedSite) configure(name string, values config.Values) {
	facts := s.members[name]
	facts.Values = applied(facts.Values, values)
	facts.Modified[config.PackagedFile] = s.hostTime()
}

func (s *simulatedSite) removeMember(name string) {
	s.logChange(string(membership.RetiredKey), fmt.Sprint(s.members[name].ID))
	delete(s.members, name)
}

func newOptions(hosts ...string) *Options {
	return &Options{
		Hosts: hosts, Version: version, User: DefaultUser, Out: io.Discard,
		Values: config.Values{}, HostValues: map[string]config.Values{}, Zones: map[string]string{}, Files: map[string]string{},
	}
}

func (s *simulatedSite) inspect(machines []*machine) {
	st := &api.Status{Cluster: s.cluster}
	for i, name := range s.names() {
		st.Members = append(st.Members, api.MemberStatus{
			ID: s.members[name].ID, Name: name, Role: voter, Alive: true, Master: i == 0, PeerAddr: name + ":3308",
			Version: version, Engine: api.Engine{Version: "9.7.4"},
		})
	}
	for _, m := range machines {
		if facts := s.members[m.name]; facts != nil {
			facts.Clock = s.hostTime()
			m.setFacts(*facts, s.clock)
			m.SettingsChanges = slices.Clone(s.changes)
			m.Status = st
			m.Settings = maps.Clone(s.settings)
		}
	}
}

// prepare reads the deployment file, if the options have one, and makes the plan.
func (s *simulatedSite) prepare(o *Options) *run {
	s.must(o.ReadFile())
	s.must(o.check())
	r := &run{Options: o}
	for _, text := range o.Hosts {
		m, err := parseHost(text)
		s.must(err)
		m.address = cmp.Or(m.address, m.name)
		s.must(o.readFiles(m))
		r.machines = append(r.machines, m)
	}
	s.inspect(r.machines)
	r.plan = makePlan(o, r.machines)
	if len(r.plan.faults) == 0 {
		r.plan.review()
	}
	return r
}

// begin makes those changes of a plan that a function selects.
func (s *simulatedSite) begin(r *run, selects func() bool) {
	p := r.plan
	if len(p.faults) > 0 {
		s.t.Fatal(p.faults)
	}
	p.recordIntent()
	for _, m := range where(p.machines, func(*machine) bool { return selects() }) {
		if n := p.nodeOn(m); n != nil {
			s.addMember(m.name, n.setup.ID, n.setup.Values)
		}
		if len(m.change.Values) > 0 {
			s.configure(m.name, m.change.Values)
		}
		for key, data := range m.change.Files {
			s.members[m.name].Copies[key] = host.Checksum(data)
			s.members[m.name].Modified[host.CopyPath(key)] = s.hostTime()
		}
	}
	if p.sets(config.VirtualIPKey, r.VirtualIP) && selects() {
		s.set(config.VirtualIPKey, r.VirtualIP)
	}
	if p.sets(backupTargetKey, r.BackupTarget) && selects() {
		s.set(backupTargetKey, r.BackupTarget)
		s.set(publicKeyKey, p.backupKey)
	}
	s.storeHistory(p)
}

// addMember chooses an unused ID, as setup does.
func (s *simulatedSite) addMember(name string, id paxos.NodeID, values config.Values) {
	for _, other := range s.members {
		id = max(id, other.ID+1)
	}
	s.members[name] = &host.Facts{
		ID: id, Version: version, Running: true, HasData: true, Copies: map[string]string{},
		Values: applied(values, config.Values{"node.id": fmt.Sprint(id)}), Modified: map[string]time.Time{config.PackagedFile: s.hostTime()},
	}
}

func (s *simulatedSite) execute(r *run) {
	s.begin(r, func() bool { return true })
	s.inspect(r.machines)
	r.plan.recordOutcome()
	s.storeHistory(r.plan)
	if r.Save != "" {
		s.must(r.writeFile())
	}
}

func (s *simulatedSite) storeHistory(p *plan) {
	for _, m := range where(p.machines, func(m *machine) bool { return s.members[m.name] != nil }) {
		s.members[m.name].History = p.history
	}
}

// forgetHistory leaves the hosts as release 1.2 does.
func (s *simulatedSite) forgetHistory() {
	for _, facts := range s.members {
		facts.History = host.History{}
	}
}
