package install

import (
	"archive/tar"
	"bytes"
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"path"
	"runtime"
	"slices"
	"strings"

	"github.com/phxsql/phxsql/internal/mysql/install/unpack"
	"github.com/phxsql/phxsql/internal/platform/hint"
)

// Contents describes a tarball. Its Release is only what the tarball's names say, and may be empty.
type Contents struct {
	Build
	SHA256    string   // the checksum of the tarball
	Arch      string   // the GOARCH of mysqld, or "" if that is unknown
	Size      int64    // bytes after unpacking
	Libraries []string // those of optionalLibraries that the system must provide
}

// optionalLibraries are used by vendors' builds, and are missing from minimal systems.
var optionalLibraries = []string{"libaio.so.1", "libnuma.so.1"}

const (
	// serverHead is the length of the part of mysqld that is searched for the names of libraries.
	serverHead  = 32 << 20
	maxManifest = 1 << 20
)

// InspectTarball reads a whole tarball, and verifies its checksum and layout. It neither unpacks nor
// runs anything from it, so the tarball may be for another system.
func InspectTarball(ctx context.Context, from Tarball) (Contents, error) {
	hash := sha256.New()
	in := io.TeeReader(io.LimitReader(from, maxTarball), hash)
	var c Contents
	invalid := c.decompress(ctx, in)
	if err := ctx.Err(); err != nil {
		return c, err
	}
	if _, err := io.Copy(io.Discard, in); err != nil {
		return c, fmt.Errorf("read tarball: %w", err)
	}
	c.SHA256 = hex.EncodeToString(hash.Sum(nil))
	if err := from.verify(c.SHA256); err != nil {
		return c, err
	}
	if invalid != nil {
		return c, hint.Add(fmt.Errorf("unpack tarball: %w", invalid),
			cmp.Or(hint.Of(invalid), `use a complete "Linux - Generic" binary tarball, or a file from 'phxsql engine pack'`))
	}
	return c, nil
}

func (c *Contents) decompress(ctx context.Context, in io.Reader) error {
	plain, err := unpack.Decompress(ctx, in)
	if err != nil {
		return err
	}
	defer plain.Close()
	return c.read(plain)
}

// read examines an uncompressed archive.
func (c *Contents) read(plain io.Reader) error {
	archive := tar.NewReader(plain)
	files := listing{}
	var inner []string
	for range unpack.MaxFiles {
		h, err := archive.Next()
		if errors.Is(err, io.EOF) {
			_, err = io.Copy(io.Discard, plain) // reaches the compressor's checksum
			return cmp.Or(err, c.finish(files, inner))
		}
		if err == nil {
			err = c.add(files, h, archive)
		}
		if err != nil {
			return fmt.Errorf("it is not a complete tar archive: %w", err)
		}
		if strings.Contains(h.Name, ".tar.") && !strings.Contains(h.Name, "test") && !strings.Contains(h.Name, "router") {
			inner = append(inner, h.Name)
		}
	}
	return fmt.Errorf("it has more than %d files", unpack.MaxFiles)
}

func (c *Contents) add(files listing, h *tar.Header, r io.Reader) error {
	top, name, below := strings.Cut(h.Name, "/")
	switch {
	case !below, h.Typeflag == tar.TypeDir:
		return nil
	case h.Typeflag == tar.TypeSymlink:
		files.addLink(name, h.Linkname)
		return nil
	case h.Typeflag == tar.TypeLink:
		_, target, _ := strings.Cut(h.Linkname, "/")
		files[name] = files[target]
		return nil
	case name == manifestName:
		var m manifest
		err := json.NewDecoder(io.LimitReader(r, maxManifest)).Decode(&m)
		c.Release, c.Fetched = m.release(), m.Fetched
		return err
	case slices.Contains(serverFiles, name):
		head, err := io.ReadAll(io.LimitReader(r, serverHead))
		if err != nil {
			return err
		}
		c.examineServer(head)
		c.Release = cmp.Or(c.Release, releasePattern.FindString(top))
		r = io.MultiReader(bytes.NewReader(head), r)
	}
	c.Size += h.Size
	return files.addFile(name, r)
}

// examineServer reads the field e_machine of elf(5), and searches the table of dynamic strings.
func (c *Contents) examineServer(head []byte) {
	const machine = 18
	if len(head) > machine && bytes.HasPrefix(head, []byte("\x7fELF")) {
		c.Arch = map[byte]string{62: "amd64", 183: "arm64"}[head[machine]]
	}
	c.Libraries = slices.DeleteFunc(slices.Clone(optionalLibraries), func(name string) bool {
		return !bytes.Contains(head, []byte("\x00"+name+"\x00"))
	})
}

// finish completes the description. The parameter inner lists the archives within the archive.
func (c *Contents) finish(files listing, inner []string) error {
	if !slices.ContainsFunc(serverFiles, files.has) {
		if len(inner) > 0 {
			return hint.Add(errors.New("it holds further archives instead of MySQL"), fmt.Sprintf("extract %q with 'tar -xf', and use that file", inner[0]))
		}
		return errors.New("its top-level directory does not contain bin/mysqld")
	}
	c.Origin, c.Digest = origin(files.has), files.digest()
	for name := range files {
		c.Libraries = slices.DeleteFunc(c.Libraries, func(library string) bool { return library == path.Base(name) })
	}
	return nil
}

// CheckHost returns an error if this machine lacks something that the tarball is known to need.
func (c Contents) CheckHost(ctx context.Context) error {
	if err := c.checkArch(); err != nil {
		return err
	}
	for _, name := range c.Libraries {
		if !hasLibrary(ctx, name) {
			return fmt.Errorf("the tarball needs the library %s, which is not installed%s", name, thisSystem().libraryHint(name+": cannot open"))
		}
	}
	return nil
}

func (c Contents) checkArch() error {
	if c.Arch != "" && c.Arch != runtime.GOARCH {
		return fmt.Errorf("the tarball is for %s, but the machine is %s", c.Arch, runtime.GOARCH)
	}
	return nil
}
