package archive

import (
	"context"
	"errors"
	"iter"
	"sync/atomic"

	"golang.org/x/sync/errgroup"
)

// parallelDeletes is the number of objects that are deleted at a time.
const parallelDeletes = 8

// ErrLocked means that a bucket refuses to delete an object, as it does until the object's lock expires.
var ErrLocked = errors.New("the object is locked, or the access keys do not allow deleting")

// pathSeq yields the paths of objects. An error ends the sequence.
type pathSeq = iter.Seq2[string, error]

func pathsOf(paths ...string) pathSeq {
	return func(yield func(string, error) bool) {
		for _, path := range paths {
			if !yield(path, nil) {
				return
			}
		}
	}
}

// pathsWhile lists a folder, starting after a name, up to the first object that does not match.
func pathsWhile(ctx context.Context, store Store, folder, after string, match func(Object) bool) pathSeq {
	return func(yield func(string, error) bool) {
		for o, err := range store.List(ctx, folder, after) {
			if (err == nil && !match(o)) || !yield(folder+"/"+o.Name, err) {
				return
			}
		}
	}
}

// deleteAll deletes objects in parallel. It starts no further deletion after a failure.
func (a *Archive) deleteAll(ctx context.Context, paths pathSeq) error {
	var group errgroup.Group
	var failed atomic.Bool
	group.SetLimit(parallelDeletes)
	for path, err := range paths {
		if err != nil {
			_ = group.Wait() // the failure of the listing is reported instead
			return err
		}
		if failed.Load() {
			break
		}
		group.Go(func() error {
			if err := a.store.Delete(ctx, path); err != nil {
				failed.Store(true)
				return err
			}
			a.keyCache.remove(path)
			return nil
		})
	}
	return group.Wait()
}

// DeleteLog deletes log objects.
func (a *Archive) DeleteLog(ctx context.Context, spans ...Span) error {
	paths := make([]string, len(spans))
	for n, s := range spans {
		paths[n] = s.path()
	}
	return a.deleteAll(ctx, pathsOf(paths...))
}
