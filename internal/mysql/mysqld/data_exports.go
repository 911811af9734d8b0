package mysqld

import (
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/phxsql/phxsql/internal/platform/datadir"
)

// removeExportFiles removes the files of FLUSH TABLES ... FOR EXPORT from the data directory of a stopped server. Only
// UNLOCK TABLES removes them, so they remain after a crash. The .cfp file of an encrypted table discloses the table's key,
// and makes DROP DATABASE fail with error 1010, which would stop replication.
func removeExportFiles(data string) error {
	names, err := fs.Glob(os.DirFS(data), "*/*.cf[gp]")
	if err != nil {
		return fmt.Errorf("list the files of exports: %w", err)
	}
	for _, name := range names {
		if err := datadir.Remove(filepath.Join(data, name)); err != nil {
			return fmt.Errorf("remove the file of an export: %w", err)
		}
	}
	return nil
}
