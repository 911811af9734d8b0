package bootstrap

import (
	"fmt"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/admin/config"
	"github.com/phxsql/phxsql/internal/platform/datadir"
	"github.com/phxsql/phxsql/internal/platform/problem"
)

// setupTime is how far ahead bootstrap.create_until may lie without counting as a risk.
const setupTime = 24 * time.Hour

// membershipRecordPath returns the path of the membership record, which shows that a host has been
// a member of a cluster. The file must survive the loss of the data directory. It is therefore
// stored next to the cluster secret, without which the node cannot start.
func membershipRecordPath(cfg *config.Config, host string) string {
	return cfg.Cluster.SecretFile + "." + host + ".member"
}

// readMembershipRecord returns the ID of the cluster that a host has been a member of, or "" if
// none is recorded.
func readMembershipRecord(cfg *config.Config, host string) string {
	text, _ := os.ReadFile(membershipRecordPath(cfg, host)) // treat an error as no record; Risks has already warned if the file cannot be written
	return strings.TrimSpace(string(text))
}

func writeMembershipRecord(cfg *config.Config, host, cluster string) error {
	if readMembershipRecord(cfg, host) == cluster {
		return nil
	}
	return datadir.WriteFile(membershipRecordPath(cfg, host), []byte(cluster+"\n"))
}

// risks returns a warning for each bootstrap setting that would be harmful if this member lost its
// disk. The member could then fail to find its cluster, or could create a new, empty cluster.
//
// The parameter committed is true if self.Hosts comes from the replicated log. The parameter
// recordErr is the result of writeMembershipRecord, which records this host's membership outside
// its data directory.
func risks(cfg *config.Config, self api.Discovery, committed bool, recordErr error) []api.Problem {
	var ps []api.Problem
	b, listed := cfg.Bootstrap, cfg.Bootstrap.Hosts()
	want := self.Hosts
	if !committed { // without a committed list, bootstrap.members may also name hosts that have not joined yet
		want = union(listed, self.Known)
	}
	if b.ReportOutdated && !slices.Equal(union(listed), union(want)) {
		ps = append(ps, api.Problem{
			Name:   problem.OutdatedMemberList,
			Reason: fmt.Sprintf("bootstrap.members is %s on this node, but the cluster has %s", strings.Join(listed, ","), strings.Join(want, ",")),
		})
	}
	if recordErr != nil && b.MayCreate(time.Now().Add(setupTime)) && cfg.Backup.Target == "" && len(listed) > 0 && listed[0] == self.Host {
		ps = append(ps, api.Problem{
			Name:   problem.CreationAllowed,
			Reason: "if all disks were lost, this node would create an empty cluster, because it cannot record its membership elsewhere: " + recordErr.Error(),
		})
	}
	return ps
}

// union merges lists of hosts. The result is sorted and has no duplicates.
func union(lists ...[]string) []string {
	return slices.Compact(slices.Sorted(slices.Values(slices.Concat(lists...))))
}
