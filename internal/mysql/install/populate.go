package install

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path"

	"github.com/phxsql/phxsql/internal/mysql/install/debian"
	"github.com/phxsql/phxsql/internal/mysql/install/unpack"
)

// populate writes the files of a tree.
func (t Tree) populate(ctx context.Context, o Options, w workspace) (manifest, error) {
	if t.fill != nil {
		return t.fill(ctx, w)
	}
	apt := o.apt(w.dir)
	list, err := apt.Resolve(ctx, t.Packages, !t.SkipDeps)
	if err != nil {
		return manifest{}, err
	}
	if err := apt.Download(ctx, w.store, list.Packages); err != nil {
		return manifest{}, err
	}
	return t.manifest(list), t.unpack(ctx, w, list)
}

// engineFrom returns the tree of MySQL whose packages the given function downloads.
func (o Options) engineFrom(fetch func(context.Context, packageSources) (debian.List, error)) Tree {
	return Tree{Name: engineTree.Name, fill: func(ctx context.Context, w workspace) (manifest, error) {
		sources, err := o.packageSources(w)
		if err != nil {
			return manifest{}, err
		}
		list, err := fetch(ctx, sources)
		if err != nil {
			return manifest{}, err
		}
		return engineTree.manifest(list), engineTree.unpack(ctx, w, list)
	}}
}

// unpack extracts packages that have been downloaded and verified.
func (t Tree) unpack(ctx context.Context, w workspace, list debian.List) error {
	w.store.Printf("unpacking %d packages", len(list.Packages))
	root, err := os.OpenRoot(w.root)
	if err != nil {
		return err
	}
	defer root.Close() //nolint:errcheck // a directory
	target := unpack.Target{Root: root, Keep: t.Only}
	for _, p := range list.Packages {
		file, err := os.Open(w.store.File(p))
		if err != nil {
			return err
		}
		if err := errors.Join(target.Deb(ctx, file), file.Close()); err != nil {
			return fmt.Errorf("unpack %s: %w", p.Name, err)
		}
	}
	return t.trim(root)
}

// trim removes the unneeded files from a downloaded installation. It keeps the packages' copyright
// files.
func (t Tree) trim(root *os.Root) error {
	var unneeded []string
	for _, pattern := range append([]string{"usr/share/doc/*/[^c]*", "usr/share/doc/*/changelog*"}, t.Drop...) {
		found, err := fs.Glob(root.FS(), pattern)
		if err != nil {
			return fmt.Errorf("trim tree: %w", err)
		}
		unneeded = append(unneeded, found...)
	}
	if t.keepBin != nil {
		programs, _ := fs.Glob(root.FS(), "usr/bin/*") // the pattern is well-formed
		for _, p := range programs {
			if !t.keepBin[path.Base(p)] {
				unneeded = append(unneeded, p)
			}
		}
	}
	for _, name := range unneeded {
		if err := root.RemoveAll(name); err != nil {
			return fmt.Errorf("trim tree: %w", err)
		}
	}
	return nil
}

// manifest returns the manifest of an installation that is made from a list's packages.
func (t Tree) manifest(list debian.List) manifest {
	m := manifest{Name: t.Name, Version: list.Version(t.Packages[0]), Suite: debian.Suite, Fetched: list.Date}
	for _, p := range list.Packages {
		m.Packages = append(m.Packages, p.ID())
	}
	return m
}
