package agent

import (
	"github.com/phxsql/phxsql/internal/admin/config"
	"github.com/phxsql/phxsql/internal/recovery/archive"
	"github.com/phxsql/phxsql/internal/recovery/diskcopy"
)

func newForkGuard(a *Agent) (*diskcopy.ForkGuard, error) {
	return diskcopy.NewForkGuard(diskcopy.ForkGuardOptions{
		Dir: a.cfg.Node.DataDir, Cluster: a.roster.Cluster(), Settings: a.journal.Settings, Change: a.settings.Change, Logger: a.log,
		Target: func() string { return a.settings.Now().Backup.Target },
		Open: func(target string) (archive.Store, error) {
			return a.backups.OpenOnce(target)
		},
	})
}

// config returns the backup configuration. If this cluster is a fork (a copy of another cluster)
// and must not write to the configured backup target, the returned target is empty.
func (b *backups) config() config.Backup {
	c := b.a.settings.Now().Backup
	c.PublicKey = b.keyFor(c.PublicKey)
	if !b.a.fork.Allows(c.Target) {
		c.Target = ""
	}
	return c
}

// sends reports whether this node writes the backups. The node must be elected for that task, and
// must have finished joining, because a joining node may have the wrong backup target. If the
// cluster is a fork (a copy of another cluster), a joining node temporarily has the original
// cluster's settings.
func (b *backups) sends() bool {
	_, joining := b.a.pendingJoin.Get()
	return !joining && b.elected()
}
