package host

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"regexp"
	"slices"

	"github.com/phxsql/phxsql/internal/admin/config"
	"github.com/phxsql/phxsql/internal/cluster/members/deploy/link"
	"github.com/phxsql/phxsql/internal/cluster/members/setup"
	"github.com/phxsql/phxsql/paxos"
)

// Program describes the installation of PhxSQL itself.
type Program struct {
	Version string // the version that the service must have afterward
	Package string // the file name extension of the package in the input, or "" to copy this program
}

// Setup describes a new node. It has a Secret if it belongs to a new cluster, and otherwise a Token.
type Setup struct {
	ID      paxos.NodeID // if a cluster has used this ID, the node gets the next free one
	Role    string
	Values  config.Values
	Series  string
	Command string // see State
	NoStart bool

	Members string
	Secret  string

	Seeds   []string
	Token   string
	Replace paxos.NodeID
}

// maxIDs limits the search for a node ID that the cluster has never used.
const maxIDs = 1000

// sudoLink leads to the program on hosts whose sudo does not search /usr/local/bin.
const sudoLink = "/usr/bin/phxsql"

func (s *server) installProgram(ctx context.Context, p Program, streams link.Streams) (None, error) {
	_, err := s.serviceOwner(ctx)
	if err == nil && p.Package != "" {
		err = installPackage(ctx, p.Package, streams.In)
	}
	if err != nil {
		return None{}, err
	}
	path, err := serviceProgram(ctx)
	if err == nil && p.Package == "" {
		err = copyProgram(path)
	}
	if err != nil {
		return None{}, err
	}
	if version := versionOf(ctx, path); version != p.Version {
		return None{}, fmt.Errorf("after the installation, %s has version %q instead of %s", path, version, p.Version)
	}
	return None{}, nil
}

// copyProgram does what the package would. The program comes last, because its version ends the repetitions.
func copyProgram(path string) error {
	if path == defaultProgram && sudoOmits(filepath.Dir(path)) {
		_ = os.Symlink(path, sudoLink) // a convenience, which neither replaces a file nor needs a writable /usr
	}
	if err := setup.ExemptFromNeedrestart(); err != nil {
		return err
	}
	return copySelf(path)
}

var securePath = regexp.MustCompile(`(?m)^\s*Defaults\s.*secure_path\s*=\s*"?([^"\s,]+)`)

// sudoOmits reports whether sudo has a search path without a directory.
func sudoOmits(dir string) bool {
	paths, _ := filepath.Glob("/etc/sudoers.d/*") // the pattern is valid
	return slices.ContainsFunc(append(paths, "/etc/sudoers"), func(path string) bool {
		text, _ := os.ReadFile(path) // sudo may not be installed
		m := securePath.FindSubmatch(text)
		return m != nil && !slices.Contains(filepath.SplitList(string(m[1])), dir)
	})
}

func installPackage(ctx context.Context, extension string, in io.Reader) error {
	file, err := receive(in)
	if err != nil {
		return err
	}
	defer file.Close()
	if extension == ".rpm" {
		return execute(ctx, "rpm", "--upgrade", "--replacepkgs", pathOf(file))
	}
	return execute(ctx, "dpkg", "--install", "--force-confold", pathOf(file))
}

// receive stores a stream in a file without a name, so that an interruption leaves nothing behind.
func receive(in io.Reader) (*os.File, error) {
	file, err := os.CreateTemp("/var/tmp", "phxsql")
	if err != nil {
		return nil, fmt.Errorf("receive a file: %w", err)
	}
	if err = os.Remove(file.Name()); err == nil {
		_, err = io.Copy(file, in)
	}
	if err != nil {
		_ = file.Close()
		return nil, fmt.Errorf("receive a file: %w", err)
	}
	return file, nil
}

// pathOf returns a path by which root can open a file until it is closed.
func pathOf(file *os.File) string { return fmt.Sprintf("/proc/%d/fd/%d", os.Getpid(), file.Fd()) }

// serviceOwner returns the service user, whom it creates if necessary.
func (s *server) serviceOwner(ctx context.Context) (setup.Owner, error) {
	owner, _, err := setup.MakeUser(ctx, serviceUser(ctx), s.uid, config.PackagedFile)
	return owner, err
}

func (s *server) adoptDirectory(ctx context.Context, dir string, _ link.Streams) (None, error) {
	owner, err := s.serviceOwner(ctx)
	if err == nil {
		_ = owner.Adopt(dir) // a file server may refuse root; setting backup.target tests the access
	}
	return None{}, err
}

func (s *server) setUp(ctx context.Context, n Setup, streams link.Streams) (paxos.NodeID, error) {
	if _, err := s.serviceOwner(ctx); err != nil {
		return 0, err
	}
	if err := changeState(func(state *State) { *state = State{Command: n.Command} }); err != nil {
		return 0, err
	}
	program, err := serviceProgram(ctx)
	if err != nil {
		return 0, err
	}
	o := setup.Options{
		Join: setup.Join{
			Config: config.PackagedFile, Seeds: n.Seeds, Token: n.Token, Role: n.Role, RoleSet: true, Replace: uint64(n.Replace), By: s.by,
		},
		User: serviceUser(ctx), Members: n.Members, ID: uint64(n.ID), Series: n.Series, Values: n.Values,
		Program: program, Secret: n.Secret, Renumber: true, Quiet: true, NoStart: n.NoStart, Out: streams.Progress, Err: streams.Progress,
	}
	if s.tarball != nil {
		o.Tarball = pathOf(s.tarball)
	}
	c, err := n.config()
	if err != nil {
		return 0, err
	}
	o.Engine = c.Engine.Basedir
	_, unconfigured := os.Stat(config.PackagedFile)
	err = setup.Run(ctx, o)
	for tries := 0; setup.IDTaken(err) && tries < maxIDs; tries++ {
		fmt.Fprintf(streams.Progress, "ID %d belonged to a former member\n", o.ID)
		o.ID++
		o.Tarball = ""
		err = setup.Run(ctx, o)
	}
	// A repeated command can change a key of a refused file, but cannot remove one.
	if _, refused := errors.AsType[*setup.CheckError](err); refused && unconfigured != nil {
		err = errors.Join(err, os.Remove(config.PackagedFile))
	}
	return paxos.NodeID(o.ID), err
}

func readSecret(context.Context, None, link.Streams) (string, error) {
	c, err := config.Load(config.PackagedFile)
	if err != nil {
		return "", err
	}
	secret, err := os.ReadFile(c.Cluster.SecretFile)
	return string(secret), err
}
