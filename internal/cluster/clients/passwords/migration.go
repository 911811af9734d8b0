package passwords

import (
	"errors"
	"os"
	"path/filepath"

	"github.com/phxsql/phxsql/internal/platform/datadir"
)

// DeleteFiles deletes the files in which earlier releases have stored the cache.
func DeleteFiles(dataDir string) error {
	var err error
	for _, name := range []string{"passwords", "passwords.new", "passwords.d"} {
		err = errors.Join(err, os.RemoveAll(filepath.Join(dataDir, name)))
	}
	return errors.Join(err, datadir.Sync(dataDir))
}
