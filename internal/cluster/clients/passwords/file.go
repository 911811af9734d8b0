package passwords

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strconv"

	"github.com/phxsql/phxsql/internal/platform/datadir"
	"github.com/phxsql/phxsql/internal/platform/identity"
	"github.com/phxsql/phxsql/internal/platform/keystore"
	"github.com/phxsql/phxsql/internal/proxy/authcache"
)

// The cache is stored in segments, so that a change rewrites only one small file, and a removed password still leaves the
// disk at once. The first segment is the file "passwords", in which earlier releases store all records. The others
// are "passwords.d/1" and so on. Each is a JSON array of records, encrypted with the cluster's secret and the node's keys.

const (
	passwordsFile   = "passwords"
	segmentsDir     = "passwords.d"
	passwordsLabel  = "client passwords file"
	usersPerSegment = 128
)

// files is the stored form of a cache. It is not safe for concurrent use.
type files struct {
	path   string // of the first segment
	dir    string // of the others
	secret *identity.Secret
	keys   *keystore.Store

	segments  [][]string // the users of each segment
	segmentOf map[string]int
	outdated  map[int]bool // the segments that differ from their files
}

func newFiles(dir string, secret *identity.Secret, keys *keystore.Store) *files {
	return &files{
		path: filepath.Join(dir, passwordsFile), dir: filepath.Join(dir, segmentsDir), secret: secret, keys: keys,
		segments: [][]string{nil}, segmentOf: map[string]int{}, outdated: map[int]bool{},
	}
}

func (f *files) pathOf(segment int) string {
	if segment == 0 {
		return f.path
	}
	return filepath.Join(f.dir, strconv.Itoa(segment))
}

// load merges the readable files into a cache. The next call of store rewrites or removes all files.
func (f *files) load(cache *authcache.Cache) (failure error) {
	entries, _ := os.ReadDir(f.dir) // a small cache has no such directory
	for _, entry := range entries {
		n, err := strconv.ParseUint(entry.Name(), 10, 16)
		for err == nil && len(f.segments) <= int(n) {
			f.segments = append(f.segments, nil)
		}
	}
	for segment := range len(f.segments) {
		records, err := f.read(segment)
		if !errors.Is(err, fs.ErrNotExist) {
			failure = errors.Join(failure, err)
		}
		cache.Merge(records)
		for _, r := range records {
			f.place(r.User, segment)
		}
	}
	f.invalidate()
	return failure
}

// place returns the segment of a user. A new user gets the first segment with room, beginning at the given one.
func (f *files) place(user string, first int) int {
	segment, known := f.segmentOf[user]
	if known {
		return segment
	}
	for segment = first; segment < len(f.segments) && len(f.segments[segment]) == usersPerSegment; {
		segment++
	}
	if segment == len(f.segments) {
		f.segments = append(f.segments, nil)
	}
	f.segments[segment] = append(f.segments[segment], user)
	f.segmentOf[user] = segment
	return segment
}

// invalidate makes the next call of store rewrite all files.
func (f *files) invalidate() {
	for segment := range f.segments {
		f.outdated[segment] = true
	}
}

// note takes the changes of the cache. It must also be called while no files are stored.
func (f *files) note(cache *authcache.Cache) {
	for _, user := range cache.TakeUnstored() {
		segment := f.place(user, 0)
		f.outdated[segment] = true
		if len(cache.RecordsOf(user)) == 0 {
			f.segments[segment] = slices.DeleteFunc(f.segments[segment], func(u string) bool { return u == user })
			delete(f.segmentOf, user)
		}
	}
}

// store writes the outdated segments. After a failure, the next call tries again.
func (f *files) store(cache *authcache.Cache) error {
	for segment, users := range slices.Backward(f.segments) { // records that overflow a segment are written before they leave it
		if !f.outdated[segment] {
			continue
		}
		if err := f.write(segment, cache.RecordsOf(users...)); err != nil {
			return fmt.Errorf("write passwords: %w", err)
		}
		delete(f.outdated, segment)
	}
	return nil
}

// remove deletes all files.
func (f *files) remove() error {
	f.invalidate()
	return errors.Join(os.RemoveAll(f.path), os.RemoveAll(f.path+".new"), os.RemoveAll(f.dir))
}

func (f *files) write(segment int, records []authcache.Record) error {
	path := f.pathOf(segment)
	if segment > 0 && len(records) == 0 {
		return os.RemoveAll(path)
	}
	text, err := json.Marshal(records)
	if err != nil {
		return err
	}
	sealed, err := f.secret.Seal(passwordsLabel, text)
	if err == nil && segment > 0 {
		err = os.MkdirAll(f.dir, 0o700)
	}
	if err != nil {
		return err
	}
	return datadir.ReplaceThrough(f.path+".new", path, 0o600, datadir.Content(f.keys.Seal(sealed)))
}

func (f *files) read(segment int) ([]authcache.Record, error) {
	sealed, err := os.ReadFile(f.pathOf(segment))
	if err == nil {
		sealed, err = f.keys.Unseal(sealed)
	}
	if err != nil {
		return nil, fmt.Errorf("read passwords: %w", err)
	}
	text, err := f.secret.Open(passwordsLabel, sealed)
	if err != nil {
		return nil, err
	}
	var records []authcache.Record
	if err := json.Unmarshal(text, &records); err != nil {
		return nil, fmt.Errorf("read passwords: %w", err)
	}
	return records, nil
}
