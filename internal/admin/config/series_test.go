package config

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// A node that is asked to restart keeps its data: it refuses an engine that cannot run on them.
func TestEngineOfAnOlderSeriesIsRefused(t *testing.T) {
	dir := t.TempDir()
	engine := filepath.Join(dir, "engine")
	write := func(path, text string, mode os.FileMode) {
		t.Helper()
		if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(path, []byte(text), mode); err != nil {
			t.Fatal(err)
		}
	}
	write(filepath.Join(engine, "bin", "mysqld"), "#!/bin/sh\necho 'mysqld  Ver 9.5.0 for Linux on x86_64'\n", 0o755)
	c := Default()
	c.Node.DataDir, c.Engine.Basedir = filepath.Join(dir, "node"), engine
	for _, r := range []struct {
		by   string
		want bool
	}{{"", true}, {"8.4.2", true}, {"9.5.3", true}, {"9.7.4-2", false}} {
		if r.by != "" {
			history := fmt.Sprintf(`{"file_format":"1","upgrade_history":[{"version":"8.4.0","initialize":true},{"version":%q}]}`, r.by)
			write(filepath.Join(filepath.Dir(c.SocketPath()), "data", "mysql_upgrade_history"), history, 0o600)
		}
		err := c.CheckSeries(t.Context())
		if (err == nil) != r.want || err != nil && !strings.Contains(err.Error(), r.by) {
			t.Errorf("data of %q with 9.5.0: %v", r.by, err)
		}
	}
}
