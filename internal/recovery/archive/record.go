package archive

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"sync"
	"time"
)

// keptVersions is the number of a record's versions that Sweep keeps for concurrent readers.
const keptVersions = 64

// writesPerName limits how often a record is written under one name in a bucket with versioning. Stores
// limit the versions of an object, but a new name for each write would fill listings with delete markers.
const writesPerName = 32

// A listing costs as much as a write, and twelve times as much as a read. A writer therefore looks for
// the versions of other writers by reading the name that would come next. Releases up to 1.3 choose
// random names, so the writer lists the versions nevertheless during contestedFor after it has begun or
// has found another writer, and at least every relistEvery.
const (
	contestedFor = time.Minute
	relistEvery  = 5 * time.Minute
)

// record is a small object whose content changes, such as the archive's Progress. It is normally
// overwritten. Once a store has refused that, or has kept the earlier content, the record continues in
// the objects NAME.versions/NUMBER-SUFFIX, and the last of them counts.
type record struct {
	store Store
	name  string

	mu     sync.Mutex // serializes accesses, and guards the following fields
	bucket *bucket    // nil for a directory, and before prepare
	// overwritten is set if a writer has found no versions. Unless the bucket has versioning, it does not look again.
	overwritten bool
	immutable   bool
	path        string    // of the current content, as of the last access
	number      uint64    // its number if it is a version; listings start there
	listed      time.Time // when the versions were last listed
	contested   time.Time // when another writer may last have been active
	own         string    // the path of the version that this writer has last created
	rewrites    int       // how often it may still be overwritten
}

func newRecord(store Store, name string) *record {
	return &record{store: store, name: name, path: name}
}

// PrepareWrites finds out whether the store, in which the archive was opened, allows overwriting. A writer
// calls it first, and again after a failure. Concurrent writers must have different names.
func (a *Archive) PrepareWrites(ctx context.Context, store Store, writer string) error {
	err := checkOverwrite(ctx, store, writer)
	immutable := errors.Is(err, errImmutable)
	if err != nil && !immutable {
		return err
	}
	b, _ := store.(*bucket)
	for _, r := range a.records() {
		if err := r.prepare(ctx, b, immutable); err != nil {
			return err
		}
	}
	return nil
}

func (a *Archive) records() []*record { return []*record{a.progress, a.testRestore, a.members} }

func (r *record) prepare(ctx context.Context, b *bucket, immutable bool) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.bucket, r.immutable = b, immutable
	r.rewrites = 0
	r.overwritten = false
	r.contested = time.Now()
	err := r.list(ctx)
	r.overwritten = err == nil && r.number == 0 && !immutable
	return err
}

func (r *record) folder() string { return r.name + ".versions" }

// versionOf returns the number in the name of a version, or 0.
func versionOf(o Object) uint64 {
	digits, _, _ := strings.Cut(o.Name, "-")
	number, err := strconv.ParseUint(digits, 10, 63)
	if err != nil {
		return 0
	}
	return number
}

// nextPath returns the path of the next version. It sorts after the random names with the same number.
func (r *record) nextPath() string { return fmt.Sprintf("%s/%020d-next", r.folder(), r.number+1) }

func (r *record) versioned() bool { return r.bucket != nil && r.bucket.versioned.Load() }

// locate finds the current content.
func (r *record) locate(ctx context.Context) error {
	if r.overwritten && !r.versioned() {
		return nil
	}
	if r.bucket != nil && time.Since(r.contested) > contestedFor && time.Since(r.listed) < relistEvery {
		if _, err := r.store.Get(ctx, r.nextPath()); errors.Is(err, ErrNotFound) {
			return nil
		}
	}
	return r.list(ctx)
}

func (r *record) list(ctx context.Context) error {
	path, number := r.name, uint64(0)
	for o, err := range r.store.List(ctx, r.folder(), fmt.Sprintf("%020d", r.number)) {
		if err != nil {
			return err
		}
		if n := versionOf(o); n > 0 {
			path, number = r.folder()+"/"+o.Name, n
		}
	}
	r.listed = time.Now()
	if path != r.path {
		r.contested = r.listed
	}
	r.path, r.number = path, number
	return nil
}

func (r *record) get(ctx context.Context) ([]byte, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if err := r.locate(ctx); err != nil {
		return nil, err
	}
	data, err := r.store.Get(ctx, r.path)
	if !errors.Is(err, ErrNotFound) || r.number == 0 {
		return data, err
	}
	if err := r.list(ctx); err != nil { // the version was deleted, and may have a successor
		return nil, err
	}
	return r.store.Get(ctx, r.path)
}

func (r *record) put(ctx context.Context, data []byte) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	versioned := r.versioned()
	switch err := r.locate(ctx); {
	case err != nil:
		return err
	case versioned && !r.immutable && r.path == r.own && r.rewrites > 0:
		r.rewrites--
	case versioned || r.immutable || r.number > 0:
		return r.putNext(ctx, data)
	}
	return r.store.Put(ctx, r.path, data)
}

func (r *record) putNext(ctx context.Context, data []byte) error {
	path, number := r.nextPath(), r.number+1
	err := r.store.Put(ctx, path, data)
	if err == nil {
		r.path, r.number = path, number
		r.own, r.rewrites = path, writesPerName-1
	} else if r.immutable && r.bucket.refused(err) && r.list(ctx) == nil && r.number >= number {
		return nil // a concurrent writer has taken the name, so its write counts as the later one
	}
	return err
}

// superseded yields the versions that can be deleted, oldest first.
func (r *record) superseded(ctx context.Context) pathSeq {
	r.mu.Lock()
	defer r.mu.Unlock()
	newest := r.number
	if newest <= keptVersions {
		return pathsOf()
	}
	return pathsWhile(ctx, r.store, r.folder(), "", func(o Object) bool { return versionOf(o)+keptVersions <= newest })
}
