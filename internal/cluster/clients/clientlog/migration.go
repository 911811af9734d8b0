package clientlog

import (
	"bufio"
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"time"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/platform/datadir"
	"github.com/phxsql/phxsql/internal/platform/keystore"
	"github.com/phxsql/phxsql/internal/platform/telemetry"
)

// RemoveValues removes the statements that earlier releases have stored in the slow query log beside
// their normalized text. It must not be called while the log is written.
func RemoveValues(dataDir string, keys *keystore.Store) error {
	for _, path := range telemetry.Paths(filepath.Join(dataDir, string(Slow)+".log")) {
		if err := removeValuesFrom(path, keys); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return fmt.Errorf("rewrite %s: %w", path, err)
		}
	}
	return nil
}

// removeValuesFrom writes nothing if the file has no values.
func removeValuesFrom(path string, keys *keystore.Store) error {
	in, err := os.Open(path)
	if err != nil {
		return err
	}
	defer in.Close()
	info, err := in.Stat()
	if err != nil {
		return err
	}
	if changed, err := copyWithoutValues(io.Discard, in, keys); err != nil || !changed {
		return err
	}
	err = datadir.ReplaceFile(path, info.Mode().Perm(), func(out *os.File) error {
		_, err := copyWithoutValues(out, io.NewSectionReader(in, 0, info.Size()), keys)
		return err
	})
	if err != nil {
		return err
	}
	return os.Chtimes(path, time.Time{}, info.ModTime()) // readers take it for the time of the last record
}

func copyWithoutValues(to io.Writer, from io.Reader, keys *keystore.Store) (changed bool, err error) {
	in, out := bufio.NewReader(from), bufio.NewWriter(to)
	for {
		line, err := in.ReadBytes('\n')
		if plain, _ := keys.Unseal(line); bytes.Contains(plain, []byte(`"statement":`)) {
			line, changed = keys.SealLines(withoutStatement(plain)), true
		}
		_, _ = out.Write(line) // Flush reports a failure
		if errors.Is(err, io.EOF) {
			return changed, out.Flush()
		}
		if err != nil {
			return false, err
		}
	}
}

// withoutStatement returns nil for a damaged line.
func withoutStatement(line []byte) []byte {
	var r api.ClientRecord
	if json.Unmarshal(line, &r) != nil {
		return nil
	}
	r.Statement = ""
	var b bytes.Buffer
	writeRecord(&b, r)
	return b.Bytes()
}
