package keyring

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"sync/atomic"

	"golang.org/x/sys/unix"

	"github.com/phxsql/phxsql/internal/platform/datadir"
	"github.com/phxsql/phxsql/internal/platform/hint"
)

// ErrUnusable means that the keyring is missing, outdated, that of other data, or cannot be written. It says
// nothing about the data.
var ErrUnusable = errors.New("MySQL's keyring is unusable")

// These files are in the server's directory, beside its data.
const (
	// RecordName is the file with the fingerprints of the InnoDB keys that the data may need.
	RecordName = "keyring.json"
	// pendingName is the encrypted keyring, while the key directory lacks changes.
	pendingName = "keyring.pending"
	// locationName is the file with the path of the working copy's directory.
	locationName = "keyring.location"
)

// Path returns the keyring file of a key directory.
func Path(keyDir string) string { return filepath.Join(keyDir, "mysql", "keyring") }

// Ring is the exclusive use of a keyring for one server. Prepare, Guard and Close exclude each other; the other
// methods may be called at any time.
type Ring struct {
	store     *store
	working   workingCopy
	lock      *os.File
	reads     datadir.Bounded
	refusal   atomic.Pointer[error]
	stopGuard func()

	workingPath atomic.Pointer[string] // the last result of Guard
}

// Open checks the keyring of a key directory against the record in the server's directory, and locks it. The keyring may be
// missing only if the record names no keys. A refusal changes nothing, and an existing keyring is only read.
func Open(keyDir, serverDir string) (*Ring, error) {
	s, err := loadStore(Path(keyDir), serverDir)
	if err != nil {
		return nil, err
	}
	r := &Ring{store: s, reads: datadir.NewBounded(), stopGuard: func() {}}
	if r.lock, err = lockKeyDir(filepath.Dir(s.path)); err != nil {
		return nil, fmt.Errorf("%w: %w", ErrUnusable, err)
	}
	r.working = workingCopy{location: filepath.Join(serverDir, locationName), parents: []string{memoryDir, filepath.Dir(s.path)}}
	r.working.adopt()
	return r, nil
}

// lockKeyDir durably creates a directory and its parent, and locks it. It creates no further ancestors, because
// their absence can mean that a volume is not mounted.
func lockKeyDir(dir string) (*os.File, error) {
	for _, d := range []string{filepath.Dir(dir), dir} {
		_, err := os.Stat(d) // on a frozen volume, Mkdir blocks even if the directory exists
		if errors.Is(err, fs.ErrNotExist) {
			err = errors.Join(os.Mkdir(d, 0o700), datadir.Sync(filepath.Dir(d)))
		}
		if err != nil {
			return nil, err
		}
	}
	f, err := lockDir(dir)
	if err != nil {
		return nil, hint.Add(err, "another node seems to use it; give each node its own encryption.key_dir")
	}
	return f, nil
}

func lockDir(dir string) (*os.File, error) {
	f, err := os.Open(dir)
	if err != nil {
		return nil, err
	}
	if err := unix.Flock(int(f.Fd()), unix.LOCK_EX|unix.LOCK_NB); err != nil {
		_ = f.Close()
		return nil, fmt.Errorf("lock %s: %w", dir, err)
	}
	return f, nil
}

func unlockDir(f *os.File) {
	// A child process shares the descriptor until it executes its program, so closing is not enough.
	_ = unix.Flock(int(f.Fd()), unix.LOCK_UN)
	_ = f.Close() // it was only read
}

// Close unlocks the keyring, but not before a write that hangs has ended. The server must have exited.
func (r *Ring) Close() (err error) {
	r.stopGuard()
	if all := r.Keys().withMissing(r.working.keys()); len(all) > len(r.Keys()) {
		err = r.store.save(all)
	}
	if err == nil {
		r.working.remove()
	}
	r.working.unlock()
	r.store.writes.Finally(func() { unlockDir(r.lock) })
	return err
}

// Keys returns the current keys, from memory. The caller must not modify them.
func (r *Ring) Keys() Keys { return r.store.current() }

// Verify returns an error unless the key directory still has what the next Open needs. It blocks if the volume hangs.
func (r *Ring) Verify() error { return r.store.verify() }

// CheckWorkingCopy returns an error if mysqld's copy has no room for a new key.
func (r *Ring) CheckWorkingCopy() error {
	if path := r.workingPath.Load(); path != nil {
		return checkRoom(*path)
	}
	return nil
}

// Flush writes to the key directory the changes that it could not take earlier. Usually, there are none.
func (r *Ring) Flush(ctx context.Context) error { return r.store.flush(ctx) }

// Prepare checks the keyring of a stopped server, or creates it, and adds the InnoDB keys among the given ones. It refuses
// a key directory that has the wrong content, but not one that fails or hangs.
func (r *Ring) Prepare(added Keys) error {
	r.stopGuard()
	if err := r.reads.Run(context.Background(), volumeWait, r.Verify); errors.Is(err, ErrUnusable) {
		return err
	}
	keys, err := r.Keys().withMissing(r.working.keys()).with(added)
	if err == nil && (len(keys) > len(r.Keys()) || !r.store.recorded()) {
		err = r.store.save(keys)
	}
	if err != nil {
		return fmt.Errorf("%w: %w", ErrUnusable, err)
	}
	return nil
}
