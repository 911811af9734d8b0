package archive

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"net/url"
	"path/filepath"
	"strings"
	"time"

	"github.com/phxsql/phxsql/internal/platform/hint"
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

// schemeS3 begins the targets that are object stores.
const schemeS3 = "s3://"

// CheckTarget tells what is wrong with the name of a target, without asking it.
func CheckTarget(target string) error {
	if rest, ok := strings.CutPrefix(target, schemeS3); ok {
		_, err := parseS3(rest)
		return err
	}
	if scheme, _, ok := strings.Cut(target, "://"); ok {
		return hint.Add(fmt.Errorf("%q is no kind of target", scheme), "name a folder, or s3://BUCKET/FOLDER?endpoint=https://HOST")
	}
	if !filepath.IsAbs(target) {
		return hint.Add(fmt.Errorf("the folder %q does not begin with a slash", target), "all nodes must find it at the same place: name it in full")
	}
	return nil
}

// Open returns the store that a target names. It asks nobody yet. Keys are for object stores.
func Open(target string, keys AccessKeys) (Store, error) {
	if err := CheckTarget(target); err != nil {
		return nil, err
	}
	if rest, ok := strings.CutPrefix(target, schemeS3); ok {
		return openS3(rest, keys)
	}
	return newPatientStore(folder{filepath.Clean(target)}, patience(usualPatience)), nil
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

// query reads the options behind a target's question mark, and refuses those that nobody knows.
func query(u *url.URL, known ...string) (url.Values, error) {
	q, err := url.ParseQuery(u.RawQuery)
	if err != nil {
		return nil, fmt.Errorf("read target: %w", err)
	}
next:
	for key := range q {
		for _, k := range known {
			if key == k {
				continue next
			}
		}
		return nil, hint.Add(fmt.Errorf("the target has an unknown option %q", key), "known are "+strings.Join(known, ", "))
	}
	return q, nil
}
