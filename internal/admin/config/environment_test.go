package config

import (
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/BurntSushi/toml"
	"github.com/google/go-cmp/cmp"

	"github.com/phxsql/phxsql/internal/mysql/install"
)

// The test converts the sample file, which has every key, to environment variables. The variables
// must produce the same configuration as the file.
func TestEveryKeyCanComeFromTheEnvironment(t *testing.T) {
	text := strings.Replace(Sample, "[engine.options]\n", "[engine.options]\nlong_query_time = \"0.5\"\n", 1)
	var tree map[string]map[string]any
	if _, err := toml.Decode(text, &tree); err != nil {
		t.Fatal(err)
	}
	environ := []string{"PHXSQL_ENGINE_OPTIONS_LONG_QUERY_TIME=0.5"}
	for section, keys := range tree {
		for key, value := range keys {
			if key != "options" {
				environ = append(environ, fmt.Sprintf("PHXSQL_%s=%v", strings.ToUpper(section+"_"+key), value))
			}
		}
	}
	want, _ := Parse([]byte(text))
	got, err := parse(Config{Engine: Engine{Options: map[string]string{}}}, nil, environ)
	if d := cmp.Diff(want, got); err != nil || d != "" {
		t.Errorf("%v\n%s", err, d)
	}
	if faults := ignoredVariables(environ); len(faults) > 0 {
		t.Errorf("variables are reported as ignored: %v", faults)
	}
}

func TestEnvironmentVariablesOverrideConfigFile(t *testing.T) {
	c, err := parse(Default(), []byte("node.id = 1\nnode.name = \"db\""), []string{
		"PHXSQL_NODE_ID=2", "PHXSQL_NODE_NAME=", "NODE_ID=3", "PHXSQL_CONFIG=x", "PHXSQL_ENGINE=/opt/mysql", "PHXSQL_IMPORT_PASSWORD=x",
		"PHXSQL_PORT=tcp://10.0.0.1:3306", "PHXSQL_SERVICE_HOST=10.0.0.1", "PHXSQL_ADMIN_PORT=tcp://10.0.0.1:3309", "PHXSQL_ADMIN_SERVICE_HOST=10.0.0.1",
		"PHXSQL_PROXY_SERVICE_PORT=3306", "PHXSQL_PROXY_SERVICE_PORT_MYSQL=3306",
		"PHXSQL_CLUSTER_0_PORT_3306_TCP_ADDR=10.0.0.1", "PHXSQL_NODE_PORT_3306_TCP=tcp://10.0.0.1:3306",
	})
	if err != nil || c.Node.ID != 2 || c.Node.Name != "db" {
		t.Errorf("%+v, %v", c.Node, err)
	}
}

func TestInvalidEnvironmentVariablesAreRejected(t *testing.T) {
	const auto = "PHXSQL_BOOTSTRAP_PASSWORD_FILE=p PHXSQL_BOOTSTRAP_MEMBERS="
	for variables, want := range map[string]string{
		"PHXSQL_NODE_ID=one":                                                            `not the string "one", in PHXSQL_NODE_ID`,
		"PHXSQL_NODE_ID=1 PHXSQL_BACKUP_TRAGET=/b":                                      `unknown key, in PHXSQL_BACKUP_TRAGET (did you mean "backup.target"?)`,
		"PHXSQL_NODE_ID=1 PHXSQL_ENGINE_OPTIONS_LOG_BIN=x":                              "engine.options.log_bin",
		"PHXSQL_NODE_ID=1 PHXSQL_BOOTSTRAP_RESTORE_FROM=/b":                             "requires bootstrap.members",
		"PHXSQL_BOOTSTRAP_MEMBERS=a PHXSQL_BOOTSTRAP_CREATE_UNTIL=9001-01-01T00:00:00Z": "bootstrap.password_file",
		auto + "a,b PHXSQL_NODE_ID=1":                                                   "node.id: must not be set",
		auto + "a,a":                                                                    "listed twice",
		auto + "a:3308":                                                                 "not a host name",
		auto + "a PHXSQL_ADVERTISE_PEER=a:1":                                            "advertise.peer",
		auto + "a PHXSQL_BOOTSTRAP_RESTORE_AT=yesterday":                                "is not a time",
		auto + "a PHXSQL_BOOTSTRAP_RESTORE_FROM=ftp://a/b/c":                            "bootstrap.restore_from",
	} {
		if _, err := load("", strings.Fields(variables), 0); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v", variables, err)
		}
	}
}

func TestBufferPoolSizeIsDerivedFromMemoryLimit(t *testing.T) {
	for limit, want := range map[Size]Size{0: 128 << 20, 1 << 30: 128 << 20, 2 << 30: 640 << 20, 16 << 30: 10 << 30} {
		if c, err := load("", []string{"PHXSQL_NODE_ID=1"}, limit); err != nil || c.Engine.BufferPoolSize != want {
			t.Errorf("limit %v: %v, %v", limit, c.Engine.BufferPoolSize, err)
		}
	}
}

func TestNodeFindsItselfAmongBootstrapMembers(t *testing.T) {
	machine, err := os.Hostname()
	if err != nil {
		t.Fatal(err)
	}
	own := firstLabel(machine) + ".example"
	c := Config{Bootstrap: Bootstrap{Members: "other.example, " + own}}
	c.adoptListedName()
	if c.Advertise.Host != own {
		t.Errorf("the host is %q, want %q", c.Advertise.Host, own)
	}
}

func TestNodeAdvertisesHostListedForBootstrap(t *testing.T) {
	for members, want := range map[string]string{"db1,db2": "db1", "10.0.0.1,10.0.0.2": "10.0.0.1", "": "10.0.0.1"} {
		c := Config{Listen: Addresses{RO: "127.0.0.1:2", Peer: "10.0.0.1:3", Admin: "10.0.0.1:4"},
			Advertise: Advertise{Host: "db1"}, Bootstrap: Bootstrap{Members: members}}
		if got, err := c.Advertised(); err != nil || got != (Addresses{RO: "127.0.0.1:2", Peer: want + ":3", Admin: want + ":4"}) {
			t.Errorf("members %q: %+v, %v", members, got, err)
		}
	}
}

func TestDownloadVariablesAreNotReportedAsIgnored(t *testing.T) {
	if faults := ignoredVariables([]string{install.EnvMirror + "=http://mirror.example", install.EnvSnapshot + "=off"}); len(faults) > 0 {
		t.Error(faults)
	}
}
