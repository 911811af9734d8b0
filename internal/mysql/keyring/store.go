package keyring

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"github.com/phxsql/phxsql/internal/platform/datadir"
	"github.com/phxsql/phxsql/internal/platform/hint"
)

const (
	// volumeWait is how long mysqld waits for the key directory, if the node can do without it.
	volumeWait = 2 * time.Second
	// longVolumeWait applies otherwise. It is shorter than the default of fs.lease-break-time.
	longVolumeWait = 30 * time.Second
)

// store makes a keyring durable. It writes to the key directory. If that fails or takes too long, it writes the pending
// file instead. While that file exists, it gets every change, so it is never older than the key directory.
type store struct {
	path, record, pendingFile string
	writes                    datadir.Bounded // all writes to the key directory

	mu      sync.Mutex // never held during an access to the key directory
	keys    Keys       // replaced, and never modified
	version int        // counts the changes of keys
	pending bool
	durable Keys // InnoDB keys that the key directory has even after a power failure
}

// loadStore reads the keys, and checks that they include all recorded ones.
func loadStore(path, serverDir string) (*store, error) {
	s := &store{path: path, record: filepath.Join(serverDir, RecordName), pendingFile: filepath.Join(serverDir, pendingName), writes: datadir.NewBounded()}
	recorded, _, err := datadir.Load[fingerprints](s.record)
	if err != nil {
		return nil, hint.Add(fmt.Errorf("%w: it cannot be checked: %w", ErrUnusable, err), "if the keyring is the current one, remove "+s.record)
	}
	needed := recorded.innoDB() // release 1.4 also records other keys
	s.keys, err = read(path)
	if errors.Is(err, fs.ErrNotExist) && len(needed) == 0 {
		return s, nil
	}
	if err != nil {
		return nil, unusable(err)
	}
	for i, k := range s.keys.InnoDB() {
		if i == 0 || needed.has(k) { // a killed process may not have synced the newest key; the record may be lost with the data
			s.durable = append(s.durable, k)
		}
	}
	switch newer, sealer, err := readPending(s.pendingFile, s.keys); {
	case err == nil:
		s.keys = newer.withMissing(s.keys)
		s.pending, s.durable = true, Keys{sealer}
	case !errors.Is(err, fs.ErrNotExist):
		return nil, unusable(err)
	}
	if err := needed.check(path, s.keys); err != nil {
		return nil, unusable(err)
	}
	return s, nil
}

func unusable(err error) error {
	return hint.Add(fmt.Errorf("%w: %w", ErrUnusable, err),
		"the data is unchanged; mount or restore this node's current encryption.key_dir, or replace the member if that is lost")
}

func (s *store) current() Keys {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.keys
}

// verify returns ErrUnusable if the key directory has the wrong content, and another error if it cannot be read.
func (s *store) verify() error {
	s.mu.Lock()
	needed := s.durable.fingerprints()
	s.mu.Unlock()
	keys, err := read(s.path)
	switch missing := errors.Is(err, fs.ErrNotExist); {
	case missing && len(needed) == 0:
		return nil
	case missing || errors.Is(err, ErrMalformed):
		return unusable(err)
	case err != nil:
		return err
	}
	if err := needed.check(s.path, keys); err != nil {
		return unusable(err)
	}
	return nil
}

// recorded reports whether the record is complete. It is not after a crash during save, or before the first one.
func (s *store) recorded() bool {
	recorded, found, _ := datadir.Load[fingerprints](s.record) // an unreadable record is replaced
	return found && maps.Equal(recorded.innoDB(), s.current().fingerprints())
}

// writeRecord records the InnoDB keys.
func (s *store) writeRecord(keys Keys) error {
	needed := keys.fingerprints()
	if recorded, found, _ := datadir.Load[fingerprints](s.record); found && maps.Equal(recorded, needed) {
		return nil
	}
	return datadir.Save(s.record, needed)
}

// save durably replaces the keys, and then the record, which therefore never names a key that a crash has lost. Its
// calls must not overlap.
func (s *store) save(keys Keys) error {
	s.mu.Lock()
	pending := s.pending
	_, canDefer := s.sealerOf(keys)
	s.mu.Unlock()
	wait := longVolumeWait
	if canDefer {
		wait = volumeWait
	}
	var failure error
	if !pending {
		failure = s.writes.Run(context.Background(), wait, func() error { return s.write(keys) })
	}
	pending = pending || failure != nil
	if err := s.replace(keys, pending); err != nil {
		return errors.Join(failure, err)
	}
	return s.writeRecord(keys)
}

// replace makes the keys the current ones. If the key directory lacks them, it first writes the pending file.
func (s *store) replace(keys Keys, pending bool) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if pending {
		sealer, found := s.sealerOf(keys)
		if !found {
			return errors.New("the first key must be stored in the key directory")
		}
		s.pending = true // even a failed write can have replaced the file
		if err := writePending(s.pendingFile, keys, sealer); err != nil {
			return err
		}
	}
	s.keys = keys
	s.version++
	return nil
}

// sealerOf returns the newest key that the key directory has both now and after a flush of the keys. The caller holds s.mu.
func (s *store) sealerOf(keys Keys) (Key, bool) {
	kept := keys.fingerprints()
	for _, k := range slices.Backward(s.durable) {
		if kept.has(k) {
			return k, true
		}
	}
	return Key{}, false
}

// write replaces the file in the key directory, unless another node's volume, or none, is mounted there.
func (s *store) write(keys Keys) error {
	text, err := keys.encode()
	if err != nil {
		return err
	}
	if err := s.verify(); err != nil {
		return err
	}
	if err := datadir.WriteFileWithMode(s.path, text, 0o600, datadir.DefaultGroup); err != nil {
		return err
	}
	s.mu.Lock()
	s.durable = keys.InnoDB()
	s.mu.Unlock()
	return datadir.Remove(s.path + announcedSuffix) // from release 1.3, whose mysqld wrote here
}

func (s *store) flush(ctx context.Context) error {
	s.mu.Lock()
	pending := s.pending
	s.mu.Unlock()
	if !pending {
		return nil
	}
	return s.writes.Run(ctx, longVolumeWait, func() (err error) {
		for done := false; !done && err == nil; {
			done, err = s.flushVersion()
		}
		return err
	})
}

// flushVersion writes the current keys to the key directory, and reports whether they are still current.
func (s *store) flushVersion() (done bool, err error) {
	s.mu.Lock()
	keys, version := s.keys, s.version
	pending := s.pending
	s.mu.Unlock()
	if !pending {
		return true, nil
	}
	if err := s.write(keys); err != nil {
		return false, err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.version != version {
		return false, nil
	}
	err = datadir.Remove(s.pendingFile)
	s.pending = err != nil
	return true, err
}
