package config

import (
	"errors"
	"time"
)

// checkBackup checks where backups go, and whom they are encrypted for.
func (c *Config) checkBackup(k *checker) {
	k.between("backup.keep", c.Backup.Keep, time.Hour, 10*365*24*time.Hour)
	k.between("backup.interval", c.Backup.Interval, 10*time.Minute, 30*24*time.Hour)
	if c.Backup.Verify != 0 {
		k.between("backup.verify", c.Backup.Verify, time.Hour, 365*24*time.Hour)
	}
	if c.Backup.PublicKey != "" || c.Backup.Target != "" {
		_, err := ParsePublicKeys(c.Backup.PublicKey)
		k.fault("backup.public_key", err)
	}
	if c.Backup.Target != "" {
		_, err := ParseTarget(c.Backup.Target)
		k.fault("backup.target", err)
	}
}

// fault adds an error, and the hint that it has, if it is one.
func (k *checker) fault(key string, err error) {
	if err == nil {
		return
	}
	var h interface{ ErrorHint() string }
	next := ""
	if errors.As(err, &h) {
		next = h.ErrorHint()
	}
	k.add(false, key, err.Error(), next)
}
