package config

import (
	"context"
	"errors"
	"path/filepath"

	"golang.org/x/sys/unix"

	"github.com/phxsql/phxsql/internal/mysql/install"
	"github.com/phxsql/phxsql/internal/mysql/mysqld"
)

// Server returns the configuration of the node's mysqld.
func (c *Config) Server(in install.Install) mysqld.Config {
	e := c.Engine
	return mysqld.Config{
		Install: in, Dir: filepath.Dir(c.SocketPath()), ServerID: uint32(c.Node.ID), KeyDir: c.Encryption.KeyDir,
		BufferPool: int64(e.BufferPoolSize), MaxConnections: e.MaxConnections, PerformanceSchema: e.PerformanceSchema,
		StrictFlush: e.StrictFlush, Options: e.Options,
	}
}

// ScratchKeyDir returns the key directory for a temporary copy of the node's data, or "" without encryption at rest.
func (c *Config) ScratchKeyDir(name string) string {
	if !c.Encryption.On() {
		return ""
	}
	return filepath.Join(c.Encryption.KeyDir, name)
}

// CheckEngine runs mysqld to validate the options that it would be started with. It changes
// nothing. The error is of type Faults, or install.ErrNotFound if MySQL is not installed, as on a
// witness.
func (c *Config) CheckEngine(ctx context.Context) error {
	in, err := c.FindEngine(ctx)
	if errors.Is(err, install.ErrNotFound) {
		return err
	}
	if err != nil {
		return Faults{{Key: "engine.basedir", Reason: err.Error()}}
	}
	if err := c.Server(in).Validate(ctx); err != nil {
		return Faults{{Key: "engine.options", Reason: "mysqld would not start: " + err.Error(), Hint: "correct the option"}}
	}
	return nil
}

// Running reports whether a node runs with this data directory.
func (c *Config) Running() bool {
	fd, err := unix.Open(filepath.Join(filepath.Dir(c.SocketPath()), "lock"), unix.O_RDONLY|unix.O_CLOEXEC, 0)
	if err != nil {
		return false
	}
	defer unix.Close(fd) //nolint:errcheck // the file is only read
	return errors.Is(unix.Flock(fd, unix.LOCK_SH|unix.LOCK_NB), unix.EWOULDBLOCK)
}
