package archive

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"net/http"
	"time"

	"github.com/phxsql/phxsql/internal/admin/config"
)

// MaxObject is the maximum size of an object in bytes. Objects are buffered in memory.
const MaxObject = 64 << 20

// ErrNotFound means that a store has no object with the given name.
var ErrNotFound = errors.New("no such object")

// Object is an entry of a listing.
type Object struct {
	Name string // within its folder
	Size int64
	Time time.Time // when it was written, by the store's clock
}

// Store holds objects of at most MaxObject bytes. Names are slash-separated paths. A store must
// provide read-after-write consistency across all clients.
type Store interface {
	// Put writes an object atomically, replacing any object with the same name.
	Put(ctx context.Context, name string, data []byte) error
	// Get returns a whole object, or ErrNotFound.
	Get(ctx context.Context, name string) ([]byte, error)
	// List yields the objects of a folder whose names sort after the given string, in name order,
	// fetching them page by page. An error ends the sequence.
	List(ctx context.Context, folder, after string) iter.Seq2[Object, error]
	// Delete removes an object. A missing object is not an error, and a protected one is ErrLocked.
	Delete(ctx context.Context, name string) error
}

// fullHint is the hint for a store that is out of space.
const fullHint = "free space on the target; with a shorter backup.keep, old backups are deleted within an hour"

// Options configure access to a store.
type Options struct {
	// CredentialsFile holds the access keys of a bucket. It is read for every request. Without it,
	// the keys come from the environment.
	CredentialsFile string
	// Located means that the target is final. Otherwise Open applies config.LocateTarget to it.
	Located bool
	// RetryFor is how long a request to a bucket is repeated after a transient failure.
	RetryFor time.Duration
	// OnRetry, if set, is called with the error before each retry. After the last retry, it is
	// called with nil.
	OnRetry func(error)
	// InUse, if set, reports whether backups have been written to this target before. If so, and
	// the target directory now has no backups, its file system is presumably not mounted. Every
	// operation then fails.
	InUse func() bool
	// Now, if set, returns the time and whether a majority of the members agrees on it. Only then
	// does a listing delete the temporary files that a crash has left in a directory.
	Now func() (time.Time, bool)
	// Requests, if set, counts the requests to a bucket.
	Requests *RequestCounter
	// Transport, if set, carries the requests to a bucket instead of the network.
	Transport http.RoundTripper
}

// Open returns the store that a target names, without accessing it.
func Open(target string, o Options) (Store, error) {
	if !o.Located {
		target = config.LocateTarget(target)
	}
	t, err := config.ParseTarget(target)
	if err != nil {
		return nil, err
	}
	if t.Bucket == nil {
		return newTimeoutStore(folder{root: t.Dir, inUse: o.InUse, now: o.Now}, baseTimeout(defaultTimeout)), nil
	}
	if o.Transport != nil {
		return openS3(*t.Bucket, o, o.Transport)
	}
	transport, err := newTransport(*t.Bucket)
	if err != nil {
		return nil, fmt.Errorf("open object store: %w", err)
	}
	return openS3(*t.Bucket, o, transport)
}

// Sub returns a Store rooted at a folder of s.
func Sub(s Store, name string) Store { return sub{s, name + "/"} }

type sub struct {
	Store
	prefix string
}

func (s sub) Put(ctx context.Context, name string, data []byte) error {
	return s.Store.Put(ctx, s.prefix+name, data)
}

func (s sub) Get(ctx context.Context, name string) ([]byte, error) {
	return s.Store.Get(ctx, s.prefix+name)
}

func (s sub) List(ctx context.Context, folder, after string) iter.Seq2[Object, error] {
	return s.Store.List(ctx, s.prefix+folder, after)
}

func (s sub) Delete(ctx context.Context, name string) error {
	return s.Store.Delete(ctx, s.prefix+name)
}
