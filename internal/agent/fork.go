package agent

import (
	"github.com/phxsql/phxsql/internal/admin/config"
	"github.com/phxsql/phxsql/internal/recovery/archive"
	"github.com/phxsql/phxsql/internal/recovery/diskcopy"
)

func newForkKeeper(a *Agent) (*diskcopy.ForkGuard, error) {
	return diskcopy.NewForkGuard(diskcopy.ForkGuardOptions{
		Dir: a.cfg.Node.DataDir, Cluster: a.roster.Cluster(), Settings: a.journal.Settings, Change: a.settings.Change, Logger: a.log,
		Target: func() string { return a.settings.Now().Backup.Target },
		Open: func(target string) (archive.Store, error) {
			return archive.Open(target, archive.Options{CredentialsFile: a.cfg.Backup.CredentialsFile})
		},
	})
}

// config returns the backup configuration. It clears the target if this cluster is a fork (a copy
// of another cluster) that must not write to that target.
func (b *backups) config() config.Backup {
	c := b.a.settings.Now().Backup
	if !b.a.fork.Allows(c.Target) {
		c.Target = ""
	}
	return c
}

// sends reports whether this node writes the backups: it must be the elected sender, and must have
// finished joining. While a node joins a forked cluster, it temporarily has the settings of the
// original cluster.
func (b *backups) sends() bool {
	_, joining := b.a.pendingJoin.Get()
	return !joining && b.elected()
}
