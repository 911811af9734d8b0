package bootstrap

import (
	"maps"
	"os"
	"testing"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/admin/config"
	"github.com/phxsql/phxsql/paxos"
)

func emptyHosts(hosts []string) reports {
	rs := reports{}
	for _, h := range hosts {
		rs[h] = api.Discovery{Host: h, Boot: "1", Hosts: hosts, Empty: true}
	}
	return rs
}

func TestBootstrapPlanDependsOnDiscoveredHosts(t *testing.T) {
	three := allHosts[:3]
	leader := func(host, cluster string, hosts []string, m api.Membership) api.Discovery {
		return api.Discovery{Host: host, Hosts: hosts, Cluster: cluster, Leader: &m}
	}
	founders := api.Membership{Members: []api.HostMember{{ID: 1}, {ID: 2}, {ID: 3}}}
	for name, c := range map[string]struct {
		self    string
		hosts   []string
		others  reports // replaces the default reports, in which all hosts are empty; a zero report means no response
		want    Plan
		problem string
	}{
		"all are empty":            {"a", three, nil, Plan{ID: 1}, ""},
		"only the first creates":   {"b", three, nil, Plan{}, "not_created"},
		"one is unreachable":       {"a", three, reports{"c": {}}, Plan{}, "hosts_unreachable"},
		"two of three disks lost":  {"a", three, reports{"c": {Host: "c", Cluster: "X"}}, Plan{}, "no_leader"},
		"three of five are empty":  {"a", allHosts, reports{"d": {}, "e": {}}, Plan{}, "hosts_unreachable"},
		"one has another list":     {"a", three, reports{"b": emptyHosts(allHosts)["b"]}, Plan{}, "lists_differ"},
		"one restarted in between": {"a", three, reports{"b": {Host: "b", Boot: "2", Hosts: three, Empty: true}}, Plan{}, "not_created"},
		"the first lost its disk":  {"a", three, reports{"b": leader("b", "X", three, founders)}, Plan{101, "X"}, ""},
		"a new host":               {"d", allHosts, reports{"b": leader("b", "X", allHosts, founders)}, Plan{4, "X"}, ""},
		"an unlisted host":         {"d", allHosts, reports{"b": leader("b", "X", three, founders)}, Plan{}, "not_listed"},
		"two clusters": {"a", three,
			reports{"b": leader("b", "X", three, founders), "c": leader("c", "Y", three, founders)}, Plan{}, "several_clusters"},
		"all disks lost": {"a", three, reports{"c": {Host: "c", Boot: "1", Hosts: three, Empty: true, Former: "X"}}, Plan{}, "creation_refused"},
		"an unlisted member is down": {"a", three,
			reports{"a": {Host: "a", Boot: "1", Hosts: three, Empty: true, Known: []string{"d"}}}, Plan{}, "hosts_unreachable"},
		"an unlisted member leads": {
			"a", three, reports{"a": {Host: "a", Boot: "1", Hosts: three, Empty: true, Known: []string{"d"}},
				"d": leader("d", "X", allHosts, founders)}, Plan{101, "X"}, "",
		},
		"a retired ID":     {"b", three, reports{"a": leader("a", "X", three, api.Membership{Retired: []paxos.NodeID{102, 2}})}, Plan{202, "X"}, ""},
		"an ID with a key": {"b", three, reports{"a": leader("a", "X", three, api.Membership{Registered: []paxos.NodeID{2}})}, Plan{102, "X"}, ""},
	} {
		before, now := emptyHosts(c.hosts), emptyHosts(c.hosts)
		maps.Copy(now, c.others)
		maps.DeleteFunc(now, func(_ string, r api.Discovery) bool { return r.Host == "" })
		if got, problem := plan(now[c.self], before, now); got != c.want || problem.Name != c.problem {
			t.Errorf("%s: %+v, %+v", name, got, problem)
		}
	}
}

func TestBootstrapSettingsHarmfulAfterDiskLossAreReported(t *testing.T) {
	for name, c := range map[string]struct {
		listed, members string
		committed       bool
		recordErr       error
		want            string
	}{
		"current":                  {"a,b,c", "c,b,a", true, nil, ""},
		"a host has yet to join":   {"a,b,c", "a,b", false, nil, ""},
		"a member is missing":      {"a", "a,b,c", false, nil, "outdated_member_list"},
		"a host was removed":       {"a,b,c", "a,b", true, nil, "outdated_member_list"},
		"no record":                {"a,b,c", "a,b,c", false, os.ErrPermission, "creation_allowed"},
		"no record, but not first": {"b,a,c", "a,b,c", false, os.ErrPermission, ""},
	} {
		cfg := config.Default()
		cfg.Bootstrap.Members, cfg.Bootstrap.CreateUntil = c.listed, "9001-01-01T00:00:00Z"
		self := api.Discovery{Host: "a", Hosts: cfg.Bootstrap.Hosts(), Known: config.SplitHosts(c.members)}
		if c.committed {
			self.Hosts = self.Known
		}
		got := ""
		for _, p := range risks(&cfg, self, c.committed, c.recordErr) {
			got += p.Name
		}
		if got != c.want {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
}

func TestNodeIgnoresRemovalOfSameIDInAnotherCluster(t *testing.T) {
	self := api.Discovery{Host: "a", Hosts: allHosts, ID: 1, Cluster: "X"}
	for cluster, want := range map[string]bool{"X": true, "Y": false} {
		now := reports{"b": {Hosts: allHosts, Cluster: cluster, Leader: &api.Membership{Retired: []paxos.NodeID{1}}}}
		if superseded(self, now) != want {
			t.Errorf("cluster %s: want %v", cluster, want)
		}
	}
}
