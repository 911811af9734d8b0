package host

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"

	"github.com/phxsql/phxsql/internal/admin/config"
	"github.com/phxsql/phxsql/internal/cluster/members/deploy/link"
	"github.com/phxsql/phxsql/internal/cluster/members/setup"
	"github.com/phxsql/phxsql/internal/mysql/install"
	"github.com/phxsql/phxsql/internal/platform/hint"
	"github.com/phxsql/phxsql/paxos"
)

// Program describes the installation of PhxSQL itself.
type Program struct {
	Version string // the version that the service must have afterward
	Package string // the file name extension of the package in the input, or "" to copy this program
	UID     int    // the ID for the service user if that is missing; 0 is any
}

// Files maps paths to their contents. Only root and the service user can read the files.
type Files map[string][]byte

// Setup describes a new node. It has a Secret if it belongs to a new cluster, and otherwise a Token.
type Setup struct {
	ID      paxos.NodeID // if a cluster has used this ID, the node gets the next free one
	Role    string
	Values  config.Values
	Series  string
	Tarball bool // the input is a tarball of MySQL

	Members string
	Secret  string

	Seeds   []string
	Token   string
	Replace paxos.NodeID
	By      string
}

// maxIDs limits the search for a node ID that the cluster has never used.
const maxIDs = 1000

func installProgram(ctx context.Context, p Program, s link.Streams) (None, error) {
	if _, _, err := setup.MakeUser(ctx, serviceUser(ctx), p.UID, config.PackagedFile); err != nil {
		return None{}, err
	}
	if p.Package != "" {
		if err := installPackage(ctx, p.Package, s.In); err != nil {
			return None{}, err
		}
	}
	path, err := serviceProgram(ctx)
	if err != nil {
		return None{}, err
	}
	if p.Package == "" {
		self, err := os.ReadFile("/proc/self/exe")
		if err != nil {
			return None{}, fmt.Errorf("read the program: %w", err)
		}
		if err := (setup.Owner{}).WriteFile(path, self, 0o755); err != nil {
			return None{}, err
		}
	}
	if version := versionOf(ctx, path); version != p.Version {
		return None{}, fmt.Errorf("after the installation, %s has version %q instead of %s", path, version, p.Version)
	}
	return None{}, nil
}

// installPackage does not interrupt the package manager, which would then need a repair.
func installPackage(ctx context.Context, extension string, in io.Reader) error {
	file, path, err := receive(in)
	if err != nil {
		return err
	}
	defer file.Close()
	args := []string{"dpkg", "--install", "--force-confold", path}
	if extension == ".rpm" {
		args = []string{"rpm", "--upgrade", "--replacepkgs", path}
	}
	if out, err := exec.CommandContext(context.WithoutCancel(ctx), args[0], args[1:]...).CombinedOutput(); err != nil {
		return fmt.Errorf("install the package: %w: %s", err, bytes.TrimSpace(out))
	}
	return nil
}

// receive stores a stream in a file without a name, so that an interruption leaves nothing behind.
// Root can open the file by the returned path until it is closed.
func receive(in io.Reader) (file *os.File, path string, err error) {
	file, err = os.CreateTemp("/var/tmp", "phxsql")
	if err != nil {
		return nil, "", fmt.Errorf("receive a file: %w", err)
	}
	if err = os.Remove(file.Name()); err == nil {
		_, err = io.Copy(file, in)
	}
	if err != nil {
		_ = file.Close()
		return nil, "", fmt.Errorf("receive a file: %w", err)
	}
	return file, fmt.Sprintf("/proc/%d/fd/%d", os.Getpid(), file.Fd()), nil
}

func serviceOwner(ctx context.Context) (setup.Owner, error) {
	owner, _, err := setup.MakeUser(ctx, serviceUser(ctx), 0, config.PackagedFile)
	return owner, err
}

func installFiles(ctx context.Context, files Files, _ link.Streams) (None, error) {
	owner, err := serviceOwner(ctx)
	if err != nil {
		return None{}, err
	}
	for path, data := range files {
		if err := owner.WriteFile(path, data, 0o440); err != nil {
			return None{}, err
		}
	}
	return None{}, nil
}

func adoptDirectory(ctx context.Context, dir string, _ link.Streams) (None, error) {
	owner, err := serviceOwner(ctx)
	if err == nil {
		_ = owner.Adopt(dir) // a file server may refuse root; setting backup.target tests the access
	}
	return None{}, err
}

func (s *server) setUp(ctx context.Context, n Setup, streams link.Streams) (paxos.NodeID, error) {
	s.closePorts()
	program, err := serviceProgram(ctx)
	if err != nil {
		return 0, err
	}
	o := setup.Options{
		Join: setup.Join{
			Config: config.PackagedFile, Seeds: n.Seeds, Token: n.Token, Role: n.Role, RoleSet: true, Replace: uint64(n.Replace), By: n.By,
		},
		User: serviceUser(ctx), Members: n.Members, ID: uint64(n.ID), Series: n.Series, Values: n.Values,
		Program: program, Secret: n.Secret, Renumber: true, Quiet: true, Out: streams.Progress, Err: streams.Progress,
	}
	if n.Tarball {
		file, path, err := receive(streams.In)
		if err != nil {
			return 0, err
		}
		defer file.Close()
		o.Tarball = path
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

func packEngine(_ context.Context, dir string, s link.Streams) (None, error) {
	if err := install.Pack(s.Out, dir); err != nil {
		return None{}, hint.Add(err, "give the new host its MySQL with --tarball")
	}
	return None{}, nil
}

// FilePath returns the path on a host of a file that deploy copies there.
func FilePath(name string) string { return filepath.Join(filepath.Dir(config.PackagedFile), name) }
