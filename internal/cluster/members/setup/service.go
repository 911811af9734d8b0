package setup

import (
	"bytes"
	"context"
	_ "embed"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"

	"github.com/phxsql/phxsql/internal/admin/config"
	"github.com/phxsql/phxsql/internal/platform/hint"
)

// unit is the systemd unit file that the packages install.
//
//go:embed phxsql.service
var unit string

const (
	packagedProgram = "/usr/bin/phxsql"
	packagedUnit    = "/usr/lib/systemd/system/phxsql.service"
	ownUnit         = "/etc/systemd/system/phxsql.service"
	dataDropIn      = ownUnit + ".d/data-dir.conf"
)

// startService starts the node, if this machine runs systemd.
func (s *setup) startService(ctx context.Context) error {
	if s.NoStart || !exists("/run/systemd/system") {
		s.printf("service        not started: runuser -u %s -- %s server --config %s", s.User, s.Program, s.Join.Config)
		return nil
	}
	if err := s.writeUnit(); err != nil {
		return err
	}
	start := "restart" // a node that is not a member yet must restart to read the files just prepared
	if s.isMember {
		start = "start"
	}
	for _, args := range [][]string{{"daemon-reload"}, {"enable", "phxsql"}, {start, "phxsql"}} {
		if out, err := exec.CommandContext(ctx, "systemctl", args...).CombinedOutput(); err != nil {
			return hint.Add(fmt.Errorf("systemctl %s: %w: %s", strings.Join(args, " "), err, bytes.TrimSpace(out)), "journalctl -u phxsql -n 20")
		}
	}
	s.printf("service        phxsql is running")
	return nil
}

// writeUnit writes the systemd drop-in file for the data directory. It also writes a unit file,
// unless the packaged unit file is installed and already has the required contents.
func (s *setup) writeUnit() error {
	c, err := config.Load(s.Join.Config)
	if err != nil {
		return err
	}
	var settings string
	for _, dir := range nodeDirs(&c) {
		if dir, err = filepath.EvalSymlinks(dir); err != nil {
			return fmt.Errorf("write service: %w", err)
		}
		settings += dataDirSettings(dir)
	}
	if err = os.MkdirAll(filepath.Dir(dataDropIn), 0o755); err == nil {
		err = os.WriteFile(dataDropIn, []byte(settings), 0o644)
	}
	if err != nil {
		return fmt.Errorf("write service: %w", err)
	}
	text := serviceOf(s.Program, s.Join.Config, s.User, s.home, c.Node.DataDir)
	if text == unit && exists(packagedUnit) {
		return nil
	}
	if err := os.WriteFile(ownUnit, []byte(text), 0o644); err != nil {
		return fmt.Errorf("write service: %w", err)
	}
	return nil
}

// nodeDirs returns the data directory, and the directory of the log if it has its own.
func nodeDirs(c *config.Config) []string {
	if c.Node.LogDir == "" {
		return []string{c.Node.DataDir}
	}
	return []string{c.Node.DataDir, c.Node.LogDir}
}

// dataDirSettings returns the text of a systemd drop-in file. It makes the service wait until the
// data directory is mounted, and exempts that directory from the service's sandbox.
func dataDirSettings(dir string) string {
	text := fmt.Sprintf(`# Written by 'phxsql setup' for a directory of the node.
[Unit]
RequiresMountsFor="%[1]s"

[Service]
ReadWritePaths="-%[1]s"
`, strings.ReplaceAll(dir, "%", "%%"))
	for parent, setting := range map[string]string{"/home/": "ProtectHome", "/root/": "ProtectHome",
		"/run/user/": "ProtectHome", "/tmp/": "PrivateTmp", "/var/tmp/": "PrivateTmp"} {
		if strings.HasPrefix(dir, parent) {
			text += setting + "=no\n"
		}
	}
	return text
}

// serviceOf returns the unit file for the given program, configuration and user. The unit hides
// home directories from the service, unless the service needs a path below /home.
func serviceOf(program, configFile, user string, dirs ...string) string {
	text := strings.NewReplacer(packagedProgram, program, config.PackagedFile, configFile, "User=phxsql\n", "User="+user+"\n").Replace(unit)
	if slices.ContainsFunc(append(dirs, program, configFile), func(path string) bool { return strings.HasPrefix(path, "/home/") }) {
		text = strings.Replace(text, "ProtectHome=yes\n", "", 1)
	}
	return text
}
