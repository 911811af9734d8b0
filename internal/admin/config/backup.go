package config

import (
	"fmt"
	"hash/crc32"
	"os"
	"path/filepath"
	"time"

	"github.com/phxsql/phxsql/internal/platform/hint"
)

// checkBackup validates the backup schedule, target and encryption keys.
func (c *Config) checkBackup(k *checker) {
	k.between("backup.keep", c.Backup.Keep, time.Hour, 10*365*24*time.Hour)
	k.between("backup.interval", c.Backup.Interval, 10*time.Minute, 30*24*time.Hour)
	k.between("backup.log_delay", c.Backup.LogDelay, time.Second, 30*time.Second)
	c.Backup.checkSchedule(k)
	if c.Backup.Verify != 0 {
		k.between("backup.verify", c.Backup.Verify, time.Hour, 365*24*time.Hour)
	}
	if c.Backup.PublicKey != "" || c.Backup.Target != "" {
		_, err := ParsePublicKeys(c.Backup.PublicKey)
		k.fault("backup.public_key", err)
	}
	k.add(!c.Encryption.On() || c.Backup.PublicKey != NoKey, "backup.public_key",
		"must not be \"none\" with "+KeyDirKey+", because backups contain keys and rows", "generate a key with 'phxsql backup key'")
	if c.Backup.Target != "" {
		t, err := ParseTarget(c.Backup.Target)
		k.fault("backup.target", err)
		k.add(t.Bucket == nil || t.Bucket.AsOf.IsZero(), "backup.target", "has the option as_of, which makes it read-only", "use that option only to restore")
	}
}

// StagingDirOf returns the node's own subdirectory of backup.staging_dir, or "" if that setting is
// empty. Each node has a subdirectory so that nodes on one machine can share the setting.
func StagingDirOf(c *Config) string {
	if c.Backup.StagingDir == "" {
		return ""
	}
	return filepath.Join(c.Backup.StagingDir, fmt.Sprintf("%d-%08x", c.Node.ID, crc32.ChecksumIEEE([]byte(c.Node.DataDir))))
}

// stagingFaults returns the reason why backup.staging_dir cannot be used on this machine, if any.
func stagingFaults(c *Config) Faults {
	const key = "backup.staging_dir"
	dir, trial := c.Backup.StagingDir, *c
	if dir == "" {
		return nil
	}
	if fi, err := os.Stat(dir); err != nil || !fi.IsDir() {
		return Faults{{key, dir + " is not a directory", "create or mount it, owned by the user that runs the node"}}
	}
	if why, hint := dataDirFault(dir); why != "" {
		return Faults{{key, why, hint}}
	}
	trial.Node.DataDir = filepath.Join(StagingDirOf(c), "trial")
	if n := len(trial.SocketPath()); n > maxSocketPath {
		return Faults{{key, fmt.Sprintf("makes the path of a test restore's socket %d bytes long, the limit is %d", n, maxSocketPath), "use a shorter path"}}
	}
	return nil
}

// fault records err as a fault of the given configuration key, together with the hint that is
// attached to err. It does nothing if err is nil.
func (k *checker) fault(key string, err error) {
	if err != nil {
		k.add(false, key, err.Error(), hint.Of(err))
	}
}
