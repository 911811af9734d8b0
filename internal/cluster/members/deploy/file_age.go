package deploy

import (
	"cmp"
	"os"
	"slices"
	"time"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/admin/config"
	"github.com/phxsql/phxsql/internal/cluster/members/deploy/host"
	"github.com/phxsql/phxsql/internal/cluster/members/membership"
)

// The reasons why a value in a deployment file may undo a later change.
const (
	earlierState = "an earlier state"
	changedLater = "the current value may be newer"
	unknownAge   = "the cluster's latest changes could not be read"
)

// predatesHistory reports whether the deployment file may have been written before the hosts began their history,
// as those of release 1.2 were. The history then lacks the file's values, so it cannot tell them from edits. The
// functions below use other evidence: the cluster's list of changed settings, and the modification times of files.
func (p *plan) predatesHistory() bool {
	return !p.history.Complete && p.o.fileCluster != p.cluster.Cluster
}

// modificationTime returns the zero time, which precedes every change, if a local file cannot be examined.
func modificationTime(path string) time.Time {
	info, err := os.Stat(path)
	if err != nil {
		return time.Time{}
	}
	return info.ModTime()
}

// setFacts stores the facts that a host has just reported, at the given time on this machine.
func (m *machine) setFacts(facts host.Facts, now time.Time) {
	m.Facts = facts
	m.clockOffset = facts.Clock.Sub(now)
}

// signOfLaterChange returns changedLater if a change, dated by the host's clock, follows the writing of a local file.
func (m *machine) signOfLaterChange(changed, written time.Time) string {
	if changed.Add(-m.clockOffset).After(written) {
		return changedLater
	}
	return ""
}

// signOfAgeInSetting returns the reason to regard the file's value of a cluster-wide key as outdated, or "".
func (p *plan) signOfAgeInSetting(key, value string) string {
	if len(p.members) == 0 {
		return ""
	}
	m := p.contact()
	if m.Settings == nil {
		return unknownAge
	}
	if slices.ContainsFunc(m.SettingsChanges, func(c api.SettingsChange) bool { return c.Set[key] == value }) {
		return earlierState
	}
	changed, _ := lastChange(m.SettingsChanges, key)
	return m.signOfLaterChange(changed, p.o.fileModified)
}

// signOfAgeInMembership returns the reason to regard a new host of the file as a former member, or "". The cluster
// records when it has removed a member, but not that member's host.
func (p *plan) signOfAgeInMembership() string {
	if len(p.members) == 0 {
		return ""
	}
	m := p.contact()
	if m.Settings == nil {
		return unknownAge
	}
	removed, isListed := lastChange(m.SettingsChanges, string(membership.RetiredKey))
	lacksMember := slices.ContainsFunc(p.staying(), func(member api.MemberStatus) bool { return p.hostOf(member) == nil })
	if lacksMember && (isListed || p.hasGapInIDs()) {
		return "a member that the file lacks may have replaced it"
	}
	if m.signOfLaterChange(removed, p.o.fileModified) != "" {
		return "it may have been removed after the file was written"
	}
	return ""
}

// hasGapInIDs reports whether a member's ID exceeds the number of members. The command assigns IDs in sequence, so
// that shows a replacement even after the list of changed settings has dropped it.
func (p *plan) hasGapInIDs() bool {
	members := p.cluster.Members
	return slices.ContainsFunc(members, func(m api.MemberStatus) bool { return int(m.ID) > len(members) })
}

// lastChange returns the time of a key's last change. The list is limited, so for a key that it lacks, the
// result is the latest possible time: that of the oldest change in the list.
func lastChange(changes []api.SettingsChange, key string) (at time.Time, isListed bool) {
	for _, c := range slices.Backward(changes) {
		at = c.Time
		if _, isSet := c.Set[key]; isSet || slices.Contains(c.Unset, key) {
			return at, true
		}
	}
	return at, false
}

// signOfAgeInKey returns the reason to regard the file's keys for a host as outdated, or "".
func (p *plan) signOfAgeInKey(m *machine) string {
	return m.signOfLaterChange(m.Modified[config.PackagedFile], p.o.fileModified)
}

// signOfAgeInCopy returns the reason to regard a local file that a host would receive as outdated, or "". Such a file
// can be renewed without an edit of the deployment file, so its own age counts.
func (p *plan) signOfAgeInCopy(m *machine, key string) string {
	if key != host.CertKey && key != host.PrivateKeyKey {
		return m.signOfLaterChange(m.Modified[host.CopyPath(key)], modificationTime(m.expand(p.o.Files[key])))
	}
	cert := m.certificate()
	if cert != nil && cmp.Or(cert.NotBefore.Compare(m.CertIssued), cert.NotAfter.Compare(m.CertExpiry)) < 0 {
		return "the current certificate is newer"
	}
	return ""
}
