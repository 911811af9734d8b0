package config

import (
	"cmp"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/phxsql/phxsql/internal/mysql/mysqld"
)

func TestRemovedKeysAreIgnoredAndNamed(t *testing.T) {
	base, err := SetKeys(Sample, Values{"node.id": "1"})
	if err != nil {
		t.Fatal(err)
	}
	want, wantErr := Parse([]byte(base))
	for key, r := range removedKeys {
		value := cmp.Or(r.value, `"1GiB"`)
		if slices.Contains(allKeys(), key) == IsRemoved(key) {
			t.Errorf("%s is still a key, or has lost more than a value", key)
		}
		text, err := SetKeys(base, Values{key: value})
		if err != nil {
			t.Fatal(err)
		}
		path := filepath.Join(t.TempDir(), "node.toml")
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		environ := []string{envPrefix + strings.ToUpper(strings.ReplaceAll(key, ".", "_")) + "=" + strings.Trim(value, `"`)}
		if got, err := parse(Default(), []byte(text), environ); !reflect.DeepEqual(got, want) || !reflect.DeepEqual(err, wantErr) {
			t.Errorf("%s changes the configuration: %v", key, err)
		}
		for _, warnings := range []Faults{Removed(path, nil), Removed("", environ)} {
			if len(warnings) != 1 || warnings[0].Key != key {
				t.Errorf("the warnings for %s are %v", key, warnings)
			}
		}
		if why, _ := WhyNotShared(key); IsShared(key) || (IsRemoved(key) && !strings.Contains(why, "was removed")) {
			t.Errorf("%s can be set cluster-wide, or is refused because it %s", key, why)
		}
	}
}

// Each file has every key of its release, with the default. Add one for each release.
func TestFilesOfAllReleasesLoad(t *testing.T) {
	paths, _ := filepath.Glob("testdata/releases/*.toml")
	if len(paths) == 0 {
		t.Fatal("no files were found")
	}
	for _, path := range paths {
		c, err := Load(path)
		if faults := RemovedOptions(c.Engine.Options, EditOfNode(path, nil)); err != nil || len(faults) > 0 {
			t.Errorf("%s: %v, %v", path, err, faults)
		}
		if got := c.Engine.PerformanceSchema; got != mysqld.PerformanceSchemaLean { // the first builds have false
			t.Errorf("%s: the Performance Schema has the level %d", path, got)
		}
	}
}

func TestReadsAreFreshUnlessOperatorHasChosenOtherwise(t *testing.T) {
	const earlierComment = `# it began. A duration, such as "500ms", is the maximum staleness.`
	for _, c := range []struct {
		text, want string
		warnings   int
	}{
		{"[proxy]\n", "fresh", 0},
		{"[proxy]\n" + earlierComment + "\nreads = \"any\"\n", "fresh", 1},
		{"[proxy]\r\n" + earlierComment + "\r\nreads = \"any\"\r\n", "fresh", 1},
		{"[proxy]\n" + earlierComment + "\nreads = \"2s\"\n", "2s", 0},
		{"[proxy]\nreads = \"any\"\n", "any", 0},
		{strings.Replace(Sample, `reads = "fresh"`, `reads = "any"`, 1), "any", 0},
	} {
		path := filepath.Join(t.TempDir(), "node.toml")
		if !strings.Contains(c.text, "[node]") {
			c.text += "[node]\nid = 1\n"
		}
		if err := os.WriteFile(path, []byte(c.text), 0o600); err != nil {
			t.Fatal(err)
		}
		cfg, err := Load(path)
		if warnings := Removed(path, nil); err != nil || cfg.Proxy.Reads != c.want || len(warnings) != c.warnings {
			t.Errorf("%.100q: got %q, %v, %v; want %q", c.text, cfg.Proxy.Reads, warnings, err, c.want)
		}
	}
}

func TestRemovedOptionIsReportedWithItsEdit(t *testing.T) {
	for want, c := range map[string]struct {
		text    string
		environ []string
	}{
		"delete ssl-crlpath from the table [engine.options] of node.toml; put them into one file, and set ssl_crl": {text: "ssl-crlpath = '/crl'"},
		"delete ssl_fips_mode from the table [engine.options] of node.toml":                                        {text: "ssl_fips_mode = true"},
		"unset the variable PHXSQL_ENGINE_OPTIONS_SSL_CAPATH; put them into one file, and set proxy.tls_client_ca": {
			environ: []string{"PHXSQL_ENGINE_OPTIONS_SSL_CAPATH=/ca"},
		},
	} {
		cfg, err := parse(Default(), []byte("node.id = 1\n[engine.options]\n"+c.text), c.environ)
		faults := RemovedOptions(cfg.Engine.Options, EditOfNode("node.toml", c.environ))
		if err != nil || len(faults) != 1 || faults[0].Hint != want {
			t.Errorf("got %v, %v; want the hint %q", faults, err, want)
		}
	}
}
