package install

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/phxsql/phxsql/internal/mysql/install/unpack"
	"github.com/phxsql/phxsql/internal/platform/hint"
)

const (
	tarballSuite = "tarball"
	// maxTarball limits the size of a tarball. It is well above the size of vendors' archives with
	// debug symbols.
	maxTarball = 8 << 30

	stallTimeout    = time.Minute
	ownDownloadHint = "repeat the command, or download the file with a program that can resume, and give its path"
)

// Tarball is a vendor's generic binary distribution, or the output of Pack: a tar archive with one
// top-level directory, which contains bin/mysqld.
type Tarball struct {
	io.Reader
	// SHA256 is the expected checksum in hexadecimal. If it is empty, any content is accepted.
	SHA256 string
}

// OpenTarball opens a tarball, given a file path or an HTTP or HTTPS URL. For a URL, the caller
// must also give a checksum.
func OpenTarball(ctx context.Context, location, sum string) (io.ReadCloser, error) {
	if !strings.HasPrefix(location, "https://") && !strings.HasPrefix(location, "http://") {
		f, err := os.Open(location)
		if err != nil {
			return nil, fmt.Errorf("open tarball: %w", err)
		}
		return f, nil
	}
	if sum == "" {
		return nil, hint.Add(errors.New("download tarball: no checksum is specified"),
			"add --sha256 with the output of sha256sum for a copy whose signature you have verified")
	}
	ctx, cancel := context.WithCancelCause(ctx)
	d := &tarballDownload{stall: time.AfterFunc(stallTimeout, func() { cancel(errors.New("the server sends nothing")) })}
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, location, nil)
	if err != nil {
		return nil, fmt.Errorf("download tarball: %w", err)
	}
	req.Header.Set("Accept-Encoding", "identity") // otherwise a .tar.gz file can arrive decompressed
	res, err := http.DefaultClient.Do(req)        //nolint:bodyclose // the caller closes it
	d.stall.Stop()
	if err != nil {
		return nil, fmt.Errorf("download tarball: %w", err)
	}
	if res.StatusCode != http.StatusOK {
		_ = res.Body.Close()
		return nil, hint.Add(fmt.Errorf("download tarball: the server responded with %s", res.Status), ownDownloadHint)
	}
	d.ReadCloser = res.Body
	return d, nil
}

// tarballDownload is a response that fails if a read waits for stallTimeout.
type tarballDownload struct {
	io.ReadCloser
	stall *time.Timer
}

func (d *tarballDownload) Read(p []byte) (int, error) {
	d.stall.Reset(stallTimeout)
	defer d.stall.Stop()
	n, err := d.ReadCloser.Read(p)
	if err != nil && !errors.Is(err, io.EOF) {
		err = hint.Add(err, ownDownloadHint)
	}
	return n, err
}

// FetchTarball unpacks a tarball into the cache directory. It verifies the checksum before it
// unpacks anything. If Options.Series is set, the unpacked installation is kept only if it belongs
// to that series.
func FetchTarball(ctx context.Context, o Options, from Tarball) (Install, error) {
	var m manifest
	t := Tree{Name: engineTree.Name, fill: func(ctx context.Context, w workspace) (manifest, error) {
		file := filepath.Join(w.dir, "archive")
		contents, err := from.save(ctx, file)
		if err != nil {
			return m, err
		}
		if from.SHA256 == "" {
			o.progress("unpacking the tarball with SHA-256 %s", contents.SHA256)
		} else {
			o.progress("unpacking the tarball; its SHA-256 checksum is correct")
		}
		if err := unpackTarball(ctx, file, w); err != nil {
			return m, fmt.Errorf("unpack tarball: %w", err)
		}
		in, err := o.open(ctx, w.root)
		m = manifest{Name: engineTree.Name, Version: in.Version.Release() + "-" + contents.Digest[:12], Suite: tarballSuite}
		m.Packages = []string{"sha256:" + contents.SHA256}
		if packed, _ := readManifest(w.root); packed.release() == m.release() {
			m.Packages, m.Fetched = packed.Packages, packed.Fetched
		}
		return m, err
	}}
	var in Install
	_, err := FetchTree(ctx, o, t, func(root string) (err error) {
		if m.Version == "" { // the version is unknown until the tarball has been read
			return errOtherTree
		}
		in, err = o.open(ctx, root)
		return err
	})
	return in, err
}

func unpackTarball(ctx context.Context, path string, w workspace) error {
	file, err := os.Open(path)
	if err != nil {
		return err
	}
	defer file.Close()
	root, err := os.OpenRoot(w.root)
	if err != nil {
		return err
	}
	return errors.Join(unpack.Target{Root: root}.Tar(ctx, file), root.Close())
}

// CheckPreferred returns an error if a node would use another installation of the series than in.
func CheckPreferred(ctx context.Context, o Options, in Install) error {
	o.Series = ""
	used, err := FindPreferred(ctx, o, in.Version.Series())
	if err == nil && used.Server == in.Server {
		return nil
	}
	return hint.Add(cmp.Or(err, fmt.Errorf("a node on this machine uses %s instead", used)), "to use the tarball, set engine.basedir to "+in.Basedir)
}

// save copies the tarball to a file, and verifies that this machine can use it.
func (t Tarball) save(ctx context.Context, path string) (Contents, error) {
	f, err := os.Create(path)
	if err != nil {
		return Contents{}, fmt.Errorf("save tarball: %w", err)
	}
	defer f.Close()
	n, err := io.Copy(f, io.LimitReader(t, maxTarball+1))
	switch {
	case err != nil:
		return Contents{}, fmt.Errorf("save tarball: %w", err)
	case n > maxTarball:
		return Contents{}, fmt.Errorf("save tarball: it is larger than %d GiB", maxTarball>>30)
	}
	contents, err := InspectTarball(ctx, Tarball{io.NewSectionReader(f, 0, n), t.SHA256})
	return contents, cmp.Or(err, contents.checkArch())
}

func (t Tarball) verify(sum string) error {
	if t.SHA256 != "" && !strings.EqualFold(t.SHA256, sum) {
		return fmt.Errorf("verify tarball: its SHA-256 checksum is %s, not %s", sum, t.SHA256)
	}
	return nil
}
