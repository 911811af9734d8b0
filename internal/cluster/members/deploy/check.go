package deploy

import (
	"cmp"
	"context"
	"fmt"
	"net"
	"net/netip"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/phxsql/phxsql/internal/admin/config"
	"github.com/phxsql/phxsql/internal/cluster/members/deploy/host"
	"github.com/phxsql/phxsql/internal/cluster/members/deploy/link"
	"github.com/phxsql/phxsql/internal/cluster/peers"
	"github.com/phxsql/phxsql/internal/platform/hint"
)

// check examines on all hosts whether the plan can be executed, and leaves nothing behind. The checks that
// need no MySQL are the first.
func (r *run) check(ctx context.Context) (faults []string) {
	for _, stage := range []func(context.Context) []string{
		r.chooseUsers, r.surveyBackups, r.checkHosts, r.checkSharing, r.stageEngine, r.tryEngines,
	} {
		if faults = stage(ctx); len(faults) > 0 {
			break
		}
	}
	unclean := faultsOf(r.machines, func(m *machine) error { return call(ctx, r, m, host.EndChecks, host.None{}) })
	if len(faults) > 0 {
		return faults
	}
	r.plan.checkRestarts()
	return slices.Concat(r.plan.faults, unclean)
}

func (r *run) chooseUsers(ctx context.Context) []string {
	return faultsOf(r.machines, func(m *machine) error { return call(ctx, r, m, host.ChooseUID, r.plan.uidFor(m)) })
}

func (r *run) checkHosts(ctx context.Context) (faults []string) {
	var mu sync.Mutex
	verdicts := map[*machine]host.Verdict{}
	faults = faultsOf(r.plan.machines, func(m *machine) error {
		v, err := host.Check.Call(ctx, m.conn, r.needsOf(m), link.Streams{})
		mu.Lock()
		defer mu.Unlock()
		verdicts[m] = v
		return err
	})
	for _, m := range r.machines {
		for _, f := range verdicts[m].Faults {
			faults = append(faults, m.name+": "+f)
		}
		r.plan.noteVerdict(m, verdicts[m])
	}
	if len(r.plan.nodes()) == 0 {
		return faults
	}
	return slices.Concat(faults, r.checkPorts(ctx, verdicts), r.checkClocks(ctx))
}

func (p *plan) noteVerdict(m *machine, v host.Verdict) {
	if v.Unconfined {
		p.note("warning: %s: its systemd cannot run the checks in the sandbox of the service, so they ran outside it", m.name)
	}
	if v.NoClientAddresses == "" {
		return
	}
	const text = "warning: %s cannot pass client addresses to mysqld (%s), so %s; see the setting " + config.AccountHostsKey
	switch policy := cmp.Or(p.setting(config.AccountHostsKey).Value, textOf(p.nodeOn(m).setup.Values[config.AccountHostsKey])); {
	case policy == config.HostsIgnore:
	case policy == config.HostsEnforce, p.cluster == nil && !p.o.restores():
		p.note(text, m.name, v.NoClientAddresses, "clients on other machines can use only accounts for the host '%'")
	default:
		p.note(text, m.name, v.NoClientAddresses, "clients on other machines may be admitted to accounts at localhost")
	}
}

// needsOf returns what the plan requires of a host that stays.
func (r *run) needsOf(m *machine) host.Needs {
	p, n := r.plan, r.plan.nodeOn(m)
	needs := host.Needs{Change: m.change, Witness: !p.runsMySQL(m), Engine: m.mysql.root}
	needs.SharedVolume = p.setting(config.AcceptSharedVolumeKey).Value == "true"
	if n != nil && !m.HasData {
		needs.Node = &n.setup
		needs.Restoring = r.restores() && slices.Contains(p.founders, n)
	}
	if slices.Contains(p.programTargets(), m) {
		needs.Package = filepath.Ext(r.Package)
	} else if m.Version != r.Version {
		needs.Program = m.Program
	}
	if needs.Witness {
		return needs
	}
	if needs.Engine == "" {
		needs.Series = p.seriesOn(m)
	}
	needs.Size = max(p.backup.Bytes, r.plan.contact().Size)
	isNewVoter := n != nil && n.setup.Role == voter
	if needs.Unused = p.sets(config.VirtualIPKey, r.VirtualIP); needs.Unused || isNewVoter {
		needs.VirtualIP, _ = netip.ParseAddr(r.VirtualIP) // checkValues has refused anything but an address or nothing
	}
	if p.sets(backupTargetKey, r.BackupTarget) || isNewVoter {
		needs.Backups = r.BackupTarget
	}
	if needs.Change.Files[host.CredentialsKey] != nil || (isNewVoter && hasCAFile(p.setting(backupTargetKey).Value)) {
		needs.Backups = cmp.Or(r.BackupTarget, p.setting(backupTargetKey).Value)
	}
	return needs
}

// hasCAFile reports whether a backup target needs a file that the operator must put on each host.
func hasCAFile(target string) bool {
	t, err := config.ParseTarget(target)
	return err == nil && t.Bucket != nil && t.Bucket.CAFile != ""
}

// checkSharing verifies that all hosts see the same new backup directory.
func (r *run) checkSharing(ctx context.Context) []string {
	if !filepath.IsAbs(r.BackupTarget) || !r.plan.sets(backupTargetKey, r.BackupTarget) {
		return nil
	}
	first, path := r.plan.contact(), host.MarkerPath(r.BackupTarget)
	if err := call(ctx, r, first, host.Mark, host.Marker{Path: path, Create: true}); err != nil {
		return []string{faultOf(first, err)}
	}
	return faultsOf(where(r.plan.machines, r.plan.runsMySQL), func(m *machine) error {
		if err := call(ctx, r, m, host.Mark, host.Marker{Path: path}); err != nil {
			return hint.Add(fmt.Errorf("it does not share %s with %s: %w", r.BackupTarget, first.name, err), "mount one file system on all hosts")
		}
		return nil
	})
}

// checkPorts connects from every host to the ports of the new hosts, and from those to the members.
func (r *run) checkPorts(ctx context.Context, verdicts map[*machine]host.Verdict) []string {
	return faultsOf(r.machines, func(from *machine) error {
		var ports []host.Port
		for _, to := range r.machines {
			for _, p := range verdicts[to].Ports {
				if to != from {
					ports = append(ports, host.Port{Address: to.reachedAt(p.Address), Greeting: p.Greeting})
				}
			}
		}
		if r.plan.cluster != nil && !slices.Contains(r.plan.members, from) {
			ports = append(ports, r.plan.memberPorts(from)...)
		}
		results, err := host.Reach.Call(ctx, from.conn, ports, link.Streams{})
		var failed []string
		for i, reason := range results {
			if reason != "" {
				failed = append(failed, ports[i].Address+": "+reason)
			}
		}
		if len(failed) == 0 {
			return err
		}
		return fmt.Errorf("it cannot connect to %s (hint: open the ports between the hosts, or give a host's address as HOST=ADDRESS)",
			strings.Join(failed, "; "))
	})
}

// reachedAt returns the address at which the other hosts reach a listener.
func (m *machine) reachedAt(listener string) string {
	bound, port, _ := net.SplitHostPort(listener) // the configuration is valid
	if ip := net.ParseIP(bound); bound == "" || ip.IsUnspecified() || ip.IsLoopback() {
		return net.JoinHostPort(m.address, port)
	}
	return listener
}

// memberPorts returns the ports of the running members that a new host needs for its join.
func (p *plan) memberPorts(from *machine) (ports []host.Port) {
	for i, member := range p.cluster.Members {
		if member.Alive && &p.cluster.Members[i] != p.memberAt(from) {
			ports = append(ports, host.Port{Address: member.PeerAddr}, host.Port{Address: member.AdminAddr})
		}
	}
	return ports
}

// checkClocks compares each host's clock with the median. The clock of this machine does not matter.
func (r *run) checkClocks(ctx context.Context) (faults []string) {
	var offsets []time.Duration
	var uncertainty time.Duration
	for _, m := range r.machines {
		sent := time.Now()
		now, err := host.Clock.Call(ctx, m.conn, host.None{}, link.Streams{})
		if err != nil {
			return []string{faultOf(m, err)}
		}
		uncertainty = max(uncertainty, time.Since(sent))
		offsets = append(offsets, now.Sub(sent))
	}
	for i, difference := range deviations(offsets) {
		if difference > peers.ClockTolerance+uncertainty {
			faults = append(faults, fmt.Sprintf("%s: its clock differs from the others' by %v (install chrony or systemd-timesyncd)",
				r.machines[i].name, difference.Round(time.Second)))
		}
	}
	return faults
}

// deviations returns the distance of each value from the median.
func deviations(values []time.Duration) (distances []time.Duration) {
	median := slices.Sorted(slices.Values(values))[len(values)/2]
	for _, v := range values {
		distances = append(distances, (v - median).Abs())
	}
	return distances
}
