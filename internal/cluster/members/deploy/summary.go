package deploy

import (
	"cmp"
	"fmt"
	"net"
	"slices"
	"strings"
	"text/tabwriter"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/admin/config"
	"github.com/phxsql/phxsql/internal/cluster/members/bootstrap"
	"github.com/phxsql/phxsql/internal/cluster/members/deploy/host"
	"github.com/phxsql/phxsql/internal/mysql/defects"
	"github.com/phxsql/phxsql/internal/platform/display"
)

// printSummary shows the hosts, the differences that the plan removes, and its notes.
func (r *run) printSummary() {
	p := r.plan
	r.printf("")
	table := tabwriter.NewWriter(r.Out, 0, 0, 2, ' ', 0)
	rows := p.hostRows
	if r.Uninstall {
		rows = p.dataRows
	}
	for _, row := range rows() {
		fmt.Fprintln(table, strings.Join(row, "\t"))
	}
	_ = table.Flush() // like the other output
	if r.source.Digest != "" {
		r.printf("%v, from %s", r.source.Build, r.source.name)
	}
	for _, m := range where(p.machines, func(m *machine) bool { return m.mysql.staged || (p.nodeOn(m) != nil && m.mysql.release != "") }) {
		var vendor string // unknown for a new host
		if member := p.memberByID(m.ID); member != nil {
			vendor = member.Engine.Vendor
		}
		for _, warning := range defects.Warnings(vendor, m.mysql.release) {
			p.note("warning: %s", warning)
		}
	}
	for _, a := range p.assignments {
		if a.changes && !strings.HasSuffix(a.item, itemName("", membershipKey)) { // the table shows new hosts
			r.printf("%v", a)
		}
	}
	for _, n := range p.nodes() {
		if ip := net.ParseIP(n.address); ip.IsGlobalUnicast() && !ip.IsPrivate() && !n.hasAddress {
			p.note("warning: %s is not a private address; to give the members another one, write %s=ADDRESS", n.address, n.destination)
		}
	}
	for _, m := range where(p.machines, func(m *machine) bool { return m.change.Files[host.CertKey] != nil }) {
		if cert := m.certificate(); cert.VerifyHostname(m.name) != nil && cert.VerifyHostname(m.address) != nil && cert.Subject.CommonName != m.name {
			p.note("warning: the certificate of %s is for another name, which clients that verify it must use", m.name)
		}
	}
	for _, line := range p.notes {
		r.printf("%s", line)
	}
	r.printf("")
}

func shown(key, value string) string {
	if value != "" && isSecret(key) {
		return "(hidden)"
	}
	return cmp.Or(value, "(default)")
}

func (p *plan) hostRows() [][]string {
	rows := [][]string{{"HOST", "ADDRESS", "LISTENS ON", "ROLE", "MYSQL", "STATE"}}
	if p.cluster != nil {
		for _, member := range p.cluster.Members {
			if p.nodeOn(p.hostOf(member)) == nil {
				rows = append(rows, p.memberRow(member))
			}
		}
	}
	for _, n := range p.nodes() {
		rows = append(rows, []string{n.name, n.address, interfaces(applied(n.Values, n.setup.Values)), n.setup.Role, cmp.Or(n.mysql.release, "-"), "new"})
	}
	return rows
}

func (p *plan) memberRow(member api.MemberStatus) []string {
	name, listens := member.DisplayName(), "-"
	release, state := member.Engine.Version, string(member.State)
	if member.Role == witness || release == "" {
		release = "-"
	}
	if !member.Alive {
		state = "down"
	}
	switch m := p.hostOf(member); {
	case m != nil:
		name, listens = m.name, interfaces(m.newValues())
		if m.mysql.isPatch && release == m.mysql.release {
			release += " -> another build"
		} else if m.mysql.isPatch {
			release += " -> " + m.mysql.release
		}
	case slices.ContainsFunc(p.staying(), func(other api.MemberStatus) bool { return other.ID == member.ID }):
		state += ", not listed and not changed"
	default:
		state += ", leaves the cluster"
	}
	return []string{name, bootstrap.HostOf(member.PeerAddr), listens, member.Role, release, state}
}

// interfaces describes where a node listens.
func interfaces(values config.Values) string {
	values = applied(defaultValues(), values)
	var list []string
	for _, key := range listenKeys {
		if bound, _, err := net.SplitHostPort(textOf(values[key])); err == nil {
			list = append(list, cmp.Or(bound, "all addresses"))
		}
	}
	slices.Sort(list)
	return strings.Join(slices.Compact(list), ", ")
}

func (p *plan) dataRows() [][]string {
	rows := [][]string{{"HOST", "DATA DIRECTORY", "DATA"}}
	for _, m := range p.leavers {
		rows = append(rows, []string{m.name, cmp.Or(m.DataDir, "-"), display.Size(m.Size)})
	}
	return rows
}

func (r *run) printSteps(steps []step) {
	if len(steps) > 0 {
		r.printf("All checks have passed. Without --dry-run, the command would:")
	}
	for i, s := range steps {
		r.printf("  %d. %s", i+1, s.text)
	}
}
