package setup

import (
	"errors"
	"fmt"
	"io"
	"maps"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/phxsql/phxsql/internal/admin/config"
	"github.com/phxsql/phxsql/internal/platform/datadir"
	"github.com/phxsql/phxsql/internal/platform/hint"
	"github.com/phxsql/phxsql/internal/platform/identity"
	"github.com/phxsql/phxsql/paxos"
	"github.com/phxsql/phxsql/vfs"
	"github.com/phxsql/phxsql/wal"
)

// scriptedPrompter answers each prompt with the next line of answers.
func scriptedPrompter(answers string) func(string) string {
	return func(string) (line string) {
		line, answers, _ = strings.Cut(answers, "\n")
		return line
	}
}

// All machines of a new cluster run the same setup command, so each machine must find its own entry
// in the member list.
func TestSetupFindsThisMachineAmongTheMembers(t *testing.T) {
	for _, c := range []struct {
		members string
		names   []string
		want    paxos.NodeID
	}{
		{"db1,db2,db3", []string{"db2"}, 2},
		{"db1.example.org,db2.example.org", []string{"db2.example.org", "db2"}, 2},
		{"db1.example.org,db2.example.org", []string{"db2"}, 2},
		{"DB1,DB2", []string{"db1"}, 1},
		{"192.0.2.1,192.0.2.2", []string{"db2", "192.0.2.2"}, 2},
		{"7=db1:4308,9=db2:4308", []string{"db2"}, 9},
		{"db1.east,db1.west", []string{"db1"}, 0},
		{"192.0.2.1,192.0.2.2", []string{"192"}, 0},
		{"db1,db2", []string{"web"}, 0},
	} {
		members, err := ParseMembers(c.members)
		if err != nil {
			t.Fatal(err)
		}
		names := map[string]bool{}
		for _, n := range c.names {
			names[n] = true
		}
		if got := findSelfAmong(members, names); got != c.want {
			t.Errorf("%v in %s: %d, want %d", c.names, c.members, got, c.want)
		}
	}
}

func TestSetupWritesAConfiguration(t *testing.T) {
	members, err := ParseMembers("db1,db2:4308")
	if err != nil {
		t.Fatal(err)
	}
	o := Options{ID: 2, BufferPool: "1GiB", DataDir: "/srv/phx", Zone: "east"}
	text, err := o.nodeConfig(members, machine{}, splitAddress)
	if err != nil {
		t.Fatal(err)
	}
	got, err := config.Parse([]byte(text))
	if err != nil {
		t.Fatal(err)
	}
	want := config.Default()
	want.Node.ID = 2
	want.Node.Name = "db2"
	want.Node.DataDir = "/srv/phx"
	want.Node.Zone = "east"
	want.Engine.BufferPoolSize = 1 << 30
	want.Advertise.Host = "db2"
	want.Listen.Peer = ":4308"
	want.Listen.Split = ":3305"
	want.Engine.Options = got.Engine.Options
	if a, b := got, want; a.Node != b.Node || a.Listen != b.Listen || a.Advertise != b.Advertise ||
		a.Engine.BufferPoolSize != b.Engine.BufferPoolSize || a.Log != b.Log {
		t.Errorf("got %+v\nwant %+v", got, want)
	}
	keys, _ := config.ValuesOf([]byte(text))
	const chosen = "advertise.host engine.buffer_pool_size listen.peer listen.split node.data_dir node.id node.name node.zone"
	if got := strings.Join(slices.Sorted(maps.Keys(keys)), " "); got != chosen {
		t.Errorf("the file sets %s, want only %s", got, chosen)
	}
	o.Zone = "rack 1"
	if _, err := o.nodeConfig(members, machine{}, splitAddress); err == nil {
		t.Error("an invalid zone was accepted")
	}
	o.Zone, o.BufferPool = "", "much"
	if _, err := o.nodeConfig(members, machine{}, splitAddress); err == nil {
		t.Error("an invalid size was accepted")
	}
}

func TestSetupOmitsASplittingPortThatIsTaken(t *testing.T) {
	configure := func(members string) (split, warnings string) {
		t.Helper()
		var stderr strings.Builder
		s := setup{Options: &Options{ID: 1, Out: io.Discard, Err: &stderr}, Owner: Owner{os.Getuid(), os.Getgid()}}
		s.Join.Config = filepath.Join(t.TempDir(), "node.toml")
		var err error
		if s.members, err = ParseMembers(members); err != nil {
			t.Fatal(err)
		}
		if err := s.writeConfig(t.Context()); err != nil {
			t.Fatal(err)
		}
		c, err := config.Load(s.Join.Config)
		if err != nil {
			t.Fatal(err)
		}
		return c.Listen.Split, stderr.String()
	}
	if split, warnings := configure("db1:3305,db2"); split != "" || !strings.Contains(warnings, "peer port") {
		t.Errorf("with the peer port 3305: listen.split is %q; %s", split, warnings)
	}
	if l, err := net.Listen("tcp", "127.0.0.1"+splitAddress); err == nil { // otherwise the port is in use already
		defer l.Close()
	}
	if split, warnings := configure("db1,db2"); split != "" || !strings.Contains(warnings, "port 3305 is in use") {
		t.Errorf("with port 3305 in use: listen.split is %q; %s", split, warnings)
	}
}

func TestSetupDerivesSizesFromMachineResources(t *testing.T) {
	const gib = 1 << 30
	for hardware, want := range map[machine]string{
		{}:                      "pool 128MiB, redo ",
		{gib, 10 * gib}:         "pool 512MiB, redo ",
		{16 * gib, 100 * gib}:   "pool 8GiB, redo 1024M",
		{256 * gib, 9 * gib}:    "pool 128GiB, redo 256M",
		{256 * gib, 4000 * gib}: "pool 128GiB, redo 2048M",
	} {
		text, err := (&Options{ID: 1}).nodeConfig(nil, hardware, splitAddress)
		c, parseErr := config.Parse([]byte(text))
		got := fmt.Sprintf("pool %v, redo %v", c.Engine.BufferPoolSize, c.Engine.Options["innodb_redo_log_capacity"])
		if err != nil || parseErr != nil || got != want || c.Log != config.Default().Log {
			t.Errorf("%v: got %s (%v, %v), want %s", hardware, got, err, parseErr, want)
		}
	}
	if m := measureMachine(filepath.Join(t.TempDir(), "not", "created")); m.memory <= 0 || m.freeDisk <= 0 {
		t.Errorf("this machine: %+v", m)
	}
}

func TestSetupMakesPathsAbsolute(t *testing.T) {
	dir := t.TempDir()
	t.Chdir(dir)
	o := Options{Members: "a1", ID: 1, Join: Join{Config: "node.toml"}, Engine: "mysql", DataDir: "data"}
	if _, err := o.complete(); err != nil || o.Join.Config != dir+"/node.toml" || o.Engine != dir+"/mysql" || o.DataDir != dir+"/data" {
		t.Errorf("%+v, %v", o, err)
	}
}

func TestSetupPromptsForMissingOptions(t *testing.T) {
	o := Options{Prompt: scriptedPrompter("a1,a2,a3\n3\n")}
	members, err := o.complete()
	if err != nil || len(members) != 3 || o.ID != 3 {
		t.Errorf("a new cluster: %v, node %d, %v", members, o.ID, err)
	}
	o = Options{Prompt: scriptedPrompter("\ndb1:3309\nphxsql-join-x\n4\n")}
	if members, err = o.complete(); err != nil || members != nil ||
		o.ID != 4 || o.Join.Token != "phxsql-join-x" {
		t.Errorf("an existing cluster: %v, %+v, %v", members, o, err)
	}
	for _, o := range []Options{
		{},
		{Members: "a1,a2"},
		{Members: "a1,a2", ID: 3},
		{Members: "a1", Join: Join{Seeds: []string{"a2:3309"}}},
		{Join: Join{Seeds: []string{"a2:3309"}}},
	} {
		if _, err := o.complete(); !hint.IsUsage(err) || hint.Of(err) == "" {
			t.Errorf("%+v: %v", o, err)
		}
	}
}

// A repeated setup applies its options until the node is a member, and keeps the operator's lines.
func TestRepeatedSetupAppliesOrRefusesItsOptions(t *testing.T) {
	dir := t.TempDir()
	path, data := filepath.Join(dir, "node.toml"), filepath.Join(dir, "data")
	old := fmt.Sprintf("[node]\nid=2 # mine\ndata_dir = %q\n[engine]\nbuffer_pool_size = \"1024MiB\"\n", data)
	if err := os.WriteFile(path, []byte(old), 0o600); err != nil {
		t.Fatal(err)
	}
	repeat := func(o Options) (string, error) {
		o.Join.Config, o.Out = path, io.Discard
		err := (&setup{Options: &o, Owner: Owner{os.Getuid(), os.Getgid()}}).writeConfig(t.Context())
		text, _ := os.ReadFile(path)
		return string(text), err
	}
	if text, err := repeat(Options{ID: 2, BufferPool: "1GiB"}); text != old || err != nil {
		t.Errorf("the same values: %v\n%s", err, text)
	}
	if text, err := repeat(Options{ID: 3}); text != old || !hint.IsUsage(err) {
		t.Errorf("another node's file: %v\n%s", err, text)
	}
	want := old + "basedir = \"/opt/mysql\"\n"
	if text, err := repeat(Options{ID: 2, Engine: "/opt/mysql"}); text != want || err != nil {
		t.Errorf("a new engine: %v\n%s", err, text)
	}
	writeLog(t, data)
	if text, err := repeat(Options{ID: 2, Engine: "/opt/mysql"}); text != want || err != nil {
		t.Errorf("a member with the same values: %v\n%s", err, text)
	}
	for _, o := range []Options{{ID: 2, Engine: "/opt/other"}, {ID: 2, Zone: "east"}, {ID: 2, DataDir: dir}, {ID: 3, Renumber: true}} {
		if text, err := repeat(o); text != want || err == nil {
			t.Errorf("a member with %+v: %v\n%s", o, err, text)
		}
	}
}

// writeLog gives a data directory the log of a member.
func writeLog(t *testing.T, dir string) {
	t.Helper()
	log, err := wal.Open(wal.Options{FS: vfs.OS{}, Dir: datadir.LogDir(dir)})
	if err != nil {
		t.Fatal(err)
	}
	_, err = log.Append(wal.Record{Group: 1, Kind: wal.KindState, Payload: []byte("a promise")})
	if err = errors.Join(err, log.Close()); err != nil {
		t.Fatal(err)
	}
}

func TestSetupUpdatesZoneWhenReplacingMemberOnSameMachine(t *testing.T) {
	for _, x := range []struct{ line, flag, want string }{
		{"", "east", "east"},
		{"zone = \"west\"\n", "east", "east"},
		{"zone = \"west\"\n", "", "west"},
		{"zone = \"west\"\n", "rack 1", ""}, // refused
	} {
		dir := t.TempDir()
		path := filepath.Join(dir, "node.toml")
		old := fmt.Sprintf("[node]\nid = 3\n%sdata_dir = %q\n", x.line, filepath.Join(dir, "data"))
		if err := os.WriteFile(path, []byte(old), 0o600); err != nil {
			t.Fatal(err)
		}
		s := setup{Options: &Options{ID: 5, Zone: x.flag, Join: Join{Config: path, Replace: 3}, Out: io.Discard}, Owner: Owner{os.Getuid(), os.Getgid()}}
		for range 2 { // setup may be repeated
			err := s.writeConfig(t.Context())
			text, _ := os.ReadFile(path)
			c, _ := config.Parse(text)
			if (x.want == "" && (err == nil || string(text) != old)) || (x.want != "" && (err != nil || c.Node.ID != 5 || c.Node.Zone != x.want)) {
				t.Errorf("%+v: %v\n%s", x, err, text)
			}
		}
	}
}

// When PhxSQL is installed from a package, the data directory is also the service user's home
// directory. The node must accept this directory even though setup has downloaded MySQL into it.
func TestSetupMarksDataDirectoryAsOwnedByNode(t *testing.T) {
	for entry, ours := range map[string]bool{"": true, ".cache": true, "lost+found": true, "ibdata1": false} {
		dir := t.TempDir()
		data, path := filepath.Join(dir, "data"), filepath.Join(dir, "node.toml")
		text := fmt.Sprintf("[node]\nid = 2\ndata_dir = %q\n[cluster]\nsecret_file = \"secret\"\n", data)
		if err := errors.Join(os.MkdirAll(filepath.Join(data, entry), 0o750), os.WriteFile(path, []byte(text), 0o600)); err != nil {
			t.Fatal(err)
		}
		s := setup{Options: &Options{Join: Join{Config: path}}, Owner: Owner{os.Getuid(), os.Getgid()}}
		for range 2 { // setup may be repeated
			if err := s.claimData(t.Context()); (err == nil) != ours {
				t.Errorf("with %q: %v", entry, err)
			}
		}
		if err := datadir.Claim(data, 2); (err == nil) != ours {
			t.Errorf("the node, with %q: %v", entry, err)
		}
	}
}

func TestUnitFileUsesCustomPaths(t *testing.T) {
	if got := serviceOf(packagedProgram, config.PackagedFile, "phxsql", "/var/lib/phxsql"); got != unit {
		t.Errorf("the default unit differs from the packaged one:\n%s", got)
	}
	got := serviceOf("/usr/local/bin/phxsql", "/srv/node.toml", "db", "/home/db")
	for _, want := range []string{"ConditionPathExists=/srv/node.toml\n", "ExecStart=/usr/local/bin/phxsql server --config /srv/node.toml\n", "User=db\n"} {
		if !strings.Contains(got, want) {
			t.Errorf("no %s in\n%s", want, got)
		}
	}
	if strings.Contains(got, "ProtectHome") {
		t.Error("the service cannot reach its user's home")
	}
}

func TestServiceCanAccessItsDataDirectory(t *testing.T) {
	for dir, want := range map[string]string{
		"/usr/local/mysql/data": "ReadWritePaths=\"-/usr/local/mysql/data\"\n",
		"/mnt/disk 1/100%":      "RequiresMountsFor=\"/mnt/disk 1/100%%\"\n",
		"/var/tmp/data":         "PrivateTmp=no\n",
	} {
		if got := dataDirSettings(dir); !strings.Contains(got, want) {
			t.Errorf("no %s in\n%s", want, got)
		}
	}
}

// A join uses the role of its token. A conflicting --role is an error.
func TestJoinUsesRoleFromToken(t *testing.T) {
	for _, c := range []struct {
		role  string
		named bool
		token string
		want  string // the expected role; empty if the join must be refused
	}{
		{"voter", false, "", "voter"}, {"voter", false, "witness", "witness"}, {"learner", true, "", "learner"},
		{"witness", true, "witness", "witness"}, {"voter", true, "witness", ""},
	} {
		o := Join{Role: c.role, RoleSet: c.named}
		err := o.useTokenRole(identity.Token{Role: c.token})
		if (err == nil) != (c.want != "") || (err == nil && o.Role != c.want) {
			t.Errorf("%+v: %q, %v", c, o.Role, err)
		}
	}
}
