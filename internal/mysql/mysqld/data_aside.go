package mysqld

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"time"

	"github.com/phxsql/phxsql/internal/platform/datadir"
	"github.com/phxsql/phxsql/internal/platform/telemetry"
)

// If the server cannot run on its data, the data directory is renamed to data.old and replaced with
// an empty data directory. The replicated log or a clone then fills the new directory. The
// directories are swapped only after the server has started successfully on the empty one. That
// test shows that the old data caused the failure, and not the machine.
//
// Replacement data is unverified until MarkVerified is called. Until then, the original data stays
// in data.old, even if the unverified data must be replaced too. In that case the unverified data
// is deleted or, if it was found to be wrong, moved to data.refused for inspection. data.refused
// holds only the most recently rejected data.

// freshSize is the disk space needed for a new data directory and for starting the server on it
// once as a test.
const freshSize = 256 << 20

// keepName is the name of a file that marks a replaced data directory as retained for inspection.
// Such a directory stays until an operator removes it. If the current data is later replaced as
// well, the marked directory is renamed to data.old.TIME to make room.
const keepName = "phxsql-keep"

// SetAside replaces unusable data with an empty data directory. The server must be stopped.
// SetAside first tries to start the server on the new directory, and changes nothing if that start
// fails.
func (s *Server) SetAside(ctx context.Context) error {
	s.work.Lock()
	defer s.work.Unlock()
	if s.PID() != 0 {
		return fmt.Errorf("set data aside: %w", ErrRunning)
	}
	if err := s.cfg.killOrphans(ctx); err != nil {
		return fmt.Errorf("set data aside: %w", err)
	}
	if err := s.cfg.checkFreeSpace(freshSize); err != nil {
		return fmt.Errorf("set data aside: %w", err)
	}
	if err := s.tryFresh(ctx); err != nil {
		_ = os.RemoveAll(s.cfg.path(dataNewName)) // an error is harmless: the next attempt begins by removing this directory
		return fmt.Errorf("set data aside: the server does not start with new data either: %w (hint: the data is kept; see %s)", err, s.errorLog)
	}
	if err := s.cfg.replaceData(dataNewName, false); err != nil {
		return fmt.Errorf("set data aside: %w", err)
	}
	s.forgetCrashes()
	return nil
}

// tryFresh creates a new data directory, and briefly starts the server on it. The caller holds
// s.work.
func (s *Server) tryFresh(ctx context.Context) error {
	if err := s.cfg.makeFresh(ctx, s.runInit, true); err != nil {
		return err
	}
	fresh := s.cfg.path(dataNewName)
	if err := s.cfg.copyKeys(fresh); err != nil {
		return err
	}
	if err := s.prepareFiles(); err != nil {
		return err
	}
	if err := resetBinlog(fresh, s.Install().Version.Release(), s.cfg.ServerID, time.Now()); err != nil {
		return err
	}
	if err := s.run(ctx, "--datadir="+fresh); err != nil {
		return err
	}
	return s.Kill()
}

// replaceData installs the directory named by from as the data directory. Normally it first moves
// the current data to data.old. However, if the current data is unverified and data.old already
// exists, data.old holds the original data and stays unchanged. The current data is then deleted,
// or moved to data.refused if keep is true.
func (c Config) replaceData(from string, keep bool) error {
	data := c.path(dataName)
	if _, err := os.Stat(filepath.Join(data, differencesName)); err == nil {
		keep = true
	}
	if keep {
		if err := datadir.WriteFile(filepath.Join(data, keepName), nil); ignoreMissing(err) != nil {
			return fmt.Errorf("mark the old data: %w", err)
		}
	}
	_, err := os.Stat(c.path(dataOldName))
	old := err == nil
	aside := dataOldName
	switch {
	case old && c.unproved() && !keep:
		if err := c.discard(dataName); err != nil {
			return err
		}
	default:
		if old && c.unproved() {
			aside = dataRefusedName
		}
		if err := c.vacate(aside); err != nil {
			return err
		}
		if err := ignoreMissing(os.Rename(data, c.path(aside))); err != nil {
			return fmt.Errorf("move the old data aside: %w", err)
		}
	}
	if err := os.Rename(c.path(from), data); err != nil {
		return fmt.Errorf("move new data into place: %w", err)
	}
	return syncTree(data)
}

// vacate frees the name data.old or data.refused, so that the current data directory can be renamed
// to that name. Normally it deletes the directory that has the name. The exception is a data.old
// that is retained for inspection (see keepName). That directory is renamed to data.old.TIME,
// because its data differed from the master's and might be the only copy of some rows.
func (c Config) vacate(name string) error {
	if _, err := os.Stat(filepath.Join(c.path(name), keepName)); name != dataOldName || errors.Is(err, fs.ErrNotExist) {
		return c.discard(name)
	}
	to := c.path(name + "." + time.Now().UTC().Format("20060102T150405.000Z"))
	if err := os.Rename(c.path(name), to); err != nil {
		return fmt.Errorf("keep the data of an earlier rebuild: %w", err)
	}
	c.Logger.Warn("data of an earlier rebuild is kept", telemetry.KeyDir, to, telemetry.KeyHint, "remove the directory when it is no longer needed")
	return nil
}

// readMarker reads the marker file phxsql.json of a data directory.
func (c Config) readMarker(name string) (m marker, err error) {
	m, found, err := datadir.Load[marker](filepath.Join(c.path(name), markerName))
	if err == nil && !found {
		err = fmt.Errorf("read %s: %w", markerName, os.ErrNotExist)
	}
	return m, err
}

// writeMarker durably writes the marker file, which identifies dir as a data directory of this
// package.
func (c Config) writeMarker(dir string, unproved bool) error {
	return datadir.Save(filepath.Join(dir, markerName), marker{
		Format: 1, Engine: c.Install.Version.String(), Created: time.Now().UTC().Format(time.RFC3339), Unverified: unproved,
	})
}

func (c Config) unproved() bool {
	m, err := c.readMarker(dataName)
	return err == nil && m.Unverified
}
