package setup

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"os/user"
	"path/filepath"
	"strings"
	"syscall"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/admin/config"
	"github.com/phxsql/phxsql/internal/cluster/members/bootstrap"
	"github.com/phxsql/phxsql/internal/platform/datadir"
	"github.com/phxsql/phxsql/internal/platform/hint"
	"github.com/phxsql/phxsql/internal/platform/identity"
)

// setup prepares this machine as a node, step by step. Each step preserves what already exists.
type setup struct {
	*Options
	members     []api.InitMember // the members of a new cluster; nil when joining an existing cluster
	program     string           // the path of this executable
	home        string           // the service user's home directory
	Owner                        // the service user's IDs
	foundSeries string           // the MySQL series, set once the installation is found
	isMember    bool             // the node is in a cluster already
}

func (s *setup) printf(format string, args ...any) { fmt.Fprintf(s.Out, format+"\n", args...) }
func (s *setup) warn(format string, args ...any) {
	fmt.Fprintf(s.Err, "warning: "+format+"\n", args...)
}

func (s *setup) findSelf(context.Context) error {
	path, err := os.Executable()
	if err != nil {
		return fmt.Errorf("find this program: %w", err)
	}
	s.program, err = filepath.EvalSymlinks(path)
	return err
}

// makeUser looks up the service user. If the user is missing, makeUser creates the user with the
// same settings that the installation packages use.
func (s *setup) makeUser(ctx context.Context) error {
	u, err := user.Lookup(s.User)
	if _, ok := errors.AsType[user.UnknownUserError](err); ok {
		out, failed := exec.CommandContext(ctx, "useradd", "--system", "--user-group", "--home-dir", config.Default().Node.DataDir,
			"--no-create-home", "--shell", "/usr/sbin/nologin", s.User).CombinedOutput()
		if failed != nil {
			return fmt.Errorf("create user %s: %w: %s", s.User, failed, bytes.TrimSpace(out))
		}
		u, err = user.Lookup(s.User)
	}
	if err != nil {
		return fmt.Errorf("look up user %s: %w", s.User, err)
	}
	if s.Owner, err = ownerFrom(u); err != nil {
		return fmt.Errorf("look up user %s: %w", s.User, err)
	}
	s.home = u.HomeDir
	return errors.Join(s.makeDir(filepath.Dir(s.Join.Config), 0), s.makeDir(s.home, s.uid))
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

// asUser returns a command that runs this program with the service user's privileges and home
// directory, like the systemd service.
func (s *setup) asUser(ctx context.Context, args ...string) *exec.Cmd {
	cmd := exec.CommandContext(ctx, s.program, args...)
	cmd.SysProcAttr = &syscall.SysProcAttr{Credential: &syscall.Credential{Uid: uint32(s.uid), Gid: uint32(s.gid)}}
	cmd.Dir = "/"
	for _, kv := range os.Environ() {
		if name, _, _ := strings.Cut(kv, "="); name != "HOME" && name != "USER" && !strings.HasPrefix(name, "XDG_") {
			cmd.Env = append(cmd.Env, kv)
		}
	}
	cmd.Env = append(cmd.Env, "HOME="+s.home, "USER="+s.User, config.FileVariable+"="+s.Join.Config)
	return cmd
}

func (s *setup) writeConfig(context.Context) error {
	if replaced, err := s.renumberConfig(); replaced || err != nil {
		return err
	}
	if err := s.checkZone(); err != nil {
		return err
	}
	found, err := s.existingConfig()
	if err != nil {
		return err
	}
	if found {
		s.printf("configuration  %s, unchanged", s.Join.Config)
		return nil
	}
	split := splitAddress
	if why := s.splitObstacle(split, s.members); why != "" {
		split = ""
		s.warn("the read/write splitting port is off, because %s; to use it, set listen.split in %s", why, s.Join.Config)
	}
	text, err := s.nodeConfig(s.members, measureMachine(cmp.Or(s.DataDir, config.Default().Node.DataDir)), split)
	if err != nil {
		return err
	}
	if err := os.WriteFile(s.Join.Config, []byte(text), 0o640); err != nil {
		return fmt.Errorf("write configuration: %w", err)
	}
	s.printf("configuration  %s", s.Join.Config)
	return os.Chown(s.Join.Config, 0, s.gid)
}

// claimData claims the data directory for this node. It fails if the directory is used for
// something else.
func (s *setup) claimData(context.Context) error {
	c, err := config.Load(s.Join.Config)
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
	return s.ChownNodeFiles(&c)
}

// getSecret obtains the cluster secret in one of four ways: it keeps an existing file, copies
// --secret-file, generates the secret on the first member, or redeems a join token.
func (s *setup) getSecret(ctx context.Context) error {
	c, err := config.Load(s.Join.Config)
	if err != nil {
		return err
	}
	path := c.Cluster.SecretFile
	switch {
	case identity.HasSecret(path):
		if s.SecretFile != "" {
			s.warn("%s already exists and is kept; remove it if it belongs to another cluster", path)
		}
	case s.SecretFile != "":
		err = s.copySecret(path)
	case s.members != nil && s.ID == uint64(s.members[0].ID):
		_, err = identity.CreateSecret(path)
	case s.members != nil:
		return hint.Usage("the cluster secret is missing", fmt.Sprintf(
			"copy it from the first member: ssh %s sudo cat %s | phxsql setup --members %s --secret-file -",
			bootstrap.HostOf(s.members[0].Peer), path, s.Members))
	}
	if err != nil {
		return err
	}
	if s.members == nil && !s.isMember {
		_, err = s.Join.prepareNode(ctx)
	}
	if err := errors.Join(err, s.ChownNodeFiles(&c)); err != nil {
		return err
	}
	s.printf("secret         %s", path)
	return nil
}

func (s *setup) copySecret(to string) error {
	from := s.SecretFile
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
	if s.NoStart {
		s.printf("Start the nodes first. To restore a backup instead, run 'phxsql restore --config %s' before the start, and omit init.", s.Join.Config)
	}
}

func exists(path string) bool {
	_, err := os.Stat(path)
	return err == nil
}
