package main

import (
	"bytes"
	"cmp"
	"context"
	_ "embed"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"os/user"
	"path/filepath"
	"slices"
	"strings"
	"syscall"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/admin/config"
	"github.com/phxsql/phxsql/internal/platform/datadir"
	"github.com/phxsql/phxsql/internal/platform/identity"
)

// unit is the systemd unit file that the packages install.
//
//go:embed phxsql.service
var unit string

const (
	packagedProgram = "/usr/bin/phxsql"
	packagedConfig  = "/etc/phxsql/node.toml"
	packagedUnit    = "/usr/lib/systemd/system/phxsql.service"
	ownUnit         = "/etc/systemd/system/phxsql.service"
	dataDropIn      = ownUnit + ".d/data-dir.conf"
)

// setup prepares this machine as a node, step by step. Each step preserves what already exists.
type setup struct {
	*setupOptions
	io          stdio
	members     []api.InitMember // of a new cluster; else nil
	program     string           // the path of this executable
	home        string           // the service user's home directory
	owner                        // the service user's IDs
	foundSeries string           // the series of the engine, once it is found
	isMember    bool             // the node is in a cluster already
}

func (s *setup) printf(format string, args ...any) { fmt.Fprintf(s.io.out, format+"\n", args...) }
func (s *setup) warn(format string, args ...any) {
	fmt.Fprintf(s.io.err, "warning: "+format+"\n", args...)
}

func (s *setup) findSelf(context.Context) error {
	path, err := os.Executable()
	if err != nil {
		return fmt.Errorf("find this program: %w", err)
	}
	s.program, err = filepath.EvalSymlinks(path)
	return err
}

// makeUser looks up the service user, or creates it as the packages do.
func (s *setup) makeUser(ctx context.Context) error {
	u, err := user.Lookup(s.user)
	var unknown user.UnknownUserError
	if errors.As(err, &unknown) {
		out, failed := exec.CommandContext(ctx, "useradd", "--system", "--user-group", "--home-dir", config.Default().Node.DataDir,
			"--no-create-home", "--shell", "/usr/sbin/nologin", s.user).CombinedOutput()
		if failed != nil {
			return fmt.Errorf("create user %s: %w: %s", s.user, failed, bytes.TrimSpace(out))
		}
		u, err = user.Lookup(s.user)
	}
	if err != nil {
		return fmt.Errorf("look up user %s: %w", s.user, err)
	}
	if s.owner, err = ownerFrom(u); err != nil {
		return fmt.Errorf("look up user %s: %w", s.user, err)
	}
	s.home = u.HomeDir
	return errors.Join(s.makeDir(filepath.Dir(s.join.config), 0), s.makeDir(s.home, s.uid))
}

// makeDir creates a directory that the service user's group can access. An existing directory is
// left unchanged.
func (s *setup) makeDir(path string, owner int) error {
	if exists(path) {
		return nil
	}
	if err := os.MkdirAll(path, 0o750); err != nil {
		return fmt.Errorf("create directory: %w", err)
	}
	return os.Chown(path, owner, s.gid)
}

// asUser returns a command that runs this program as the service does: with the service user's
// privileges and home directory.
func (s *setup) asUser(ctx context.Context, args ...string) *exec.Cmd {
	cmd := exec.CommandContext(ctx, s.program, args...)
	cmd.SysProcAttr = &syscall.SysProcAttr{Credential: &syscall.Credential{Uid: uint32(s.uid), Gid: uint32(s.gid)}}
	cmd.Dir = "/"
	configFile, _ := filepath.Abs(s.join.config) // if this fails, the command searches the default locations
	for _, kv := range os.Environ() {
		if name, _, _ := strings.Cut(kv, "="); name != "HOME" && name != "USER" && !strings.HasPrefix(name, "XDG_") {
			cmd.Env = append(cmd.Env, kv)
		}
	}
	cmd.Env = append(cmd.Env, "HOME="+s.home, "USER="+s.user, envConfig+"="+configFile)
	return cmd
}

func (s *setup) writeConfig(context.Context) error {
	if replaced, err := s.renumberConfig(); replaced || err != nil {
		return err
	}
	found, err := s.existingConfig()
	if err != nil {
		return err
	}
	if found {
		s.printf("configuration  %s, unchanged", s.join.config)
		return nil
	}
	text, err := s.nodeConfig(s.members, measureMachine(cmp.Or(s.dataDir, config.Default().Node.DataDir)))
	if err != nil {
		return err
	}
	if err := os.WriteFile(s.join.config, []byte(text), 0o640); err != nil {
		return fmt.Errorf("write configuration: %w", err)
	}
	s.printf("configuration  %s", s.join.config)
	return os.Chown(s.join.config, 0, s.gid)
}

// claimData claims the data directory for this node. It fails if the directory is used for
// something else.
func (s *setup) claimData(context.Context) error {
	c, err := config.Load(s.join.config)
	if err != nil {
		return err
	}
	dir := c.Node.DataDir
	if err := s.makeDir(dir, s.uid); err != nil {
		return err
	}
	if err := datadir.Claim(dir, c.Node.ID); err != nil {
		return err
	}
	blank, err := datadir.Blank(dir)
	if err != nil {
		return err
	}
	s.isMember = !blank
	return s.chownNodeFiles(&c)
}

// getSecret provides the cluster secret. It keeps an existing file, copies --secret-file, generates
// the secret on the first member, or redeems a join token.
func (s *setup) getSecret(ctx context.Context) error {
	c, err := config.Load(s.join.config)
	if err != nil {
		return err
	}
	path := c.Cluster.SecretFile
	switch {
	case identity.HasSecret(path):
		if s.secretFile != "" {
			s.warn("%s already exists and is kept; remove it if it belongs to another cluster", path)
		}
	case s.secretFile != "":
		err = s.copySecret(path)
	case s.members != nil && s.id == uint64(s.members[0].ID):
		_, err = identity.CreateSecret(path)
	case s.members != nil:
		return &usageError{"the cluster secret is missing", fmt.Sprintf(
			"copy it from the first member: ssh %s sudo cat %s | phxsql setup --members %s --secret-file -",
			hostOf(s.members[0]), path, s.setupOptions.members)}
	}
	if err != nil {
		return err
	}
	if s.members == nil && !s.isMember {
		_, err = s.join.prepareNode(ctx)
	}
	if err := errors.Join(err, s.chownNodeFiles(&c)); err != nil {
		return err
	}
	s.printf("secret         %s", path)
	return nil
}

func (s *setup) copySecret(to string) error {
	from := s.secretFile
	if from == "-" {
		from = "/dev/stdin"
	}
	f, err := os.Open(from)
	if err != nil {
		return fmt.Errorf("read secret: %w", err)
	}
	defer f.Close()
	b, err := io.ReadAll(io.LimitReader(f, config.MaxSecret+1))
	if err != nil {
		return fmt.Errorf("read secret: %w", err)
	}
	return identity.StoreSecret(to, string(b))
}

// startService starts the node, if this machine runs systemd.
func (s *setup) startService(ctx context.Context) error {
	if s.noStart || !exists("/run/systemd/system") {
		s.printf("service        not started: runuser -u %s -- %s server --config %s", s.user, s.program, s.join.config)
		return nil
	}
	if err := s.writeUnit(); err != nil {
		return err
	}
	start := "restart" // a node outside a cluster must read what was just prepared
	if s.isMember {
		start = "start"
	}
	for _, args := range [][]string{{"daemon-reload"}, {"enable", "phxsql"}, {start, "phxsql"}} {
		if out, err := exec.CommandContext(ctx, "systemctl", args...).CombinedOutput(); err != nil {
			return &hintError{fmt.Errorf("systemctl %s: %w: %s", strings.Join(args, " "), err, bytes.TrimSpace(out)), "journalctl -u phxsql -n 20"}
		}
	}
	s.printf("service        phxsql is running")
	return nil
}

// writeUnit writes the drop-in for the data directory. It also writes a unit file, unless the
// packaged one is installed and fits.
func (s *setup) writeUnit() error {
	c, err := config.Load(s.join.config)
	if err != nil {
		return err
	}
	dir, err := filepath.EvalSymlinks(c.Node.DataDir)
	if err == nil {
		err = os.MkdirAll(filepath.Dir(dataDropIn), 0o755)
	}
	if err == nil {
		err = os.WriteFile(dataDropIn, []byte(dataDirSettings(dir)), 0o644)
	}
	if err != nil {
		return fmt.Errorf("write service: %w", err)
	}
	text := serviceOf(s.program, s.join.config, s.user, s.home, s.dataDir)
	if text == unit && exists(packagedUnit) {
		return nil
	}
	if err := os.WriteFile(ownUnit, []byte(text), 0o644); err != nil {
		return fmt.Errorf("write service: %w", err)
	}
	return nil
}

// dataDirSettings returns the drop-in that makes the service wait for the disk of a data directory,
// and exempts the directory from the sandbox.
func dataDirSettings(dir string) string {
	text := fmt.Sprintf(`# Written by 'phxsql setup' for node.data_dir.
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

// serviceOf returns the unit file for the given program, configuration and user. Home directories
// are hidden from the service unless it needs a path below /home.
func serviceOf(program, config, user string, dirs ...string) string {
	text := strings.NewReplacer(packagedProgram, program, packagedConfig, config, "User=phxsql\n", "User="+user+"\n").Replace(unit)
	if slices.ContainsFunc(append(dirs, program, config), func(path string) bool { return strings.HasPrefix(path, "/home/") }) {
		text = strings.Replace(text, "ProtectHome=yes\n", "", 1)
	}
	return text
}

func (s *setup) printNextSteps() {
	if s.isMember {
		s.printf("\nThe node continues with its existing data: phxsql status")
		return
	}
	if s.members == nil {
		s.printf("\nThe node receives its data and its role automatically: phxsql status --watch")
		return
	}
	var list []string
	for _, m := range s.members {
		list = append(list, fmt.Sprintf("%d=%s", m.ID, m.Peer))
	}
	s.printf("\nAfter setting up all members, run this once on any of them:\n  phxsql init --members %s", strings.Join(list, ","))
}

func exists(path string) bool {
	_, err := os.Stat(path)
	return err == nil
}
