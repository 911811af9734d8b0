package deploy

import (
	"cmp"
	"maps"
	"reflect"
	"slices"
	"strings"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/admin/config"
	"github.com/phxsql/phxsql/internal/cluster/members/deploy/host"
	"github.com/phxsql/phxsql/internal/cluster/members/rolling"
	"github.com/phxsql/phxsql/internal/cluster/peers"
	"github.com/phxsql/phxsql/internal/mysql/mysqld"
)

// planConfiguration plans the changes of the members' files. On a command line that adds hosts, the
// options that name no host describe only the new ones. A deployment file describes all.
func (p *plan) planConfiguration() {
	repeats := slices.ContainsFunc(p.members, func(m *machine) bool { return m.State.Command == p.o.fingerprint() })
	p.newOnly = p.o.File == "" && (len(p.joiners) > 0 || repeats)
	for _, m := range p.members {
		m.change = host.Change{Values: p.differences(m, !p.newOnly), Files: host.Files{}}
		for _, key := range slices.Sorted(maps.Keys(p.differences(m, true))) {
			if _, changed := m.change.Values[key]; !changed {
				p.note("note: %s applies only to the hosts that this command line adds; for a member, use --set HOST:KEY=VALUE", key)
			}
		}
		for key, data := range m.files {
			if textOf(m.newValues()[key]) == host.CopyPath(key) && m.Copies[key] != host.Checksum(data) {
				m.change.Files[key] = data
			}
		}
		if len(m.change.Values) > 0 {
			m.change.Boot = p.memberByID(m.ID).Boot
		}
	}
	for _, m := range p.members {
		p.checkChange(m)
		p.noteDrift(m)
	}
	if p.o.Upgrade || len(p.joiners) > 0 {
		p.checkRemoved()
	}
}

// checkRemoved refuses to bring this release into a cluster that uses what it has removed and cannot ignore.
func (p *plan) checkRemoved() {
	unset := func(key string) string {
		return "run 'phxsql deploy' with --unset " + key + " first, without --upgrade and new hosts"
	}
	faults := rolling.RemovedSettings(slices.Collect(maps.Values(p.members[0].Settings)))
	faults = append(faults, p.refusedReaders()...)
	if p.cluster != nil {
		faults = append(faults, peers.IgnoredHosts(*p.cluster)...)
	}
	others := p.staying()
	for _, m := range p.members {
		file, _ := host.Parse(m.Values) // the host has loaded it
		for _, f := range config.RemovedOptions(file.Engine.Options, unset) {
			p.fault(m, f.Key+" "+f.Reason, f.Hint)
			others = slices.DeleteFunc(others, func(member api.MemberStatus) bool { return member.ID == m.ID })
		}
		for _, f := range m.newValues().Removed(func(key string) string { return "--unset " + key + " deletes it" }) {
			p.note("note: %s: %s", m.name, f)
		}
	}
	for _, f := range append(faults, peers.PassthroughMembers(others)...) {
		p.faults = append(p.faults, f.String())
	}
}

// refusedReaders returns rolling.RefusedReaders for a member that knows the foreign keys, which a witness does not.
func (p *plan) refusedReaders() config.Faults {
	for _, m := range p.members {
		if len(m.Readers.Notes) > 0 {
			return rolling.RefusedReaders(*m.Status, m.Readers)
		}
	}
	return nil
}

func (m *machine) isChanged() bool { return len(m.change.Values)+len(m.change.Files) > 0 }

// newValues returns the keys of a member's file after the run.
func (m *machine) newValues() config.Values { return applied(m.Values, m.change.Values) }

// differences returns the keys of the options that would change the meaning of a member's file.
func (p *plan) differences(m *machine, general bool) config.Values {
	wanted := p.o.valuesFor(m, m.Values, general)
	before, _ := host.Parse(m.Values) // the host has loaded it
	maps.DeleteFunc(wanted, func(key, value string) bool {
		if value == m.Values[key] || (slices.Contains(engineKeys, key) && !p.runsMySQL(m)) {
			return true
		}
		after, err := host.Parse(applied(m.Values, config.Values{key: value}))
		return err == nil && reflect.DeepEqual(before, after)
	})
	return wanted
}

// checkChange refuses a change that a restart cannot apply.
func (p *plan) checkChange(m *machine) {
	if len(m.change.Values) == 0 {
		return
	}
	const again = "remove the host with --remove-host, and add it again"
	for _, key := range slices.Sorted(maps.Keys(m.change.Values)) {
		option := mysqld.NormalizeOption(strings.TrimPrefix(key, config.OptionKey("")))
		switch {
		case key == "node.data_dir", key == "cluster.secret_file", key == config.KeyDirKey && textOf(m.Values[key]) != "":
			p.fault(m, key+" of a member cannot be changed", again)
		case slices.Contains(config.OptionsFixedAtInit(), option):
			p.fault(m, key+" cannot be changed after the cluster is created", "dump the data, and start over with --uninstall")
		case key == "consensus.heartbeat", key == "consensus.clock_error":
			why, remedy := config.WhyNotShared(key)
			p.fault(m, key+" "+why, remedy)
		case p.overrides(key, m.change.Values[key]):
			p.fault(m, "the cluster-wide value of "+key+" overrides its file", "use 'phxsql config set' or 'phxsql config unset'")
		case config.IsCommon(key) && !p.allAgree(key, m.change.Values[key]):
			p.fault(m, key+" must be equal on all members", "list them all, or use 'phxsql config set'")
		}
	}
	before, _ := host.Parse(m.Values)
	after, err := host.Parse(m.newValues())
	if err != nil {
		p.faults = append(p.faults, faultOf(m, err))
	} else if was, now := memberAddresses(m, before), memberAddresses(m, after); was != now {
		p.fault(m, "the peer and admin addresses of a member cannot be changed from "+was+" to "+now, again)
	}
}

func memberAddresses(m *machine, c config.Config) string {
	c.Advertise.Host = cmp.Or(c.Advertise.Host, m.address)
	at, _ := c.Advertised() // fails only without advertise.host
	return at.Peer + ", " + at.Admin
}

// overrides reports whether the cluster has a setting that makes a value in a file ineffective.
func (p *plan) overrides(key, value string) bool {
	s := p.setting(key)
	return value != "" && s.From == "cluster" && s.Value != textOf(value)
}

// allAgree reports whether the files of all members with MySQL will have a value.
func (p *plan) allAgree(key, value string) bool {
	return !slices.ContainsFunc(p.staying(), func(member api.MemberStatus) bool {
		m := p.hostOf(member)
		return member.Role != witness && (m == nil || textOf(m.newValues()[key]) != textOf(value))
	})
}

// noteDrift names the differences between the options and a member that the plan leaves.
func (p *plan) noteDrift(m *machine) {
	wanted := p.o.valuesFor(m, m.Values, true)
	for _, key := range slices.Sorted(maps.Keys(wanted)) {
		if p.overrides(key, wanted[key]) {
			p.note("note: the cluster-wide setting %s = %s overrides the hosts' files", key, p.setting(key).Value)
		}
	}
	if p.o.File == "" {
		return
	}
	for _, key := range slices.Sorted(maps.Keys(p.described(m))) {
		if _, ok := wanted[key]; !ok && !slices.Contains([]string{config.BufferPoolKey, redoLogKey, "node.name"}, key) { // set by setup
			p.note("note: %s keeps %s = %s, which is not in %s; --unset removes it", m.name, key, m.Values[key], p.o.File)
		}
	}
	for _, option := range [][2]string{{config.VirtualIPKey, p.o.VirtualIP}, {backupTargetKey, p.o.BackupTarget}} {
		if key := option[0]; option[1] == "" && p.setting(key).Value != "" {
			p.note("note: the cluster keeps its %s, which is not in %s; 'phxsql config unset' removes it", key, p.o.File)
		}
	}
}
