// Renew pins the MySQL packages that Debian unstable has now. It reads them through the system's apt,
// which verifies the archive's signature. 'make pin-mysql' runs it.
package main

import (
	"context"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"

	"github.com/phxsql/phxsql/internal/mysql/install"
	"github.com/phxsql/phxsql/internal/mysql/install/debian"
)

const pinnedDir = "internal/mysql/install/debian/pinned"

func main() {
	if err := renew(context.Background()); err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}

// renew writes nothing unless all architectures have the default series.
func renew(ctx context.Context) error {
	files := map[string][]byte{}
	for _, arch := range []string{"amd64", "arm64"} {
		list, err := install.CurrentPackages(ctx, arch)
		if err != nil {
			return fmt.Errorf("pin MySQL for %s: %w", arch, err)
		}
		fmt.Printf("%s: MySQL %s in %d packages, as of %v\n", arch, list.Version(debian.MySQL[0]), len(list.Packages), list.Date)
		if files[arch], err = json.MarshalIndent(list, "", "  "); err != nil {
			return err
		}
	}
	for arch, text := range files {
		if err := os.WriteFile(filepath.Join(pinnedDir, arch+".json"), append(text, '\n'), 0o644); err != nil {
			return err
		}
	}
	return nil
}
