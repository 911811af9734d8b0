package config

import (
	"cmp"
	"context"
	"fmt"
	"path/filepath"

	"github.com/phxsql/phxsql/internal/mysql/install"
	"github.com/phxsql/phxsql/internal/platform/datadir"
)

// If a member fails on a later MySQL series, the upgrade puts it back. By then engine.basedir may
// name the later series, so the node remembers the installation that it ran before.

// earlierFile is the file in the data directory that holds an earlierEngine.
const earlierFile = "mysql-earlier.json"

// earlierEngine is the installation that a node ran before its latest upgrade to a later series.
type earlierEngine struct {
	Series string `json:"series"`
	Server string `json:"server"` // the path of mysqld
	// PutBack is true if the node runs this series again, even if a later one has opened its data.
	PutBack bool `json:"put_back,omitempty"`
}

// UpgradeTrialName is the last element of UpgradeTrialDirOf.
const UpgradeTrialName = "mysqld.next"

// UpgradeTrialDirOf returns the directory in which a node tries a later series on a copy of its data.
func UpgradeTrialDirOf(c *Config) string {
	return filepath.Join(cmp.Or(StagingDirOf(c), c.Node.DataDir), UpgradeTrialName)
}

func (c *Config) earlierPath() string { return filepath.Join(c.Node.DataDir, earlierFile) }

// RememberEngine records the installation that the node runs before an upgrade.
func (c *Config) RememberEngine(in install.Install) error {
	return datadir.Save(c.earlierPath(), earlierEngine{Series: in.Version.Series(), Server: in.Server})
}

// PutBack makes the node run the series of RememberEngine again, from its next start until the
// next upgrade. If a later series has opened the data, the node then rebuilds it.
func (c *Config) PutBack(ctx context.Context, series string) error {
	earlier, _, err := datadir.Load[earlierEngine](c.earlierPath())
	if err != nil {
		return err
	}
	if earlier.Series != series {
		return fmt.Errorf("return to MySQL %s: the node was not upgraded from that series", series)
	}
	if _, err := c.findEarlier(ctx, earlier); err != nil {
		return fmt.Errorf("return to MySQL %s: it is no longer installed: %w", series, err)
	}
	earlier.PutBack = true
	if err := datadir.Save(c.earlierPath(), earlier); err != nil {
		return err
	}
	return c.RecordSeries(series)
}

// putBackTo returns the earlier installation if the node was put back, and no upgrade has been
// allowed since.
func (c *Config) putBackTo() (earlierEngine, bool) {
	earlier, _, err := datadir.Load[earlierEngine](c.earlierPath())
	return earlier, err == nil && earlier.PutBack && earlier.Series == c.recordedSeries()
}

// findEarlier prefers the usual search to the remembered path, so that patch upgrades keep working.
func (c *Config) findEarlier(ctx context.Context, earlier earlierEngine) (install.Install, error) {
	if in, err := install.Find(ctx, install.Options{Basedir: c.Engine.Basedir, Series: earlier.Series}); err == nil {
		return in, nil
	}
	return install.Find(ctx, install.Options{Basedir: earlier.Server, Series: earlier.Series})
}
