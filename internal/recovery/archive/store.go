package archive

import (
	"context"
	"errors"
	"iter"
	"time"

	"github.com/phxsql/phxsql/internal/admin/config"
)

// MaxObject is the largest object of an archive in bytes: it is held in memory.
const MaxObject = 64 << 20

// ErrNotFound says that a store has no object of a name.
var ErrNotFound = errors.New("no such object")

// Object is what a listing tells of one.
type Object struct {
	Name string // within its folder
	Size int64
	Time time.Time // when it was written, by the store's clock
}

// Store keeps objects of at most MaxObject bytes. Their names have slashes between folders. What
// one call has written the next one sees, whoever makes it.
type Store interface {
	// Put writes an object whole or not at all. It takes the place of one of the same name.
	Put(ctx context.Context, name string, data []byte) error
	// Get returns a whole object, or ErrNotFound.
	Get(ctx context.Context, name string) ([]byte, error)
	// List yields the objects of a folder whose names come after a text, in the order of their
	// names, page by page. After an error nothing follows.
	List(ctx context.Context, folder, after string) iter.Seq2[Object, error]
	// Delete removes an object. One that is not there is no error.
	Delete(ctx context.Context, name string) error
}

// fullHint is what to do about a store without room.
const fullHint = "make room there; with a shorter backup.keep old backups go within an hour"

// Open returns the store that a target names. It asks nobody yet. Keys are for object stores.
func Open(target string, keys AccessKeys) (Store, error) {
	t, err := config.ParseTarget(target)
	if err != nil {
		return nil, err
	}
	if t.Bucket != nil {
		return openS3(*t.Bucket, keys)
	}
	return newPatientStore(folder{t.Dir}, patience(usualPatience)), nil
}

// Sub is a folder of a store, as a store.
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
