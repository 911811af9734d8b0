package deploy

import (
	"bufio"
	"cmp"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"slices"

	"github.com/phxsql/phxsql/internal/cluster/members/deploy/host"
	"github.com/phxsql/phxsql/internal/cluster/members/deploy/link"
	"github.com/phxsql/phxsql/internal/mysql/install"
	"github.com/phxsql/phxsql/internal/platform/datadir"
	"github.com/phxsql/phxsql/internal/platform/display"
	"github.com/phxsql/phxsql/internal/platform/hint"
)

// engineSource is the MySQL that a run installs. It is the first of these: --tarball, a member's
// build, or a download on this machine.
type engineSource struct {
	install.Contents
	name string                // where it comes from, for the operator
	file *os.File              // the tarball, once it exists
	pack func(io.Writer) error // writes the tarball
}

// openTarball verifies the file in --tarball, if there is one.
func (r *run) openTarball(ctx context.Context) error {
	if r.Tarball == "" || r.Uninstall {
		return nil
	}
	file, err := os.Open(r.Tarball)
	if err != nil {
		return fmt.Errorf("open tarball: %w", err)
	}
	r.cleanups = append(r.cleanups, func() { _ = file.Close() })
	contents, err := install.InspectTarball(ctx, install.Tarball{Reader: file, SHA256: r.SHA256})
	r.source = engineSource{Contents: contents, name: r.Tarball, file: file}
	return err
}

// findSource selects the build of a series.
func (r *run) findSource(ctx context.Context, series string) error {
	if r.Tarball != "" {
		if r.SHA256 == "" {
			r.plan.note("warning: without --sha256, %s is not verified; its checksum is %s", r.Tarball, r.source.SHA256)
		}
		return nil
	}
	for _, m := range r.plan.members {
		if root := m.buildOf(series); root != "" && !r.UpdateMySQL {
			r.source = packed(m.mysql.builds[root], m.name, func(w io.Writer) error { return m.packEngine(ctx, root, w) })
			return nil
		}
	}
	return r.download(ctx, series)
}

func packed(build install.Build, name string, pack func(io.Writer) error) engineSource {
	return engineSource{Contents: install.Contents{Build: build}, name: name, pack: pack}
}

func (m *machine) packEngine(ctx context.Context, root string, w io.Writer) error {
	_, err := host.PackEngine.Call(ctx, m.conn, root, link.Streams{Out: w})
	return err
}

// buildOf returns the directory of a member's download of a series, or "".
func (m *machine) buildOf(series string) (root string) {
	if series == m.Series {
		return m.Engine
	}
	for _, dir := range slices.SortedFunc(maps.Keys(m.mysql.builds), install.CompareReleases) {
		if install.Series(m.mysql.builds[dir].Release) == series {
			root = dir
		}
	}
	return root
}

// architectures maps the output of uname to the architecture of a download.
var architectures = map[string]string{"Linux x86_64": "amd64", "Linux aarch64": "arm64"}

func (r *run) download(ctx context.Context, series string) error {
	get := install.EnsureDownload
	if r.UpdateMySQL {
		get = install.UpdateDownload
	}
	in, err := get(ctx, install.Options{
		Series:      series,
		Arch:        architectures[r.machineType],
		Alternative: install.TarballHint,
		Progress:    func(line string) { r.printf("  %s", line) },
	})
	if err != nil {
		return hint.Add(err, cmp.Or(hint.Of(err), "or give a binary tarball with --tarball"))
	}
	root := install.TreeOf(in.Basedir)
	build, err := install.BuildOf(root)
	r.source = packed(build, "a download on this machine", func(w io.Writer) error { return install.Pack(w, root) })
	return err
}

// packSource creates the tarball unless it exists, and returns its size.
func (r *run) packSource() (int64, error) {
	if r.source.file == nil {
		file, err := os.CreateTemp("", "phxsql")
		if err != nil {
			return 0, fmt.Errorf("pack MySQL: %w", err)
		}
		r.cleanups = append(r.cleanups, func() { _ = file.Close() })
		if err := errors.Join(os.Remove(file.Name()), writeBuffered(file, r.source.pack)); err != nil {
			return 0, err
		}
		r.source.file = file
	}
	return r.source.file.Seek(0, io.SeekEnd)
}

func writeBuffered(w io.Writer, write func(io.Writer) error) error {
	buffer := bufio.NewWriterSize(w, 1<<16)
	return errors.Join(write(buffer), buffer.Flush())
}

// saveEngine writes a member's MySQL as a tarball. The file appears only when it is complete.
func (r *run) saveEngine(ctx context.Context) error {
	m := r.plan.contact()
	if err := m.inspectAgain(ctx); err != nil {
		return err
	}
	sum := sha256.New()
	err := datadir.ReplaceThrough(r.SaveMySQL+".part", r.SaveMySQL, 0o666, func(file *os.File) error {
		return errors.Join(m.packEngine(ctx, m.Engine, io.MultiWriter(file, sum)), file.Sync())
	})
	if err == nil {
		r.printf("  to install it: --tarball %s --sha256 %x", display.ShellWord(r.SaveMySQL), sum.Sum(nil))
	}
	return err
}
