package mysqltest

import (
	"context"
	"fmt"
	"os"

	"github.com/phxsql/phxsql/internal/mysql/install"
)

// UseSeries makes a MySQL series, such as "8.4", the default for this process and its children. It
// uses the release that the project pins for that series. It must be called before any server is
// started, for example in TestMain.
func UseSeries(ctx context.Context, series string) error {
	release := install.Pinned(series)
	if release == "" {
		return fmt.Errorf("no release of MySQL %q is pinned", series)
	}
	engine, err := ensureRelease(ctx, release)
	if err != nil {
		return fmt.Errorf("install MySQL %s: %w", release, err)
	}
	return os.Setenv(install.EnvBasedir, engine.Basedir)
}
