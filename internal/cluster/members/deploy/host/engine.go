package host

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"os"
	"os/exec"
	"path/filepath"
	"strings"

	"github.com/phxsql/phxsql/internal/cluster/members/deploy/link"
	"github.com/phxsql/phxsql/internal/mysql/install"
	"github.com/phxsql/phxsql/internal/platform/hint"
)

// Builds maps the directories of a host's MySQL downloads to their contents.
type Builds map[string]install.Build

// Find returns the directory of a build, or "".
func (b Builds) Find(build install.Build) string {
	for root, other := range b {
		if other.Digest == build.Digest {
			return root
		}
	}
	return ""
}

// Unpacked describes an installation of MySQL that has been run.
type Unpacked struct{ Root, Release string }

func (s *server) listBuilds(ctx context.Context, _ None, _ link.Streams) (Builds, error) {
	builds := Builds{}
	roots, _ := filepath.Glob(filepath.Join(s.account(ctx).downloads(), "engine-*")) // the pattern is valid
	for _, root := range roots {
		if build, err := install.BuildOf(root); err == nil { // a damaged download is installed again
			builds[resolved(root)] = build
		}
	}
	return builds, nil
}

func resolved(path string) string {
	if target, err := filepath.EvalSymlinks(path); err == nil && path != "" {
		return target
	}
	return path
}

// nextEngine returns the download that the service's program would start, or "" for any other MySQL.
func nextEngine(ctx context.Context, program string) string {
	base, err := exec.CommandContext(ctx, program, "engine", "path").Output()
	if err != nil {
		return ""
	}
	return resolved(install.TreeOf(strings.TrimSpace(string(base))))
}

// engineOf returns the download that a process of mysqld runs, or "".
func engineOf(pid int) string {
	path, err := os.Readlink(fmt.Sprintf("/proc/%d/exe", pid))
	for ; err == nil && path != filepath.Dir(path); path = filepath.Dir(path) {
		if root := install.TreeOf(path); root != "" {
			return root
		}
	}
	return ""
}

func (s *server) stageEngine(ctx context.Context, contents install.Contents, streams link.Streams) (Unpacked, error) {
	if err := contents.CheckHost(ctx); err != nil {
		return Unpacked{}, err
	}
	dir, err := s.scratchDir(ctx)
	if err != nil {
		return Unpacked{}, err
	}
	if s.tarball, err = receive(streams.In); err != nil {
		return Unpacked{}, err
	}
	return s.unpackInto(ctx, dir)
}

func (s *server) unpackInto(ctx context.Context, dir string) (Unpacked, error) {
	return asService(ctx, s, nil, unpackEngine, dir, link.Streams{In: io.NewSectionReader(s.tarball, 0, math.MaxInt64)})
}

// unpack runs in a worker.
func unpack(ctx context.Context, dir string, streams link.Streams) (Unpacked, error) {
	in, err := install.FetchTarball(ctx, install.Options{CacheDir: dir}, install.Tarball{Reader: streams.In})
	if errors.Is(err, os.ErrPermission) {
		err = hint.Add(err, "the service user must be able to write and to execute files there; the file system must not be mounted with noexec")
	}
	return Unpacked{install.TreeOf(in.Basedir), in.Version.Release()}, err
}

func (s *server) installEngine(ctx context.Context, isPatch bool, _ link.Streams) (None, error) {
	in, err := s.unpackInto(ctx, s.account(ctx).downloads())
	if err != nil || !isPatch {
		return None{}, err
	}
	program, err := serviceProgram(ctx)
	if err == nil && nextEngine(ctx, program) != resolved(in.Root) {
		err = hint.Add(errors.New("the node prefers another MySQL to the one in "+in.Root), "'phxsql engine path' on the host names it")
	}
	return None{}, err
}

func packEngine(_ context.Context, dir string, s link.Streams) (None, error) {
	out := bufio.NewWriterSize(s.Out, 1<<16) // the compressor writes a few hundred bytes at a time
	return None{}, errors.Join(install.Pack(out, dir), out.Flush())
}
