package install

import (
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"os"
	"slices"
	"time"
)

// The origins of a build.
const (
	OriginDebian  = "Debian"
	OriginConda   = condaChannel
	OriginTarball = "tarball"
)

// Build identifies the contents of a downloaded installation. Pack and FetchTarball preserve it.
type Build struct {
	Release string    // such as 9.7.4
	Origin  string    // OriginDebian, OriginConda or OriginTarball
	Digest  string    // a hash of all files, including the libraries
	Fetched time.Time // when Debian's packages were current; zero if that is unknown
}

func (b Build) String() string {
	if b.Release == "" {
		return fmt.Sprintf("MySQL (%s, build %.12s)", b.Origin, b.Digest)
	}
	return fmt.Sprintf("MySQL %s (%s, build %.12s)", b.Release, b.Origin, b.Digest)
}

// Supersedes reports whether b is a patch for old: a later release of its series, or a build of the same
// release whose libraries can be newer. The libraries of conda-forge's releases are pinned.
func (b Build) Supersedes(old Build) bool {
	if b.Digest == old.Digest || Series(b.Release) != Series(old.Release) {
		return false
	}
	if order := CompareReleases(b.Release, old.Release); order != 0 {
		return order > 0
	}
	return b.Origin == old.Origin && b.Origin != OriginConda && !b.Fetched.Before(old.Fetched)
}

// BuildOf reads all files of the downloaded installation at root. It runs none of them.
func BuildOf(root string) (Build, error) {
	m, err := readManifest(root)
	if err != nil {
		return Build{}, fmt.Errorf("identify MySQL: %w", err)
	}
	digest, err := digestOf(root)
	return Build{Release: m.release(), Origin: originOf(root), Digest: digest, Fetched: m.Fetched}, err
}

// originOf recognizes the origin by the files, because release 1.1 records every copy as a tarball.
func originOf(root string) string {
	return origin(func(name string) bool {
		_, err := fs.Lstat(os.DirFS(root), name)
		return err == nil
	})
}

func origin(has func(name string) bool) string {
	for _, p := range platforms {
		if has("usr/lib/" + p.triple + "/" + p.loader) {
			return OriginDebian
		}
	}
	if has("conda-meta/history") {
		return OriginConda
	}
	return OriginTarball
}

// listing maps the files of an installation to their checksums, and its links to their targets.
type listing map[string]string

func (l listing) has(name string) bool { return l[name] != "" }

func (l listing) addLink(name, target string) { l[name] = "-> " + target }

func (l listing) addFile(name string, r io.Reader) error {
	hash := sha256.New()
	_, err := io.Copy(hash, r)
	l[name] = hex.EncodeToString(hash.Sum(nil))
	return err
}

// digest omits the files that this package adds to an installation.
func (l listing) digest() string {
	hash := sha256.New()
	for _, name := range slices.Sorted(maps.Keys(l)) {
		if name != manifestName && name != serverLoader {
			fmt.Fprintf(hash, "%s\x00%s\x00", name, l[name])
		}
	}
	return hex.EncodeToString(hash.Sum(nil))
}

func digestOf(root string) (string, error) {
	files := listing{}
	err := walkTree(root, func(dir *os.Root, name string, d fs.DirEntry) error {
		if d.IsDir() {
			return nil
		}
		if d.Type() == fs.ModeSymlink {
			target, err := dir.Readlink(name)
			files.addLink(name, target)
			return err
		}
		f, err := dir.Open(name)
		if err != nil {
			return err
		}
		defer f.Close()
		return files.addFile(name, f)
	})
	if err != nil {
		return "", fmt.Errorf("identify MySQL: %w", err)
	}
	return files.digest(), nil
}

// walkTree visits the directories, links and regular files below root, and refuses other files.
func walkTree(root string, visit func(dir *os.Root, name string, d fs.DirEntry) error) error {
	dir, err := os.OpenRoot(root)
	if err != nil {
		return err
	}
	defer dir.Close() //nolint:errcheck // opened for reading
	return fs.WalkDir(dir.FS(), ".", func(name string, d fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		if d.Type()&^(fs.ModeDir|fs.ModeSymlink) != 0 {
			return fmt.Errorf("%s is not a regular file", name)
		}
		return visit(dir, name, d)
	})
}
