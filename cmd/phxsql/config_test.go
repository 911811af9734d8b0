package main

import (
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/phxsql/phxsql/internal/harness/mysqltest"
)

// A typing mistake in engine.options was accepted, and a rolling restart took the node
// down with it. The check beside a running node complained of the node's own ports.
func TestConfigCheckAsksTheEngine(t *testing.T) {
	mysqltest.Engine(t)
	dir := t.TempDir()
	if code, _, errOut := phxsql(t, "", "secret", "create", filepath.Join(dir, "s")); code != 0 {
		t.Fatal(errOut)
	}
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close() //nolint:errcheck // a listener of the test
	file := filepath.Join(dir, "node.toml")
	write := func(options string) {
		t.Helper()
		text := fmt.Sprintf("[node]\nid = 1\ndata_dir = \"data\"\n[cluster]\nsecret_file = \"s\"\n[listen]\nrw = %q\nro = \"127.0.0.1:0\"\npeer = \"127.0.0.1:0\"\nadmin = \"127.0.0.1:0\"\n[engine.options]\n%s\n", l.Addr(), options)
		if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	write(`slow_query_logfile = "slow.log"`)
	code, _, errOut := phxsql(t, "", "config", "check", file)
	if code != exitUsage || !strings.Contains(errOut, "unknown variable 'slow_query_logfile=slow.log'") || !strings.Contains(errOut, "listen.rw") {
		t.Errorf("exit %d: %s", code, errOut)
	}
	write(`sql_mode = ""`)
	if err := os.MkdirAll(filepath.Join(dir, "data", "mysqld"), 0o700); err != nil {
		t.Fatal(err)
	}
	lock, err := os.Create(filepath.Join(dir, "data", "mysqld", "lock"))
	if err != nil {
		t.Fatal(err)
	}
	defer lock.Close() //nolint:errcheck // nothing is written
	if err := unix.Flock(int(lock.Fd()), unix.LOCK_EX); err != nil {
		t.Fatal(err)
	}
	if code, out, errOut := phxsql(t, "", "config", "check", file); code != 0 || !strings.HasSuffix(out, "node.toml: fine\n") {
		t.Errorf("beside a running node: exit %d: %s", code, errOut)
	}
}
