package deploy

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/admin/config"
)

// checkFile reads a deployment file, and checks the keys of its host db1.
func checkFile(path string) error {
	o := newOptions()
	o.File = path
	if err := o.ReadFile(); err != nil {
		return err
	}
	return o.checkValues(&machine{name: "db1", address: "db1"})
}

func TestDeploymentFilesOfAllReleasesLoad(t *testing.T) {
	paths, _ := filepath.Glob("testdata/releases/*.toml")
	if len(paths) == 0 {
		t.Fatal("no files were found")
	}
	for _, path := range paths {
		if err := checkFile(path); err != nil {
			t.Errorf("%s: %v", path, err)
		}
	}
}

func TestDeploymentFileWithRemovedOptionIsRefused(t *testing.T) {
	const option, host = "config.engine.options.ssl_crlpath = '/crl'\n", "[[host]]\nssh = 'db1'\n"
	for _, text := range []string{option + host, host + option} {
		path := filepath.Join(t.TempDir(), "shop.toml")
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		if err := checkFile(path); err == nil || !strings.Contains(err.Error(), "delete engine.options.ssl_crlpath from "+path) {
			t.Errorf("%q: %v", text, err)
		}
	}
}

func TestUpgradeIsRefusedWhileRemovedOptionIsInUse(t *testing.T) {
	const key = "engine.options.tls_ciphersuites"
	inFile := func(m *machine) { m.Values[key] = `"TLS_AES_128_GCM_SHA256"` }
	running := func(m *machine) {
		m.Status.Members[0].Notices = []api.Problem{{Name: "tls_passthrough", Reason: key + " makes mysqld terminate TLS"}}
	}
	ignoresHosts := func(m *machine) {
		m.Status.ClusterVersion = 0
		m.Status.Members[0].Notices = []api.Problem{{Name: "account_hosts",
			Reason: "proxy.client_addresses is false, so clients on other machines can log in to accounts at localhost"}}
	}
	inCluster := func(m *machine) {
		m.Settings[key] = api.Setting{Key: key, Value: "TLS_AES_128_GCM_SHA256", From: "cluster"}
	}
	upgrade, unset := Options{Upgrade: true, Replace: "db3"}, config.Values{key: ""}
	for name, c := range map[string]struct {
		o      Options
		change func(*machine)
		want   string
	}{
		"in a file":      {upgrade, inFile, "with --unset " + key + " first"},
		"still running":  {upgrade, running, "delete " + key + " from its file or environment;"},
		"in the cluster": {upgrade, inCluster, "run 'phxsql config unset " + key + "'"},
		"ignored hosts":  {upgrade, ignoresHosts, "set proxy.account_hosts to enforce"},
		"a new host":     {Options{Replace: "db3"}, running, "runs with TLS passthrough"},
		"both at once": {Options{Upgrade: true, Replace: "db3", HostValues: map[string]config.Values{"db1": unset}},
			inFile, "with --unset " + key + " first"},
		"the remedy": {Options{Values: unset}, func(m *machine) { inFile(m); running(m) }, "[db1 map[" + key + ":]]"},
		"a harmless one": {upgrade, func(m *machine) { m.Values["engine.performance_schema"] = "false" },
			"note: db1: engine.performance_schema: the value false"},
	} {
		all := site()
		c.change(all["db1"])
		listed := []*machine{all["db1"], all["db2"]}
		if c.o.Replace != "" {
			listed = append(listed, all["db4"])
		}
		c.o.Version = version
		if got := describe(makePlan(&c.o, listed)); !strings.Contains(got, c.want) {
			t.Errorf("%s:\ngot  %s\nwant %s", name, got, c.want)
		}
	}
}
