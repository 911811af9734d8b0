package config

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/phxsql/phxsql/internal/mysql/install"
)

func TestNodeChangesMySQLSeriesOnlyWhenAllowed(t *testing.T) {
	write := func(path, text string) {
		t.Helper()
		if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(path, []byte(text), 0o755); err != nil {
			t.Fatal(err)
		}
	}
	t.Setenv(install.EnvBasedir, "")
	// The release numbers are made up, and higher than any MySQL release that could be installed on
	// this machine.
	for _, r := range []struct{ what, data, record, allow, installed, starts, refusal string }{
		{"a new node", "", "", "", "91.1.0", "91.1.0", ""},
		{"a patch release", "91.1.3", "91.1", "", "91.1.0", "91.1.0", ""},
		{"a later series beside its own", "91.1.0", "", "", "92.1.0 91.1.0", "91.1.0", ""},
		{"a later series instead of its own", "91.1.0", "", "", "92.1.0", "92.1.0", "irreversibly"},
		{"lost data", "", "91.1", "", "92.1.0", "92.1.0", "irreversibly"},
		{"an allowed upgrade", "91.1.0", "91.1", "92.1", "93.1.0 92.1.0 91.1.0", "92.1.0", ""},
		{"an allowed upgrade that was uninstalled", "91.1.0", "91.1", "92.1", "93.1.0 91.1.0", "91.1.0", ""},
		{"data that an older agent upgraded", "92.1.0", "91.1", "", "91.1.0 92.1.0", "92.1.0", ""},
		{"an earlier series", "92.1.0-2", "92.1", "", "91.1.0", "91.1.0", "cannot open data already used by MySQL 92.1.0-2"},
	} {
		dir := t.TempDir()
		var path []string
		for release := range strings.FieldsSeq(r.installed) {
			path = append(path, filepath.Join(dir, release, "bin"))
			write(filepath.Join(dir, release, "bin", "mysqld"), "#!/bin/sh\necho 'mysqld  Ver "+release+" for Linux'\n")
		}
		t.Setenv("PATH", strings.Join(path, ":"))
		t.Setenv("XDG_CACHE_HOME", dir)
		c := Default()
		c.Node.DataDir = dir
		write(filepath.Join(dir, seriesFile), r.record)
		if r.data != "" {
			history := fmt.Sprintf(`{"file_format":"1","upgrade_history":[{"version":"8.4.0","initialize":true},{"version":%q}]}`, r.data)
			write(filepath.Join(filepath.Dir(c.SocketPath()), "data", "mysql_upgrade_history"), history)
		}
		if r.allow != "" {
			if err := c.AllowUpgrade(r.allow); err != nil {
				t.Fatal(err)
			}
		}
		in, _ := c.FindEngine(t.Context())
		err := c.CheckSeries(t.Context())
		if in.Version.Release() != r.starts || (err == nil) != (r.refusal == "") || !strings.Contains(fmt.Sprint(err), r.refusal) {
			t.Errorf("%s: starts %v: %v", r.what, in, err)
		}
	}
}

func TestDowngradeOrUpgradeToUnsupportedSeriesIsRefused(t *testing.T) {
	c := Default()
	c.Node.DataDir = t.TempDir()
	if err := c.RecordSeries("9.6"); err != nil {
		t.Fatal(err)
	}
	for _, series := range []string{"8.4", "26.7"} {
		if err := c.AllowUpgrade(series); err == nil || c.Series() != "9.6" {
			t.Errorf("to %s: %v; the series is %s", series, err, c.Series())
		}
	}
}
