package setup

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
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
	if s.Program != "" {
		return nil
	}
	path, err := os.Executable()
	if err != nil {
		return fmt.Errorf("find this program: %w", err)
	}
	s.Program, err = filepath.EvalSymlinks(path)
	return err
}

func (s *setup) makeUser(ctx context.Context) (err error) {
	s.Owner, s.home, err = MakeUser(ctx, s.User, 0, s.Join.Config)
	return err
}

// asUser returns a command that runs this program with the service user's privileges and home
// directory, like the systemd service. It does not inherit TMPDIR, which is often private to root.
func (s *setup) asUser(ctx context.Context, args ...string) *exec.Cmd {
	cmd := exec.CommandContext(ctx, s.Program, args...)
	cmd.SysProcAttr = &syscall.SysProcAttr{Credential: &syscall.Credential{Uid: uint32(s.uid), Gid: uint32(s.gid)}}
	cmd.Dir = "/"
	for _, kv := range os.Environ() {
		if name, _, _ := strings.Cut(kv, "="); name != "HOME" && name != "USER" && name != "TMPDIR" && !strings.HasPrefix(name, "XDG_") {
			cmd.Env = append(cmd.Env, kv)
		}
	}
	cmd.Env = append(cmd.Env, "HOME="+s.home, "USER="+s.User, config.FileVariable+"="+s.Join.Config)
	return cmd
}

// claimData claims the data directory for this node. It fails if the directory is used for
// something else.
func (s *setup) claimData(context.Context) error {
	c, err := config.Load(s.Join.Config)
	if err != nil {
		return err
	}
	dir := c.Node.DataDir
	for _, path := range NodeDirs(&c) {
		if err := s.ProvideDir(path); err != nil {
			return err
		}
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
	case s.Secret != "":
		err = identity.StoreSecret(path, s.Secret)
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
	if s.Quiet {
		return
	}
	if s.isMember {
		s.printf("\nThe node continues with its existing data: phxsql status")
		return
	}
	if s.members == nil {
		s.printf("\nThe node receives its data and its role automatically: phxsql status --watch")
		return
	}
	s.printf("\nAfter setting up all members, run this once on any of them:\n  phxsql init --members %s", s.Members)
	if s.NoStart {
		s.printf("Start the nodes first. To restore a backup instead, run 'phxsql restore --config %s' before the start, and omit init.", s.Join.Config)
	}
}

func exists(path string) bool {
	_, err := os.Stat(path)
	return err == nil
}
