package agent

import (
	"github.com/phxsql/phxsql/internal/admin/config"
	"github.com/phxsql/phxsql/internal/recovery/archive"
	"github.com/phxsql/phxsql/internal/recovery/diskcopy"
)

func newForkKeeper(a *Agent) (*diskcopy.Keeper, error) {
	return diskcopy.NewKeeper(diskcopy.KeeperOptions{
		Dir: a.cfg.Node.DataDir, Cluster: a.roster.Cluster(), Settings: a.journal.Settings, Change: a.settings.Change, Logger: a.log,
		Target: func() string { return a.settings.Now().Backup.Target },
		Open: func(target string) (archive.Store, error) {
			return archive.Open(target, archive.Options{CredentialsFile: a.cfg.Backup.CredentialsFile})
		},
	})
}

// config is the configuration of backups, without a target that a fork must not use.
func (b *backups) config() config.Backup {
	c := b.a.settings.Now().Backup
	if !b.a.fork.Allows(c.Target) {
		c.Target = ""
	}
	return c
}

// sends reports that this node is elected, and is not joining: a node that joins a fork first replays
// the settings of the original.
func (b *backups) sends() bool {
	_, joining := b.a.wish.Get()
	return !joining && b.elected()
}
