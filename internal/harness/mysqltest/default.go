package mysqltest

import (
	"context"
	"fmt"
	"os"

	"github.com/phxsql/phxsql/internal/mysql/install"
)

// UseSeries sets the default MySQL release for this process and its children to the pinned release
// of the given series; see Series. It must be called before any server is started, for example in
// TestMain.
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
