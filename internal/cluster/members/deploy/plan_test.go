package deploy

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/admin/config"
	"github.com/phxsql/phxsql/internal/cluster/members/deploy/host"
	"github.com/phxsql/phxsql/internal/cluster/members/membership"
	"github.com/phxsql/phxsql/paxos"
)

const version = "1.1.0+20270101000000.aaaaaaaa"

// site returns the hosts db1 to db5. The first three are a cluster, whose third member is down.
func site() map[string]*machine {
	st := &api.Status{Cluster: "C"}
	hosts := map[string]*machine{}
	for id := paxos.NodeID(1); id <= 5; id++ {
		name := fmt.Sprint("db", id)
		hosts[name] = &machine{name: name, address: name}
		if id > 3 {
			continue
		}
		st.Members = append(st.Members, api.MemberStatus{
			ID: id, Name: name, Role: voter, Alive: id < 3, Master: id == 1, PeerAddr: name + ":3308",
			Version: version, Engine: api.Engine{Version: "8.4.2"},
		})
		if id < 3 {
			hosts[name].Facts = host.Facts{
				ID: id, Version: version, Running: true, HasData: true, Secret: "s", Series: "8.4", Status: st, Values: config.Values{},
			}
		}
	}
	return hosts
}

func describe(p *plan) string {
	if len(p.faults) > 0 {
		return "refused: " + strings.Join(p.faults, "; ")
	}
	var parts []string
	for _, n := range p.nodes() {
		parts = append(parts, fmt.Sprintf("%s=%d %s for %d", n.name, n.setup.ID, n.setup.Role, n.setup.Replace))
	}
	return "[" + strings.Join(parts, ", ") + "]"
}

func TestPlanDoesWhatIsMissingOrRefuses(t *testing.T) {
	type hosts = map[string]*machine
	keyFile := func() (string, error) { return "age1b", nil }
	joining := func(h hosts) {
		h["db4"].Facts = host.Facts{ID: 7, Secret: "s", Joining: &membership.Join{Role: witness, Replace: 3}}
	}
	for _, c := range []struct {
		list   string
		o      Options
		change func(hosts)
		want   string
	}{
		{"db3 db4 db5", Options{Witnesses: []string{"db3"}}, nil, "[db4=2 voter for 0, db5=3 voter for 0, db3=1 witness for 0]"},
		{"db4", Options{}, nil, "needs three voters"},
		{"db3 db4 db5", Options{Learners: []string{"db3"}}, nil, "needs three voters"},
		{"db3 db4 db5", Options{Replace: "db1"}, nil, "no listed host is a member"},
		{"db3 db4 db5", Options{}, func(h hosts) { h["db3"].Secret, h["db5"].Secret = "a", "b" }, "db5: it has the secret of another"},
		{"db1 db2", Options{}, nil, "[]"},
		{"db1 db2", Options{BackupKey: keyFile}, nil, "[]"},
		{"db1 db2", Options{BackupKey: keyFile}, func(h hosts) { h["db2"].BackupKey = "age1a,age1b" }, "[]"},
		{"db1 db2", Options{BackupKey: keyFile}, func(h hosts) { h["db2"].BackupKey = "age1a" }, "--backup-key has age1b"},
		{"db1 db2", Options{BackupKey: keyFile, NewBackupKey: true}, func(h hosts) { h["db2"].BackupKey = "age1a" }, "does not exist"},
		{"db5 db1 db4", Options{}, nil, "[db5=4 voter for 0, db4=5 voter for 0]"},
		{"db1 db3", Options{}, nil, "add --replace db3"},
		{"db1 db3", Options{Replace: "node3"}, nil, "[db3=4 voter for 3]"},
		{"db1 db4", Options{Replace: "db3"}, nil, "[db4=4 voter for 3]"},
		{"db1 db4", Options{Replace: "db3"}, joining, "[db4=7 witness for 3]"},
		{"db1 db4", Options{}, joining, "[db4=7 witness for 3]"},
		{"db1 db4", Options{Replace: "db9"}, nil, "no single member has the name"},
		{"db1 db2", Options{Replace: "db3"}, nil, "no new host is listed"},
		{"db1 db2 db4", Options{Replace: "db2"}, nil, "its host is listed"},
		{"db1 db4 db5", Options{Replace: "db3"}, nil, "one new host"},
		{"db1 db2", Options{}, func(h hosts) { h["db2"].Status = nil }, "db2: it has the data of node 2, which does not respond"},
		{"db1 db2", Options{}, func(h hosts) { h["db2"].Status = &api.Status{Cluster: "D"} }, "db2: it belongs to another cluster"},
		{"db1 db2", Options{}, func(h hosts) { h["db2"].ID = 9 }, "was removed from the cluster"},
		{"db1 db4", Options{}, func(h hosts) { h["db1"].Status.Members[0].Master = false }, "no master"},
		{"db1 db4", Options{Series: "9.7"}, nil, "the cluster runs MySQL 8.4"},
		{"db1 db4", Options{}, func(h hosts) { h["db1"].Values["node.zone"] = `"east"` }, "add --zone db4=ZONE"},
		{"db1 db4", Options{}, func(h hosts) { h["db1"].Values["proxy.tls_cert"] = `"/a.pem"` }, "with --tls-cert"},
		{"db1 db2", Options{Zones: map[string]string{"db1": "east"}}, nil, "does not change a member's configuration"},
		{"db1 db2", Options{Values: config.Values{"node.data_dir": `"/srv"`}}, nil, "there is no new host"},
		{"db1 db2", Options{Upgrade: true}, nil, "the host of db3 is not listed"},
		{"db1 db2 db4", Options{Upgrade: true, Replace: "db3"}, nil, "[db4=4 voter for 3]"},
		{"db1 db4", Options{}, func(h hosts) { h["db4"].Version, h["db4"].Packaged = "1.0.0", true }, "with --package"},
		{"db1 db4", Options{}, func(h hosts) { h["db1"].Status.Members[1].Version = "1.1.0+20270101000001.00000000" }, "later than this program"},
		{"db1 db4", Options{}, func(h hosts) { h["db1"].Status.Members[1].Version = "1.10.0" }, "later than this program"},
	} {
		all := site()
		if c.change != nil {
			c.change(all)
		}
		var listed []*machine
		for name := range strings.FieldsSeq(c.list) {
			listed = append(listed, all[name])
		}
		c.o.Version = version
		if got := describe(makePlan(&c.o, listed)); !strings.Contains(got, c.want) {
			t.Errorf("%s with %+v:\ngot  %s\nwant %s", c.list, c.o, got, c.want)
		}
	}
}

func TestNewHostInheritsOnlyWhatIsNotSpecificToAMachine(t *testing.T) {
	text, err := config.SetKeys(config.Sample, config.Values{ // an earlier release wrote all keys
		"node.zone": `"east"`, "advertise.host": `"db1"`, "listen.rw": `"10.0.0.1:3306"`, "listen.split": `":3305"`,
		"engine.buffer_pool_size": `"9GiB"`, "engine.options.lower_case_table_names": "1",
	})
	values, unread := config.ValuesOf([]byte(text))
	const want = `map[engine.options.lower_case_table_names:1 listen.split:":3305"]`
	if got := fmt.Sprint(inheritable(values)); got != want || err != nil || unread != nil {
		t.Errorf("got %s (%v, %v), want %s", got, err, unread, want)
	}
}

func TestHostCannotBecomeAnOptionOrACommand(t *testing.T) {
	for _, text := range []string{"", "-oProxyCommand=x", "-l@db1", "a@-b", "db1,db2", "db1:22", "db 1", "db1=", "db1=a;b", "a$(b)c"} {
		if m, err := parseHost(text); err == nil {
			t.Errorf("%q is accepted as %+v", text, m)
		}
	}
	m, err := parseHost("me@corp@db1=2001:db8::1")
	if err != nil || m.destination != "me@corp@db1" || m.name != "db1" || m.address != "2001:db8::1" {
		t.Errorf("got %+v, %v", m, err)
	}
}

func TestOnlyTheWrongClockDeviates(t *testing.T) {
	got := deviations([]time.Duration{time.Hour, -time.Hour, time.Hour + time.Second})
	if !slices.Equal(got, []time.Duration{0, 2 * time.Hour, time.Second}) {
		t.Errorf("got %v", got)
	}
}
