package drill

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"regexp"
	"time"
)

const (
	// storeFaultEvery is the mean time between two faults of the backup target.
	storeFaultEvery = 4 * time.Second
	// backupTimeout is how long backups may take to catch up after the faults.
	backupTimeout = 5 * time.Minute
)

// backups makes the cluster under test write encrypted backups, and injects faults into the backup
// target.
type backups struct {
	*clientGroup
	c           *Cluster
	random      *rand.Rand
	target, key string
	since       time.Time // start of the period that the backups must cover; every later point in time must be restorable
	faults      int       // number of injected faults; this field and err may be read only after Stop
	err         error
}

// startBackups configures backups, waits for the first full backup and starts the faults.
func startBackups(ctx context.Context, c *Cluster, seed uint64) (*backups, error) {
	b := &backups{c: c, random: Env{Seed: seed}.random("backups"), target: c.path("target"), key: c.path("backup.key")}
	if err := errors.Join(os.Mkdir(c.path("volume"), 0o750), os.Mkdir(c.path("mountpoint"), 0o750), b.mount("volume")); err != nil {
		return nil, err
	}
	out, err := c.Run(ctx, "backup", "key", b.key)
	if err != nil {
		return nil, err
	}
	public := regexp.MustCompile(`\bage1\w{50,}`).FindString(out)
	limited, cancel := context.WithTimeout(ctx, startTimeout)
	defer cancel()
	err = Eventually(limited, func() error {
		_, err := c.Run(ctx, "config", "set", "backup.verify", "0s", "backup.public_key", public, "backup.target", b.target)
		return err
	})
	if err == nil {
		err = b.await(ctx, time.Now())
	}
	if err != nil {
		return nil, fmt.Errorf("start backups: %w", err)
	}
	b.since, b.clientGroup = time.Now(), newClientGroup(ctx)
	b.wg.Go(b.injectFaults)
	return b, nil
}

// await waits until the backup status reports that the given point in time can be restored.
func (b *backups) await(ctx context.Context, at time.Time) error {
	ctx, cancel := context.WithTimeout(ctx, backupTimeout)
	defer cancel()
	return Eventually(ctx, func() error {
		wait(ctx, watchInterval)
		st, err := b.c.Status(ctx)
		if restorable, _ := st.BackupRestorable(); err == nil && (!restorable || !st.LatestRestorePoint().After(at)) {
			err = errors.New("the status does not report current backups")
		}
		return err
	})
}

// injectFaults injects each kind of backup target fault once, in random order, and repeats this
// until Stop is called.
func (b *backups) injectFaults() {
	faults := []func() error{
		func() error { return b.unmount("mountpoint") },
		func() error { return b.unmount("missing") },
		b.loseLogObject, b.damageFullBackup, b.requestFullBackup,
	}
	for {
		for _, n := range b.random.Perm(len(faults)) {
			b.pause()
			if b.ctx.Err() != nil {
				return
			}
			if b.err = faults[n](); b.err != nil {
				return
			}
			b.faults++
		}
	}
}

func (b *backups) pause() { wait(b.ctx, time.Duration(b.random.Int64N(int64(2*storeFaultEvery)))) }

// mount atomically points the backup target, which is a symbolic link, at the given directory.
func (b *backups) mount(dir string) error {
	if err := os.Symlink(dir, b.target+".new"); err != nil {
		return err
	}
	return os.Rename(b.target+".new", b.target)
}

func (b *backups) unmount(leaving string) error {
	err := b.mount(leaving)
	b.pause()
	return errors.Join(err, b.mount("volume"))
}

func (b *backups) objects(folder string) []string {
	paths, _ := filepath.Glob(filepath.Join(b.target, "*", folder, "0*")) // the pattern is valid
	return paths
}

// loseLogObject deletes one of the five newest pieces of the archived log from the backup target.
// The loss is recoverable, because the members can upload that piece again.
func (b *backups) loseLogObject() error {
	paths := b.objects("log")
	if len(paths) == 0 {
		return errors.New("the target has no log")
	}
	return os.RemoveAll(paths[len(paths)-1-b.random.IntN(min(len(paths), 5))])
}

// damageFullBackup overwrites a few bytes of the newest full backup, without telling the cluster.
// If fewer than two full backups exist, it requests a new full backup instead.
func (b *backups) damageFullBackup() error {
	manifests := b.objects("copies")
	if len(manifests) < 2 {
		return b.requestFullBackup()
	}
	dir, name := filepath.Split(manifests[len(manifests)-1])
	f, err := os.OpenFile(filepath.Join(dir, "..", "data", name+".00000001"), os.O_WRONLY, 0)
	if err != nil {
		return err
	}
	_, err = f.WriteAt([]byte("damaged"), b.random.Int64N(1<<20))
	return errors.Join(err, f.Close())
}

func (b *backups) requestFullBackup() error {
	_, _ = b.c.Run(b.ctx, "backup", "now") // the error is ignored: the command is refused while the cluster is down
	return nil
}
