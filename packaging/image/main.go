// Command image writes a container image with PhxSQL, CA certificates and the MySQL distribution
// that 'phxsql engine fetch' downloaded. It needs no base image, because that distribution includes
// its own libraries. The Containerfile gets the same files from this command, and this command gets
// the same configuration from the Containerfile.
package main

import (
	"archive/tar"
	"bytes"
	"errors"
	"flag"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/google/go-containerregistry/pkg/name"
	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/empty"
	"github.com/google/go-containerregistry/pkg/v1/mutate"
	"github.com/google/go-containerregistry/pkg/v1/tarball"
)

// uid is the user that runs the node, and owns its volumes.
const uid = 999

// publicCAs matches the certificate files of Debian's ca-certificates package. The build machine's
// combined bundle is not used, because it may contain private CAs.
const publicCAs = "/usr/share/ca-certificates/mozilla/*.crt"

func main() {
	program := flag.String("program", "", "the phxsql program, statically linked")
	engine := flag.String("engine", "", "root of the fetched MySQL")
	version := flag.String("version", "", "version of the program")
	arch := flag.String("arch", "", "architecture of the program and of MySQL")
	containerfile := flag.String("containerfile", "../Containerfile", "file with the image's configuration")
	out := flag.String("o", "", "file to write, for 'podman load' or 'docker load'")
	root := flag.String("root", "", "write only the image's files, to this tar file")
	flag.Parse()
	layers, err := contents(*program, *engine)
	if err == nil && *root != "" {
		err = writeRoot(layers, *root)
	} else if err == nil {
		err = write(layers, *containerfile, *version, *arch, *out)
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, "error:", err)
		os.Exit(1)
	}
}

// filler adds the files of one layer.
type filler func(*tar.Writer) error

func contents(program, engine string) ([]filler, error) {
	if loaders, err := filepath.Glob(filepath.Join(engine, "usr/lib/*/ld-linux-*")); err != nil || len(loaders) == 0 {
		return nil, fmt.Errorf("%s is not a fetched MySQL: one that is installed on this machine needs the machine's libraries", engine)
	}
	return []filler{
		func(w *tar.Writer) error { return addTree(w, engine, "opt/mysql") },
		func(w *tar.Writer) error { return addNode(w, program) },
	}, nil
}

// writeRoot writes the files of all layers to one archive, which the Containerfile unpacks.
func writeRoot(fillers []filler, out string) error {
	f, err := os.Create(out)
	if err != nil {
		return err
	}
	w := tar.NewWriter(f)
	for _, fill := range fillers {
		if err == nil {
			err = fill(w)
		}
	}
	return errors.Join(err, w.Close(), f.Close())
}

func write(fillers []filler, containerfile, version, arch, out string) error {
	config, err := readConfig(containerfile)
	if err != nil {
		return err
	}
	config.Labels["org.opencontainers.image.version"] = version
	var layers []v1.Layer
	for _, fill := range fillers {
		l, err := layer(fill)
		if err != nil {
			return err
		}
		layers = append(layers, l)
	}
	img, err := mutate.AppendLayers(empty.Image, layers...)
	if err != nil {
		return fmt.Errorf("append layers: %w", err)
	}
	img, err = mutate.ConfigFile(img, &v1.ConfigFile{OS: "linux", Architecture: arch, RootFS: rootFS(img), Config: config})
	if err != nil {
		return fmt.Errorf("set configuration: %w", err)
	}
	tags := map[name.Tag]v1.Image{}
	release, _, _ := strings.Cut(version, "+") // the version without its commit suffix, which is the Helm chart's default image tag
	for _, text := range slices.Compact([]string{version, release, "latest"}) {
		tag, err := name.NewTag("phxsql:" + strings.NewReplacer("+", "-", "~", "-").Replace(text))
		if err != nil {
			return err
		}
		tags[tag] = img
		fmt.Println("tag:", tag)
	}
	return tarball.MultiWriteToFile(out, tags)
}

// caBundle returns the certificates with which a node verifies object stores.
func caBundle() (string, error) {
	files, err := filepath.Glob(publicCAs)
	if err != nil || len(files) == 0 {
		return "", fmt.Errorf("find %s: install the package ca-certificates", publicCAs)
	}
	var bundle strings.Builder
	for _, file := range files {
		pem, err := os.ReadFile(file)
		if err != nil {
			return "", err
		}
		fmt.Fprintf(&bundle, "%s\n", bytes.TrimSpace(pem))
	}
	return bundle.String(), nil
}

func rootFS(img v1.Image) v1.RootFS {
	c, err := img.ConfigFile()
	if err != nil {
		panic(err) // cannot happen: the image was just built in memory
	}
	return c.RootFS
}

func layer(fill filler) (v1.Layer, error) {
	var b bytes.Buffer
	w := tar.NewWriter(&b)
	if err := fill(w); err != nil {
		return nil, err
	}
	if err := w.Close(); err != nil {
		return nil, err
	}
	return tarball.LayerFromOpener(func() (io.ReadCloser, error) { return io.NopCloser(bytes.NewReader(b.Bytes())), nil }, tarball.WithCompressedCaching)
}

// addTree adds a directory recursively, with root as the owner.
func addTree(w *tar.Writer, from, to string) error {
	return filepath.WalkDir(from, func(path string, d fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		rel, err := filepath.Rel(from, path)
		if err != nil {
			return err
		}
		return addFile(w, path, filepath.Join(to, rel))
	})
}

func addFile(w *tar.Writer, path, to string) error {
	info, err := os.Lstat(path)
	if err != nil {
		return err
	}
	link := ""
	if info.Mode()&fs.ModeSymlink != 0 {
		if link, err = os.Readlink(path); err != nil {
			return err
		}
	}
	h, err := tar.FileInfoHeader(info, link)
	if err != nil {
		return err
	}
	h.Name = to
	h.Uid = 0
	h.Gid = 0
	h.Uname = ""
	h.Gname = ""
	if err := w.WriteHeader(h); err != nil || !info.Mode().IsRegular() {
		return err
	}
	f, err := os.Open(path)
	if err != nil {
		return err
	}
	defer f.Close()
	_, err = io.Copy(w, f)
	return err
}

// addNode adds the program, its user, its directories and the CA certificates.
func addNode(w *tar.Writer, program string) error {
	bundle, err := caBundle()
	if err != nil {
		return err
	}
	for _, d := range []tar.Header{
		{Name: "tmp/", Mode: 0o1777},
		{Name: "etc/phxsql/", Mode: 0o750, Uid: uid, Gid: uid},
		{Name: "var/lib/phxsql/", Mode: 0o750, Uid: uid, Gid: uid},
	} {
		d.Typeflag = tar.TypeDir
		if err := w.WriteHeader(&d); err != nil {
			return err
		}
	}
	for path, text := range map[string]string{
		"etc/passwd":                        fmt.Sprintf("root:x:0:0::/:/none\nphxsql:x:%d:%d::/var/lib/phxsql:/none\n", uid, uid),
		"etc/ssl/certs/ca-certificates.crt": bundle,
		"etc/group":                         fmt.Sprintf("root:x:0:\nphxsql:x:%d:\n", uid),
	} {
		if err := w.WriteHeader(&tar.Header{Name: path, Mode: 0o644, Size: int64(len(text))}); err != nil {
			return err
		}
		if _, err := io.WriteString(w, text); err != nil {
			return err
		}
	}
	return addFile(w, program, "usr/bin/phxsql")
}
