package main

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
)

// generated lists the patterns of paths that builds, tests and the demo create. They are never inputs of a test.
var generated = []string{
	".git", ".demo", ".environment", ".mysql-suite", ".rejoin.json*", ".soak*", "bench-results", "bin", "dist", "drill-*", "phxsql",
	"site/.build", "site/.vitepress/.temp", "site/.vitepress/config.ts.timestamp-*", "site/node_modules", "web/node_modules", "web/src/schema.d.ts",
}

// isGenerated reports whether a path in the tree is, or lies below, a generated one.
func isGenerated(name string) bool {
	for ; name != "."; name = path.Dir(name) {
		for _, pattern := range generated {
			if matched, _ := path.Match(pattern, name); matched {
				return true
			}
		}
	}
	return false
}

// isManual reports whether a file is documentation, which is an input only of the tests that open it.
func isManual(name string) bool {
	if slices.Contains(strings.Split(name, "/"), "testdata") {
		return false
	}
	switch path.Ext(name) {
	case ".md":
		return true
	case ".png", ".svg":
		return strings.HasPrefix(name, "docs/")
	}
	return false
}

// tree is a snapshot of the module's files, taken when a run begins. Its paths are relative to the root.
type tree struct {
	root    string
	entries map[string]entry
	names   []string // the sorted keys of entries
}

// entry describes a file or a directory.
type entry struct {
	isDir   bool
	content string // the hash of a file's contents and mode, or of the names in a directory
	stamp   string // a value that is cheap to read, and changes whenever content does
}

func readTree(root string) (*tree, error) {
	t := &tree{root: root, entries: map[string]entry{}}
	err := fs.WalkDir(os.DirFS(root), ".", func(name string, d fs.DirEntry, err error) error {
		switch {
		case err != nil:
			return err
		case isGenerated(name) && d.IsDir():
			return fs.SkipDir
		case isGenerated(name):
			return nil
		}
		t.entries[name], err = t.readEntry(name, d)
		return err
	})
	if err != nil {
		return nil, fmt.Errorf("read the source tree: %w", err)
	}
	t.names = slices.Sorted(maps.Keys(t.entries))
	return t, nil
}

func (t *tree) readEntry(name string, d fs.DirEntry) (entry, error) {
	stamp := t.stamp(name) // before the contents, so that a change in between is noticed later
	full := filepath.Join(t.root, name)
	info, err := d.Info()
	switch {
	case err != nil:
		return entry{}, err
	case info.Mode().IsRegular():
		data, err := os.ReadFile(full)
		return entry{content: hash(fmt.Sprint(info.Mode()&0o100), string(data)), stamp: stamp}, err
	case info.Mode()&fs.ModeSymlink != 0:
		target, err := os.Readlink(full)
		data, _ := os.ReadFile(full) // the target can be a directory, or missing
		return entry{content: hash(target, string(data)), stamp: stamp}, err
	}
	return entry{isDir: d.IsDir(), content: stamp, stamp: stamp}, nil
}

// stamp returns the present size, time and mode of a file, or the hash of the present names in a directory.
// The result is empty if the path does not exist.
func (t *tree) stamp(name string) string {
	full := filepath.Join(t.root, name)
	info, err := os.Lstat(full)
	if errors.Is(err, fs.ErrNotExist) {
		return ""
	}
	if err != nil {
		return err.Error()
	}
	if !info.IsDir() {
		return fileStamp(info)
	}
	children, err := os.ReadDir(full)
	if err != nil {
		return err.Error()
	}
	var names []string
	for _, child := range children {
		if !isGenerated(path.Join(name, child.Name())) {
			names = append(names, child.Name())
		}
	}
	return hash(names...)
}

func fileStamp(info fs.FileInfo) string {
	return fmt.Sprint(info.Size(), info.ModTime().UnixNano(), info.Mode())
}

// source returns the files and directories at or below a path, without the manual.
func (t *tree) source(top string) []string {
	var names []string
	for _, name := range t.names {
		below := top == "." || name == top || strings.HasPrefix(name, top+"/")
		if below && !isManual(name) {
			names = append(names, name)
		}
	}
	return names
}

// fingerprint returns a hash of the names and contents of the files among the paths.
func (t *tree) fingerprint(names []string) string {
	var parts []string
	for _, name := range names {
		if e := t.entries[name]; !e.isDir {
			parts = append(parts, name, e.content)
		}
	}
	return hash(parts...)
}

// unchanged reports whether the paths are still as they were in the snapshot.
func (t *tree) unchanged(names []string) bool {
	return !slices.ContainsFunc(names, func(name string) bool { return t.stamp(name) != t.entries[name].stamp })
}

// relative returns the path in the tree of an absolute path. It returns false for a path that is generated or
// outside the tree.
func (t *tree) relative(absolute string) (string, bool) {
	name, err := filepath.Rel(t.root, absolute)
	if err != nil || !filepath.IsLocal(name) {
		return "", false
	}
	return name, !isGenerated(name)
}

// hash returns a hash of a list of texts.
func hash(parts ...string) string {
	h := sha256.New()
	for _, part := range parts {
		fmt.Fprintf(h, "%d:%s", len(part), part)
	}
	return fmt.Sprintf("%x", h.Sum(nil)[:16])
}
