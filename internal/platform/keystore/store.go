// Package keystore encrypts the files that a node itself writes. MySQL's files use MySQL's keyring.
//
// Files are encrypted with data keys. These are stored in the data directory, encrypted with a master key that
// is stored in the key directory. The formats are in docs/internals/keystore.md.
//
// Invariants:
//
//   - A key is durable before anything is encrypted with it.
//   - A master key is deleted only when the data directory durably refers to its successor, and never by a copy of
//     that directory.
//   - A missing or wrong key is ErrKey, never damage, and nothing is changed.
package keystore

import (
	"cmp"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sys/unix"

	"github.com/phxsql/phxsql/internal/platform/datadir"
	"github.com/phxsql/phxsql/internal/platform/hint"
	"github.com/phxsql/phxsql/wal"
)

// ErrKey means that data is encrypted with a key that is not available.
var ErrKey = errors.New("the encryption key is not available")

// Store holds the keys of a data directory. A nil *Store stands for a directory without encryption: its methods
// write and accept only plain text. It is safe for concurrent use.
type Store struct {
	dataDir string

	rotating sync.Mutex
	state    atomic.Pointer[state]
}

// state is immutable.
type state struct {
	datadir.Encryption
	keys keyList
}

// Read returns the keys of a data directory, or nil if it is not encrypted yet. It changes nothing.
func Read(dataDir, keyDir string) (*Store, error) {
	record, err := datadir.ReadEncryption(dataDir)
	if record == nil {
		return nil, err
	}
	if keyDir == "" {
		return nil, hint.Add(fmt.Errorf("open %s: %w: the directory is encrypted, and encryption.key_dir is not set", dataDir, ErrKey),
			"set it again; it was "+record.KeyDir+". Encryption cannot be turned off on an existing node")
	}
	record.KeyDir = keyDir
	master, err := readMaster(dataDir, *record)
	if err != nil {
		return nil, err
	}
	keys, err := unwrap(master, record.DataKeys)
	if err != nil {
		return nil, hint.Add(fmt.Errorf("open %s: %w: the data keys in node.json are invalid", dataDir, ErrKey), "restore that file, or replace this node")
	}
	s := &Store{dataDir: dataDir}
	s.state.Store(&state{*record, keys})
	return s, nil
}

// Find is like Read, for tools. An empty keyDir means the directory that the node has used last.
func Find(dataDir, keyDir string) (*Store, error) {
	record, err := datadir.ReadEncryption(dataDir)
	if record == nil {
		return nil, err
	}
	return Read(dataDir, cmp.Or(keyDir, record.KeyDir))
}

// Open is like Read, for the process that has claimed the data directory. If keyDir is set, it creates the
// first keys. It writes to the key directory only then.
func Open(dataDir, keyDir string) (*Store, error) {
	s, err := Read(dataDir, keyDir)
	if err != nil || keyDir == "" {
		return nil, err
	}
	if s != nil {
		return s, s.resume()
	}
	if err := makeKeyDir(keyDir); err != nil {
		return nil, err
	}
	s = &Store{dataDir: dataDir}
	return s, s.addKeys(state{Encryption: datadir.Encryption{KeyDir: keyDir}})
}

// resume records where the keys are. It usually writes nothing, so a node can start on a full disk.
func (s *Store) resume() error {
	if err := datadir.Sync(s.dataDir); err != nil {
		return fmt.Errorf("make the data keys durable: %w", err)
	}
	stored, err := datadir.ReadEncryption(s.dataDir)
	if now := s.state.Load(); stored != nil && stored.KeyDir != now.KeyDir {
		return s.commit(*now)
	}
	return err
}

// AdoptOwnerless makes this data directory the owner of a master key that has none, because release 1.3
// has created it. Rotate then deletes that key.
func (s *Store) AdoptOwnerless() error {
	if s == nil {
		return nil
	}
	s.rotating.Lock()
	defer s.rotating.Unlock()
	next := *s.state.Load()
	if next.Owner != "" {
		return nil
	}
	next.Owner = identify(s.dataDir)
	return s.commit(next)
}

// identify distinguishes a directory from its copies and mounted snapshots.
func identify(dir string) string {
	var st unix.Stat_t
	path, err := filepath.EvalSymlinks(dir)
	if err == nil {
		path, err = filepath.Abs(path)
	}
	if err != nil || unix.Stat(path, &st) != nil {
		return ""
	}
	return fmt.Sprintf("%s:%d", path, st.Ino)
}

// InheritedKey returns the file of the master key if another data directory has created it, and otherwise "". That
// directory may still exist, so Rotate does not delete the file.
func (s *Store) InheritedKey() string {
	if now := s.state.Load(); now.Owner == "" || now.Owner != identify(s.dataDir) {
		return masterPath(now.KeyDir, now.Master)
	}
	return ""
}

// FinishRotation deletes the master key that an interrupted rotation has left, if any.
func (s *Store) FinishRotation() error {
	s.rotating.Lock()
	defer s.rotating.Unlock()
	return s.deleteRetired()
}

// Rotate replaces the master key, and adds a data key for everything that is written from now on. It passes
// that key to the log.
func (s *Store) Rotate(log *wal.Log) error {
	if s == nil {
		return errors.New("rotate keys: encryption.key_dir is not set")
	}
	s.rotating.Lock()
	defer s.rotating.Unlock()
	if err := s.verify(); err != nil { // a new key must not be written to the mount point of a missing volume
		return err
	}
	if err := s.deleteRetired(); err != nil {
		return err
	}
	if err := s.addKeys(*s.state.Load()); err != nil {
		return err
	}
	return errors.Join(log.Rotate(s.keys().current().secret), s.deleteRetired())
}

func (s *Store) addKeys(next state) error {
	master := randomKey()
	if err := writeMaster(next.KeyDir, master); err != nil {
		return err
	}
	next.keys = append(slices.Clone(next.keys), randomKey())
	next.DataKeys = next.keys.wrap(master)
	here := identify(s.dataDir)
	if next.Owner == here && here != "" {
		next.Retired = next.Master
	}
	next.Master, next.Owner = master.name(), here
	next.Since = time.Now().UTC().Truncate(time.Second)
	return s.commit(next)
}

func (s *Store) deleteRetired() error {
	next := *s.state.Load()
	if next.Retired == "" {
		return nil
	}
	if err := datadir.Remove(masterPath(next.KeyDir, next.Retired)); err != nil {
		return fmt.Errorf("delete the previous master key: %w", err)
	}
	next.Retired = ""
	return s.commit(next)
}

func (s *Store) commit(next state) error {
	if err := datadir.WriteEncryption(s.dataDir, next.Encryption); err != nil {
		return err
	}
	s.state.Store(&next)
	return nil
}

// Verify returns an error if the node could not start again, because its master key has disappeared.
func (s *Store) Verify() error {
	if s == nil {
		return nil
	}
	s.rotating.Lock()
	defer s.rotating.Unlock()
	return s.verify()
}

func (s *Store) verify() error {
	_, err := readMaster(s.dataDir, s.state.Load().Encryption)
	return err
}

// Since returns when the current keys were created.
func (s *Store) Since() time.Time {
	if s == nil {
		return time.Time{}
	}
	return s.state.Load().Since
}

// LogKeys returns the value of wal.Options.Keys.
func (s *Store) LogKeys() (keys []wal.Key) {
	for _, k := range s.keys() {
		keys = append(keys, k.secret)
	}
	return keys
}

func (s *Store) keys() keyList {
	if s == nil {
		return nil
	}
	return s.state.Load().keys
}
