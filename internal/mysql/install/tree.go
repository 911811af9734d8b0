package install

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"runtime"
	"slices"
	"strings"
	"time"

	"github.com/phxsql/phxsql/internal/platform/datadir"
	"github.com/phxsql/phxsql/internal/platform/display"
)

// A private tree is an installation that was downloaded into the cache directory. A manifest file
// identifies it. Programs from conda-forge or from a tarball run with the system's C library.
// Programs from Debian's packages need the C library that they were built for, so they are started
// through the dynamic loader in their own tree:
//
//	CACHE/engine-9.7.4-2/
//	  phxsql-tree.json                      manifest, written last
//	  loader/mysqld                         see serverLoader
//	  usr/sbin/mysqld
//	  usr/bin/mysql ...
//	  usr/lib/x86_64-linux-gnu/ld-linux-x86-64.so.2
//	  usr/lib/mysql/plugin/semisync_source.so ...

// manifestName is the file that identifies a directory as a downloaded installation (a private
// tree).
const manifestName = "phxsql-tree.json"

// manifest describes the contents of a private tree.
type manifest struct {
	Name     string   `json:"name"`     // "engine" or a tool's name
	Version  string   `json:"version"`  // the main package's version
	Suite    string   `json:"suite"`    // the Debian suite or other source of the tree
	Packages []string `json:"packages"` // file names of everything unpacked
	// Fetched is when Debian's packages were current: the date of the pinned list, or of a download of apt's build.
	Fetched time.Time `json:"fetched,omitzero"`
	// Serial orders the trees of one release on this machine. The highest was installed last.
	Serial int `json:"serial,omitempty"`
}

var releasePattern = regexp.MustCompile(`\d+\.\d+\.\d+`)

func (m manifest) release() string { return releasePattern.FindString(m.Version) }

// platform holds the names that Debian and conda use for one CPU architecture.
type platform struct {
	triple string // library directory
	loader string // file name of the dynamic loader
	conda  string // conda's name for the platform
}

var platforms = map[string]platform{
	"amd64": {"x86_64-linux-gnu", "ld-linux-x86-64.so.2", "linux-64"},
	"arm64": {"aarch64-linux-gnu", "ld-linux-aarch64.so.1", "linux-aarch64"},
}

// LoaderOf returns the path of the dynamic loader in the downloaded installation at root, or "" if
// it has none.
func LoaderOf(root string) string {
	p, ok := platforms[runtime.GOARCH]
	if !ok {
		return ""
	}
	loader := filepath.Join(root, "usr/lib", p.triple, p.loader)
	if _, err := os.Stat(loader); err != nil {
		return ""
	}
	return loader
}

// loaderArgs returns the command line prefix that runs path with the loader of the tree at root. It
// is empty if root is empty, or if the tree has no loader.
func loaderArgs(root, path string) []string {
	loader := ""
	if root != "" {
		loader = LoaderOf(root)
	}
	if loader == "" {
		return nil
	}
	program := loader
	if filepath.Base(path) == filepath.Base(serverLoader) {
		program = linkServerLoader(root, loader)
	}
	return []string{program, "--library-path", filepath.Dir(loader), "--argv0", path}
}

// serverLoader is a link to a tree's loader. Linux names a process after the file that was executed, so this
// link lets ps and pgrep find the server.
const serverLoader = "loader/mysqld"

// linkServerLoader returns the path of serverLoader, which it creates if necessary. If the tree is not
// writable, it returns the loader itself.
func linkServerLoader(root, loader string) string {
	link := filepath.Join(root, serverLoader)
	if target, err := filepath.Rel(filepath.Dir(link), loader); err == nil {
		_ = os.Mkdir(filepath.Dir(link), 0o755) // both usually exist
		_ = os.Symlink(target, link)
	}
	if _, err := os.Stat(link); err != nil {
		return loader
	}
	return link
}

func TreeCommand(ctx context.Context, root, path string, args []string) *exec.Cmd {
	line := append(append(loaderArgs(root, path), path), args...)
	return exec.CommandContext(ctx, line[0], line[1:]...)
}

// findTrees lists the completely downloaded installations with the given name in the cache
// directory, newest release first. Among the builds of one release, the last installed is first.
func findTrees(cache, name string) ([]string, error) {
	entries, err := os.ReadDir(cache)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, fmt.Errorf("list private engines: %w", err)
	}
	var roots []string
	manifests := map[string]manifest{}
	for _, e := range entries {
		root := filepath.Join(cache, e.Name())
		if m, err := readManifest(root); err == nil && m.Name == name {
			roots = append(roots, root)
			manifests[root] = m
		}
	}
	slices.SortFunc(roots, func(a, b string) int {
		x, y := manifests[a], manifests[b]
		return cmp.Or(CompareReleases(y.release(), x.release()), y.Serial-x.Serial, CompareReleases(b, a))
	})
	return roots, nil
}

// nextSerial returns the serial that puts a tree before the others of its release.
func (m manifest) nextSerial(cache string) int {
	roots, _ := findTrees(cache, m.Name) // writing the tree reports an unusable directory
	for _, root := range roots {
		if first, _ := readManifest(root); first.release() == m.release() {
			return first.Serial + 1
		}
	}
	return 0
}

func readManifest(root string) (manifest, error) {
	var m manifest
	b, err := os.ReadFile(filepath.Join(root, manifestName))
	if err != nil {
		return m, err
	}
	if err := json.Unmarshal(b, &m); err != nil {
		return m, fmt.Errorf("read %s: %w", manifestName, err)
	}
	return m, nil
}

// root returns the installation's final path in the cache directory.
func (m manifest) root(cache string) string { return filepath.Join(cache, m.Name+"-"+m.Version) }

func (m manifest) write(root string) error {
	b, err := json.MarshalIndent(m, "", "  ")
	if err != nil {
		return fmt.Errorf("encode manifest: %w", err)
	}
	return datadir.WriteFileWithMode(filepath.Join(root, manifestName), append(b, '\n'), 0o644, datadir.DefaultGroup)
}

// WriteWrapper writes an executable shell script that runs one of the installation's programs, and
// passes its arguments on. Users and other programs can call the script as if the program were
// installed on the system.
func (in Install) WriteWrapper(script, name string) error {
	cmd := in.Command(context.Background(), name, "\x00")
	var line []string
	for _, arg := range cmd.Args {
		if arg == "\x00" {
			line = append(line, `"$@"`)
			continue
		}
		line = append(line, display.ShellWord(arg))
	}
	text := "#!/bin/sh\nexec " + strings.Join(line, " ") + "\n"
	if err := os.WriteFile(script, []byte(text), 0o755); err != nil {
		return fmt.Errorf("write wrapper of %s: %w", name, err)
	}
	return nil
}
