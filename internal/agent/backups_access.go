package agent

import (
	"context"
	"slices"
	"time"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/cluster/peers"
	"github.com/phxsql/phxsql/internal/platform/hint"
	"github.com/phxsql/phxsql/internal/recovery/archive"
	"github.com/phxsql/phxsql/internal/recovery/backup"
	"github.com/phxsql/phxsql/paxos"
)

const (
	// directoryTimeout limits the test of a directory before backup.target is changed.
	directoryTimeout = time.Second
)

var (
	// callSeesProbe takes a backup.Probe, and returns whether the node's backup target has it.
	callSeesProbe = peers.Declare[backup.Probe, bool]("backup_sees_probe")
	// callDirectoryWritable takes a backup target, and returns false if the node cannot write to it.
	callDirectoryWritable = peers.Declare[string, bool]("backup_directory_writable")
)

func (b *backups) handleAccessCalls() {
	callSeesProbe.Handle(b.a.peers, func(ctx context.Context, _ paxos.NodeID, p backup.Probe) (bool, error) { return b.Sees(ctx, p) })
	callDirectoryWritable.Handle(b.a.peers, func(ctx context.Context, _ paxos.NodeID, target string) (bool, error) {
		return !b.a.witness() && checkDirectory(ctx, target) == nil, nil
	})
}

// checkAccess runs the backup.AccessCheck of this node until ctx ends.
func (b *backups) checkAccess(ctx context.Context) {
	backup.AccessCheck{
		Backup: b.Backup,
		Eligible: func() bool {
			_, joining := b.a.pendingJoin.Get()
			return !joining && (b.state() == api.StateFollower || b.state() == api.StateMaster)
		},
		SenderFails: func() bool {
			sender, err := b.sender()
			an, alive := b.a.peers.Alive(sender)
			return err == nil && alive && abilityOf(an.BackupAbility).Obstacle == backup.CannotArchive
		},
		AskSender: func(ctx context.Context, p backup.Probe) (seen bool, err error) {
			ctx, cancel := context.WithTimeout(ctx, peers.AskLimit)
			defer cancel()
			sender, err := b.sender()
			if err == nil {
				err = callSeesProbe.Call(ctx, b.a.peers, sender, p, &seen)
			}
			return seen, err
		},
	}.Run(ctx)
}

func checkDirectory(ctx context.Context, target string) error {
	ctx, cancel := context.WithTimeout(ctx, directoryTimeout)
	defer cancel()
	return archive.CheckDirectory(ctx, target)
}

// checkNewTarget refuses a value of backup.target that cannot work. A directory is refused only if
// all members have answered, and none of them can write to it.
func (b *backups) checkNewTarget(ctx context.Context, target string) error {
	if err := checkDirectory(ctx, target); err != nil {
		writable, unanswered := callDirectoryWritable.AskOthers(ctx, b.a.peers, target)
		if len(unanswered) == 0 && !slices.Contains(writable, true) {
			return api.Refused("backup_target", "no node can write to the backup target: "+err.Error(), hint.Of(err))
		}
	}
	return nil
}
