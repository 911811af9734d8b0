package agent

import (
	"context"
	"time"

	"github.com/phxsql/phxsql/internal/recovery/undo"
)

// backupListTimeout limits how long the refusal of an undo waits for the backup target.
const backupListTimeout = 3 * time.Second

func newChanges(a *Agent) *undo.Changes {
	return undo.NewChanges(undo.ChangesOptions{
		Self: a.cfg.Node.ID, Journal: a.journal.Journal, Server: a.db,
		ServerVersion: a.release, Peers: a.peers, IsMaster: a.serves, Chosen: a.group.Chosen, CatchUp: a.awaitAcknowledged,
		SpoolDir: a.cfg.Node.DataDir, Writable: a.whileWritable,
		Backups: func(ctx context.Context) undo.Backups { return describeBackups(ctx, a) },
	})
}

// describeBackups returns what an undo needs to print a restore command.
func describeBackups(ctx context.Context, a *Agent) undo.Backups {
	settings := a.backups.config()
	b := undo.Backups{
		Target: a.backups.Locate(settings.Target), CredentialsFile: a.cfg.Backup.CredentialsFile, Encrypted: settings.PublicKey != "none",
		Cluster: a.roster.Cluster(), Address: a.advertised.RW,
	}
	ctx, cancel := context.WithTimeout(ctx, backupListTimeout)
	defer cancel()
	list, err := a.backups.Backups(ctx)
	if err != nil {
		return b // the command may still work from another machine
	}
	for _, c := range list.Clusters {
		if c.Self && len(c.Ranges) > 0 && (b.Since.IsZero() || c.Ranges[0].From.Before(b.Since)) {
			b.Since = c.Ranges[0].From
		}
	}
	return b
}
