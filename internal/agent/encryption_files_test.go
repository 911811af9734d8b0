package agent

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/phxsql/phxsql/internal/admin/config"
)

func TestPlainFilesAreFoundWhereverNodeKeepsCopies(t *testing.T) {
	c := config.Default()
	c.Node.DataDir, c.Backup.StagingDir = t.TempDir(), t.TempDir()
	places := map[string][]string{
		c.Node.DataDir: {
			"mysqld/data.old", "mysqld/data.old.20270101T000000.000Z", "mysqld/data.refused", "mysqld/data.copy", "mysqld/data.drop",
			"mysqld/data.backup", "mysqld/discarded", "mysqld.next/data", "trial/mysqld/data", "mysqld/data",
		},
		config.StagingDirOf(&c): {"data.backup", "mysqld.next/data", "trial/mysqld/data"},
	}
	for root, dirs := range places {
		for _, dir := range dirs {
			path := filepath.Join(root, dir, "1-binlog.000001")
			if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
				t.Fatal(err)
			}
			if err := os.WriteFile(path, []byte("\xfebin"+strings.Repeat("a row ", 10)), 0o600); err != nil {
				t.Fatal(err)
			}
			witness := dir == "mysqld/data" // a running server reports its own data
			if plain, err := plainCopies(&c, witness); err != nil || len(plain) != 1 {
				t.Errorf("with %s, the report is %q: %v", path, plain, err)
			}
			if err := os.Remove(path); err != nil {
				t.Fatal(err)
			}
		}
	}
}
