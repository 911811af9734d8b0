package deploy

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/admin/config"
	"github.com/phxsql/phxsql/internal/cluster/members/deploy/host"
	"github.com/phxsql/phxsql/internal/cluster/members/membership"
	"github.com/phxsql/phxsql/internal/mysql/install"
	"github.com/phxsql/phxsql/paxos"
)

const version = "1.5.0+20270101000000.aaaaaaaa"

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
				ID: id, Version: version, Running: true, HasData: true, Secret: "s", Series: "8.4", Status: st, Installed: true,
				Values: config.Values{"node.id": fmt.Sprint(id)}, Settings: map[string]api.Setting{},
			}
		}
	}
	return hosts
}

func (m *machine) set(key, value string) {
	m.Settings[key] = api.Setting{Value: value, From: "cluster"}
}

func describe(p *plan) string {
	if len(p.faults) > 0 {
		return "refused: " + strings.Join(p.faults, "; ")
	}
	var parts []string
	for _, n := range p.nodes() {
		parts = append(parts, fmt.Sprintf("%s=%d %s for %d", n.name, n.setup.ID, n.setup.Role, n.setup.Replace))
	}
	for _, m := range where(p.members, (*machine).isChanged) {
		parts = append(parts, fmt.Sprint(m.name, " ", m.change.Values))
	}
	return "[" + strings.Join(parts, ", ") + "] " + strings.Join(p.notes, "; ")
}

func TestPlanDoesWhatIsMissingOrRefuses(t *testing.T) {
	type hosts = map[string]*machine
	keyFile := []string{"age1b"}
	create := func() (string, error) { return "age1b", nil }
	pool := Options{Values: config.Values{config.BufferPoolKey: `"1GiB"`}}
	restore := Options{Restore: host.Source{From: "/b", Label: "latest"}}
	thirdRuns := func(h hosts) { h["db1"].Status.Members[2].Alive = true }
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
		{"db1 db2", Options{BackupTarget: "/b", KeyPairs: keyFile}, nil, "[]"},
		{"db1 db2", Options{BackupTarget: "/b", KeyPairs: keyFile}, func(h hosts) { h["db1"].set(publicKeyKey, "age1a,age1b") }, "[]"},
		{"db1 db2", Options{BackupTarget: "/b", KeyPairs: keyFile}, func(h hosts) { h["db1"].set(publicKeyKey, "age1a") },
			"--key-file has age1b"},
		{"db1 db2", Options{BackupTarget: "/b", CreateKey: create}, func(h hosts) { h["db1"].set(publicKeyKey, "age1a") },
			"does not exist"},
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
		{"db1 db2", Options{Zones: map[string]string{"db1": "east"}}, nil, `[db1 map[node.zone:"east"]]`},
		{"db1 db2", Options{Values: config.Values{"node.data_dir": `"/srv"`}}, nil, "node.data_dir of a member cannot be changed"},
		{"db1", Options{Values: config.Values{config.KeyDirKey: ""}}, func(h hosts) { h["db1"].Values[config.KeyDirKey] = `"/keys"` },
			"encryption.key_dir of a member cannot be changed"},
		{"db1 db4", Options{}, func(h hosts) { h["db1"].Status.Members[1].Encryption = &api.Encryption{} }, "this one has no encryption.key_dir"},
		{"db1", Options{Values: config.Values{config.KeyDirKey: `"/keys"`}}, func(h hosts) { h["db1"].set(publicKeyKey, "none") }, "needs encrypted backups"},
		{"db1", Options{Values: config.Values{"listen.peer": `":4000"`}}, nil, "addresses of a member cannot be changed"},
		{"db1", Options{Values: config.Values{"engine.options.lower_case_table_names": "1"}}, nil, "start over"},
		{"db1", Options{Values: config.Values{"engine.options.sql_mode": `"ANSI"`}}, nil, "equal on all members"},
		{"db1", pool, nil, `[db1 map[engine.buffer_pool_size:"1GiB"]]`},
		{"db1", pool, func(h hosts) { h["db1"].Values[config.BufferPoolKey] = `"1024MiB"` }, "[]"},
		{"db1", pool, func(h hosts) { h["db1"].set(config.BufferPoolKey, "2GiB") }, "overrides its file"},
		{"db1 db4", pool, nil, "[db4=4 voter for 0] warning: db3 is down"},
		{"db1 db2", pool, func(h hosts) { h["db2"].State.Command = pool.fingerprint() }, "[]"},
		{"db1 db4", Options{File: "f", Values: pool.Values}, nil, "[db4=4 voter for 0, db1 map["},
		{"db1", Options{User: "ann", UserSet: true}, func(h hosts) { h["db1"].Users = []string{"app"} }, "has no account ann"},
		{"db1", Options{Package: "a.deb"}, nil, "no host would get"},
		{"db1 db2", Options{Remove: "db3"}, nil, "[] warning: without db3, the cluster has fewer than three voters"},
		{"db1 db2", Options{Remove: "db3"}, thirdRuns, "its host is not available"},
		{"db1 db2", Options{Remove: "db2"}, nil, "would lose its quorum"},
		{"db1 db2", Options{Remove: "db2"}, thirdRuns, "[] note: db2 keeps its data"},
		{"db1 db2", Options{Remove: "db3", DeleteData: []string{"db2"}}, nil, "db2: --delete-data names it"},
		{"db1 db2", Options{Remove: "db9"}, nil, "no single member"},
		{"db1", Options{Uninstall: true, DeleteData: []string{"db1"}}, nil, "also runs on db2"},
		{"db1 db2", Options{Uninstall: true, DeleteData: []string{"db1"}}, nil, "refused: --uninstall deletes all databases"},
		{"db1 db2 db4", Options{Uninstall: true, DeleteData: []string{"db1", "db2"}}, nil, "[]"},
		{"db4", restore, nil, "[db4=1 voter for 0]"},
		{"db4 db1", restore, nil, "db1: it has the data of a node"},
		{"db1 db4", restore, func(h hosts) { h["db1"].State.Restore = "latest" }, "[db4=4 voter for 0] note: an earlier run"},
		{"db1 db2", Options{Upgrade: true}, nil, "the host of db3 is not listed"},
		{"db1 db2 db4", Options{Upgrade: true, Replace: "db3"}, nil, "[db4=4 voter for 3]"},
		{"db1 db4", Options{}, func(h hosts) { h["db4"].Version, h["db4"].Packaged = "1.0.0", true }, "with --package"},
		{"db1 db4", Options{}, func(h hosts) { h["db1"].Status.Members[1].Version = "1.5.0+20270101000001.00000000" }, "later than this program"},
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
		p := makePlan(&c.o, listed)
		if got := describe(p); !strings.Contains(got, c.want) {
			t.Errorf("%s with %+v:\ngot  %s\nwant %s", c.list, c.o, got, c.want)
		}
		if len(p.faults) == 0 {
			expectDryRunShowsHosts(t, p)
		}
	}
}

// expectDryRunShowsHosts prints a plan as a dry run does, after the new hosts have tried their MySQL.
func expectDryRunShowsHosts(t *testing.T, p *plan) {
	t.Helper()
	for _, n := range p.nodes() {
		n.mysql.release = "8.4.2"
	}
	var out strings.Builder
	p.o.Out = &out
	r := &run{Options: p.o, machines: p.machines, plan: p}
	p.review()
	r.printSummary()
	r.printSteps(slices.Concat(r.changes(), r.lastSteps()))
	for _, m := range p.machines {
		if !strings.Contains(out.String(), "\n"+m.name+" ") {
			t.Errorf("the summary has no row for %s:\n%s", m.name, &out)
		}
	}
}

func TestPlanRefusesSkippedRelease(t *testing.T) {
	for running, want := range map[string]bool{
		"0.0.0+20261226134145.2aca8ef9": true, "1.3.0+20270104033130.4de5a72f": true, "1.3.12": true, "1.4.0": false, "1.4.1+20270201000000.bbbbbbbb": false,
		"": false, // a member that is down can have no known version
	} {
		all := site()
		all["db1"].Status.Members[2].Version = running
		p := makePlan(&Options{Version: "2.0.0", Upgrade: true, Replace: "db3"}, []*machine{all["db1"], all["db2"], all["db4"]})
		if got := strings.Contains(fmt.Sprint(p.faults), "upgrade all members to PhxSQL 1.4 first"); got != want {
			t.Errorf("from %q: the faults are %q", running, p.faults)
		}
	}
}

func TestNewHostInheritsOnlyWhatIsNotSpecificToAMachine(t *testing.T) {
	text, err := config.SetKeys(config.Sample, config.Values{ // an earlier release wrote all keys
		"node.zone": `"east"`, "advertise.host": `"db1"`, "listen.rw": `"10.0.0.1:3306"`, "listen.split": `":3305"`,
		"listen.ro": `"db1:3307"`, "engine.buffer_pool_size": `"9GiB"`, "engine.options.lower_case_table_names": "1",
	})
	values, unread := config.ValuesOf([]byte(text))
	const want = `map[engine.options.lower_case_table_names:1 listen.ro:"{address}:3307" listen.split:":3305"]`
	if got := fmt.Sprint(inheritable(&machine{address: "db1", Facts: host.Facts{Values: values}})); got != want || err != nil || unread != nil {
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

func TestSavedFileDescribesTheHostsWithoutSecrets(t *testing.T) {
	h := site()
	listed := []*machine{h["db1"], h["db2"]}
	for _, m := range listed {
		m.destination = "ops@" + m.name
		m.Values.Put("listen.rw", m.name+":3306")
		m.Values.Put("listen.split", splitAddress) // in the file, it would undo a later --private
		m.Values.Put(zoneKey, "zone-"+m.name)
		m.Values.Put("engine.options.tmpdir", "/srv/"+m.name)
		m.Values.Put("engine.options.authentication_ldap_simple_bind_root_pwd", "hunter2")
	}
	text := makePlan(&Options{Version: version}, listed).format(deployment{Cert: "{host}.pem"})
	read := func(text []byte) (Options, error) {
		o := Options{File: filepath.Join(t.TempDir(), "f"), Values: config.Values{}, HostValues: map[string]config.Values{}}
		o.Zones, o.Files = map[string]string{}, map[string]string{}
		err := errors.Join(os.WriteFile(o.File, text, 0o600), o.ReadFile())
		return o, err
	}
	o, err := read(text)
	if err != nil || bytes.Contains(text, []byte("hunter2")) || o.Files[host.CertKey] != filepath.Dir(o.File)+"/{host}.pem" {
		t.Fatalf("%v, %v:\n%s", err, o.Files, text)
	}
	const want = `map[engine.options.tmpdir:"/srv/db2" listen.rw:"db2:3306" node.zone:"zone-db2" proxy.tls_cert:"/etc/phxsql/tls-cert.pem"]`
	if got := fmt.Sprint(o.valuesFor(h["db2"], nil, true)); got != want || o.Hosts[1] != "ops@db2=db2" {
		t.Errorf("got %s on %v, want %s", got, o.Hosts, want)
	}
	for _, line := range []string{`virtual_ip = "10.0.0.1"`, "[[host]]", "[[host]]\nssh = 'a'\nrole = 'master'", "[[host]]\nssh = 'a'\nconfig = 1"} {
		if _, err := read(fmt.Appendln(text, line)); err == nil {
			t.Errorf("%q is accepted at the end", line)
		}
	}
}

func TestBuildIsAPatchALaterSeriesOrRefused(t *testing.T) {
	for release, want := range map[string]string{
		"8.4.3": "restart: true", "9.7.4": "restart: false, []", "8.4.1": "later than 8.4.1", "8.4.2": "later libraries", "26.7.0": "LTS series 9.7",
	} {
		m := site()["db1"]
		m.Engine, m.RunningEngine = "/old", "/old"
		m.mysql = hostEngine{builds: host.Builds{"/old": {Release: "8.4.2", Fetched: time.Now()}}, root: "/new", staged: true, release: release}
		p := makePlan(&Options{Version: version}, []*machine{m})
		p.checkBuild(m, install.Build{Release: release})
		if got := fmt.Sprintf("restart: %v, %s", m.mysql.isPatch, describe(p)); !strings.Contains(got, want) {
			t.Errorf("%s: got %s, want %s", release, got, want)
		}
	}
}
