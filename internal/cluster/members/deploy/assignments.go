package deploy

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"github.com/phxsql/phxsql/internal/admin/config"
	"github.com/phxsql/phxsql/internal/cluster/members/deploy/host"
)

// assignment is a value that the options request for an item of the history.
type assignment struct {
	item          string
	from, to      string // the digests of the current and the requested value
	current, next string // those values, as the plan shows them
	changes       bool   // the plan changes the item; different digests can have the same meaning
	isGiven       bool   // the value is from the command line, and not from the deployment file
	signOfAge     string // evidence outside the history that the value is outdated; see predatesHistory
}

func (a assignment) String() string { return a.item + ": " + a.current + " -> " + a.next }

func (a assignment) transition() string { return a.from + ">" + a.to }

// listAssignments returns everything that the options request, apart from software, which a plan never downgrades.
func (p *plan) listAssignments() []assignment {
	list := p.settingAssignments()
	for _, m := range p.machines {
		own := slices.Concat(p.keyAssignments(m), p.fileAssignments(m))
		if n := p.nodeOn(m); n != nil {
			list = append(list, p.membershipAssignment(n))
			p.compareWithFormerNode(m, own)
		}
		list = append(list, own...)
	}
	return list
}

func (p *plan) settingAssignments() (list []assignment) {
	add := func(key, value string, isGiven bool) {
		if value != "" {
			current := p.setting(key).Value
			list = append(list, assignment{
				item: key, from: digest(current), to: digest(value), current: cmp.Or(current, "(none)"), next: value,
				changes: p.sets(key, value), isGiven: isGiven, signOfAge: p.signOfAgeInSetting(key, value),
			})
		}
	}
	given := p.o.commandLine()
	add(config.VirtualIPKey, p.o.VirtualIP, given.VirtualIP != "")
	add(backupTargetKey, p.o.BackupTarget, given.BackupTarget != "")
	add(publicKeyKey, p.backupKey, given.PublicKey != "" || len(p.o.KeyPairs) > 0)
	return list
}

func (p *plan) keyAssignments(m *machine) (list []assignment) {
	wanted := p.o.valuesFor(m, m.Values, true)
	given := p.o.commandLine().valuesFor(m, m.Values, true)
	for _, key := range slices.Sorted(maps.Keys(wanted)) {
		if slices.Contains(engineKeys, key) && !p.runsMySQL(m) {
			continue
		}
		_, changes := m.change.Values[key]
		list = append(list, assignment{
			item: itemName(m.name, key), from: digest(m.Values[key]), to: digest(wanted[key]),
			current: shown(key, m.Values[key]), next: shown(key, wanted[key]), changes: changes, isGiven: given[key] == wanted[key],
			signOfAge: p.signOfAgeInKey(m),
		})
	}
	return list
}

func (p *plan) fileAssignments(m *machine) (list []assignment) {
	for _, key := range slices.Sorted(maps.Keys(m.files)) {
		_, changes := m.change.Files[key]
		a := assignment{
			item: itemName(m.name, host.CopyPath(key)), from: digest(m.Copies[key]), to: digest(host.Checksum(m.files[key])),
			current: "(none)", next: m.expand(p.o.Files[key]), changes: changes, isGiven: p.o.commandLine().Files[key] != "",
			signOfAge: p.signOfAgeInCopy(m, key),
		}
		if m.Copies[key] != "" {
			a.current = "other contents"
		}
		if key == host.CertKey && !m.CertExpiry.IsZero() {
			a.current = validUntil(m.CertExpiry)
		}
		if key == host.CertKey {
			a.next += ", " + validUntil(m.certificate().NotAfter)
		}
		list = append(list, a)
	}
	return list
}

func validUntil(expiry time.Time) string { return "valid until " + expiry.UTC().Format(time.DateOnly) }

func (p *plan) membershipAssignment(n *node) assignment {
	isListed := slices.ContainsFunc(p.o.commandLine().Hosts, func(text string) bool {
		m, err := parseHost(text)
		return err == nil && m.name == n.name
	})
	return assignment{
		item: itemName(n.name, membershipKey), to: digest(memberValue), current: "(none)", next: n.setup.Role,
		changes: true, isGiven: isListed || p.o.Replace != "", signOfAge: p.signOfAgeInMembership(),
	}
}

// compareWithFormerNode adapts the assignments of a new node. It has no values yet, so they change an item
// only if they return to a value that an earlier node on that host has given up.
func (p *plan) compareWithFormerNode(m *machine, list []assignment) {
	wasMember := p.history.Items[itemName(m.name, membershipKey)].Latest != ""
	for i, a := range list {
		item := p.history.Items[a.item]
		list[i].from = item.Latest
		list[i].current = "(the value of its former node)"
		list[i].changes = wasMember && a.to != item.Latest && slices.Contains(item.Values, a.to)
	}
}
