package config

import (
	"os"
	"path/filepath"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/phxsql/phxsql/internal/mysql/install"
	"github.com/phxsql/phxsql/internal/mysql/mysqld"
)

// A running node is detected by its lock file. The configuration check needs to know this, because
// it must not expect the ports of a running node to be free.
func TestRunningNodeIsDetectedByLockFile(t *testing.T) {
	c := Default()
	c.Node.DataDir = t.TempDir()
	if c.Running() {
		t.Error("Running is true for an empty directory")
	}
	dir := filepath.Dir(c.SocketPath())
	if err := os.Mkdir(dir, 0o700); err != nil {
		t.Fatal(err)
	}
	f, err := os.Create(filepath.Join(dir, "lock"))
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close() //nolint:errcheck // nothing is written
	if c.Running() {
		t.Error("Running is true without a lock")
	}
	if err := unix.Flock(int(f.Fd()), unix.LOCK_EX); err != nil {
		t.Fatal(err)
	}
	if !c.Running() {
		t.Error("Running is false despite the lock")
	}
}

func TestParsePerformanceSchemaSetting(t *testing.T) {
	for line, want := range map[string]mysqld.PerformanceSchema{
		"":                            mysqld.PerformanceSchemaLean,
		`performance_schema = "lean"`: mysqld.PerformanceSchemaLean,
		"performance_schema = true":   mysqld.PerformanceSchemaFull,
		"performance_schema = false":  mysqld.PerformanceSchemaLean,
	} {
		c, err := Parse([]byte("[node]\nid = 1\n[engine]\n" + line))
		if got := c.Server(install.Install{}).PerformanceSchema; err != nil || got != want {
			t.Errorf("%q: level %d, error %v; want level %d", line, got, err, want)
		}
	}
}
