package diagnose

import (
	"archive/tar"
	"compress/gzip"
	"encoding/json"
	"errors"
	"io"
	"path"

	"github.com/phxsql/phxsql/internal/admin/api"
)

// archiveRoot is the directory that holds all files of the archive.
const archiveRoot = "phxsql-diagnose"

// Archive is the result of Collect.
type Archive struct {
	Summary Summary
	files   []api.DiagnosticFile // the files that belong to no member
}

// Write writes the archive as a compressed tar file.
func (a *Archive) Write(w io.Writer) error {
	summary, err := sanitized(a.Summary, nil)
	if err != nil {
		return err
	}
	compressed := gzip.NewWriter(w)
	t := tar.NewWriter(compressed)
	err = a.writeFiles(t, "", append([]api.DiagnosticFile{{Name: "summary.json", Content: summary}}, a.files...))
	for _, m := range a.Summary.Members {
		if err == nil {
			err = a.writeFiles(t, m.Directory, m.files)
		}
	}
	if err != nil {
		return err
	}
	return errors.Join(t.Close(), compressed.Close())
}

func (a *Archive) writeFiles(t *tar.Writer, dir string, files []api.DiagnosticFile) error {
	for _, f := range files {
		header := &tar.Header{Name: path.Join(archiveRoot, dir, f.Name), Mode: 0o600, Size: int64(len(f.Content)), ModTime: a.Summary.Time}
		if err := t.WriteHeader(header); err != nil {
			return err
		}
		if _, err := t.Write(f.Content); err != nil {
			return err
		}
	}
	return nil
}

// deepCopy copies the exported fields of a value, and everything that they refer to.
func deepCopy[T any](v T) (c T, err error) {
	b, err := json.Marshal(v)
	if err == nil {
		err = json.Unmarshal(b, &c)
	}
	return c, err
}
