package recovery

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/phxsql/phxsql/internal/admin/config"
	"github.com/phxsql/phxsql/internal/lab/drill"
	"github.com/phxsql/phxsql/internal/lab/launch"
	"github.com/phxsql/phxsql/internal/platform/identity"
	"github.com/phxsql/phxsql/internal/recovery/archive"
	"github.com/phxsql/phxsql/test/e2e/fixture"
)

// changeKey usually sets a new key, and otherwise the first one or none.
func (h *history) changeKey() {
	switch h.random.IntN(6) {
	case 0:
		h.keys = append(h.keys, h.keys[0])
	case 1:
		h.keys = append(h.keys, backupKey{public: config.NoKey})
	default:
		h.newKey()
	}
	h.command("config", "set", "backup.public_key", h.keys[len(h.keys)-1].public)
}

// changeTarget moves the backups to a new target, or back to the first one.
func (h *history) changeTarget() {
	if h.target != h.targets[0] {
		h.useTarget(h.targets[0])
	} else {
		h.useTarget(h.newTarget(h.random.IntN(targetKinds)))
	}
}

func (h *history) useTarget(t *backupTarget) {
	h.target = t
	h.command("config", "set", "backup.target", t.location)
}

// sender returns the member that archives the log in the current target.
func (h *history) sender() (sender *drill.Node) {
	h.await("backups have stopped", func() error {
		for _, sender = range h.Nodes {
			if m, err := sender.Self(h.ctx); err == nil && m.Backup != nil && m.Backup.Target == h.target.location && m.Backup.Through > 0 {
				return nil
			}
		}
		return errors.New("no member archives the log")
	})
	return sender
}

// cutOffSender denies the sender access. That needs a bucket, because all nodes see the same directories.
func (h *history) cutOffSender() {
	if h.target.kind == directory {
		h.useTarget(h.newTarget(plainBucket))
	}
	h.cutOff.Store(int64(h.sender().ID))
}

// replaceMember replaces a lost machine. Every other new one has no access to buckets.
func (h *history) replaceMember() {
	old, id := pick(h, h.Nodes), h.Nodes[len(h.Nodes)-1].ID+1
	if h.random.IntN(2) == 0 {
		h.cutOff.Store(int64(id))
	}
	h.connect(fixture.OtherNode(h.Cluster, old))
	fixture.NoError(h.T, errors.Join(h.Forget(old), os.RemoveAll(old.Dir())))
	fixture.AwaitServing(h.T, h.Cluster)
	members := fmt.Sprintf("%d voter, %d voter, %d voter", h.Nodes[0].ID, h.Nodes[1].ID, id)
	fixture.JoinNode(h.T, h.Cluster, id, members, "--replace", fmt.Sprint(old.ID))
	fixture.AwaitServing(h.T, h.Cluster)
}

// restartSender stops or kills the sender, and starts it again.
func (h *history) restartSender() {
	n := h.sender()
	h.connect(fixture.OtherNode(h.Cluster, n))
	if h.random.IntN(2) == 0 {
		fixture.NoError(h.T, n.Stop(h.ctx))
	}
	fixture.NoError(h.T, errors.Join(n.KillAll(), n.Start()))
	fixture.AwaitServing(h.T, h.Cluster)
}

func (h *history) killMaster() {
	n := fixture.Master(h.T, h.Cluster, h.ctx)
	h.connect(fixture.OtherNode(h.Cluster, n))
	fixture.NoError(h.T, errors.Join(n.KillAll(), n.Start()))
	fixture.AwaitServing(h.T, h.Cluster)
}

// switchOver promotes the sender, which then passes the backups on.
func (h *history) switchOver() {
	to := h.sender()
	if to == fixture.Master(h.T, h.Cluster, h.ctx) {
		to = fixture.OtherNode(h.Cluster, to)
	}
	h.command("switchover", "--to", fmt.Sprint(to.ID))
	fixture.AwaitServing(h.T, h.Cluster)
}

func (h *history) rotateSecret() {
	files := []string{filepath.Join(filepath.Dir(h.Nodes[0].Config()), launch.SecretName)}
	for _, n := range h.Nodes {
		files = append(files, n.SecretFile)
	}
	files = slices.Compact(files) // the founders share the first file
	path := filepath.Join(h.TempDir(), "secret")
	old, err1 := identity.LoadSecret(files[0])
	fresh, err2 := identity.CreateSecret(path)
	text, err3 := os.ReadFile(path)
	fixture.NoError(h.T, errors.Join(err1, err2, err3))
	for _, file := range files {
		fixture.NoError(h.T, errors.Join(os.Rename(file, file+identity.SecondSuffix), os.WriteFile(file, text, 0o600)))
	}
	fixture.AwaitSecrets(h.T, h.ctx, h.Cluster, fresh.Fingerprint(), old.Fingerprint())
	for _, file := range files {
		fixture.NoError(h.T, os.Remove(file+identity.SecondSuffix))
	}
	fixture.NoError(h.T, h.Reconnect())
	fixture.AwaitSecrets(h.T, h.ctx, h.Cluster, fresh.Fingerprint())
}

// expire applies a retention period that ends at a later full backup. It calls the sender's function for
// that, because backup.keep is at least an hour.
func (h *history) expire() {
	h.awaitArchive("no second full backup is made", func(v *archive.Inventory) bool {
		if len(v.FullBackups) == 1 && !h.isCopying() {
			_, _ = h.Cluster.Run(h.ctx, "backup", "now") // a change of the sender refuses or cancels the request
		}
		return len(v.FullBackups) > 1
	})
	h.target.horizon = pick(h, h.observe().FullBackups[1:]).Completed
	r := archive.Retention{Horizon: h.target.horizon, Deleted: func(c archive.FullBackup) { h.Log("expired:", c.ID) }}
	if err := h.target.archive.Sweep(h.ctx, r, time.Now()); h.target.kind != lockedBucket || !errors.Is(err, archive.ErrLocked) {
		fixture.NoError(h.T, err)
	}
}

func (h *history) isCopying() bool {
	m, err := h.sender().Self(h.ctx)
	return err == nil && m.Backup != nil && m.Backup.FullBackupProgress != nil
}

// flashback undoes an update of all payouts. One of them was changed later, and ended at the mistake's value.
func (h *history) flashback() {
	id, wrong := h.random.IntN(len(shopState{}.payouts)), 100+h.random.IntN(1e6)
	h.app.changePayout(id, wrong, func() {
		gtid := h.mistake("shop.payouts", fmt.Sprint("UPDATE shop.payouts SET amount = ", wrong))[0]
		for _, amount := range []int{0, wrong} {
			h.exec(fmt.Sprintf("UPDATE shop.payouts SET amount = %d WHERE id = %d", amount, id))
		}
		h.command("undo", gtid, "--partial", "--yes")
	})
}

func (h *history) restoreBeside() {
	h.awaitBackups()
	h.restoreCopy(h.T, pick(h, h.retained(h.target)))
}

// testRestore lets the cluster restore its newest backup, once the sender has settled.
func (h *history) testRestore() {
	h.awaitBackupWithCurrentKey()
	h.awaitBackups()
	h.await("the master keeps sending the backups", func() error {
		if m, err := fixture.Master(h.T, h.Cluster, h.ctx).Self(h.ctx); err != nil || m.Backup != nil {
			return errors.Join(err, errors.New("only a follower runs test restores"))
		}
		return nil
	})
	h.sender()
	h.Log(strings.TrimSpace(h.command("backup", "test-restore", "--wait")))
}
