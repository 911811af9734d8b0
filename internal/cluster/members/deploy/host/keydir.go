package host

import (
	"context"
	"errors"
	"path/filepath"

	"github.com/phxsql/phxsql/internal/admin/config"
	"github.com/phxsql/phxsql/internal/cluster/members/setup"
)

// checkKeyVolume refuses to put keys on the volume of the data, as would happen on a new host that lacks a mount.
// A member that has its keys there already reports that itself. It also refuses to put keys on a tmpfs.
func (v *Verdict) checkKeyVolume(t *trial, c *config.Config) {
	isNew := t.Node != nil || t.changes(config.KeyDirKey)
	if why := c.SharedKeyVolume(); why != "" && isNew && !t.SharedVolume && !c.Encryption.AcceptSharedVolume {
		v.fault(why, config.SharedVolumeHint)
	}
	if why := c.VolatileKeyVolume(); why != "" && isNew {
		v.fault(why, config.VolatileVolumeHint)
	}
}

// checkNewKeyDir examines a key directory that a member is about to get. If the service cannot use it before root
// has provided it, the trial gets a temporary one.
func (v *Verdict) checkNewKeyDir(t *trial, c *config.Config) {
	dir := c.Encryption.KeyDir
	if dir == "" || !t.changes(config.KeyDirKey) {
		return
	}
	v.checkDirectory(t, dir)
	if !exists(dir) || isAdoptable(dir) {
		t.Values.Put(config.KeyDirKey, filepath.Join("/tmp", scratchName)) // it is only examined, and must be outside the data directory
	}
}

// provideKeyDir creates the key directory of a configuration, and makes the service wait for its volume.
func provideKeyDir(ctx context.Context, owner setup.Owner, text string) error {
	c, err := config.Parse([]byte(text))
	if err != nil || !c.Encryption.On() {
		return err
	}
	return errors.Join(owner.ProvideDir(c.Encryption.KeyDir), setup.WriteDropIn(&c), execute(ctx, "systemctl", "daemon-reload"))
}
