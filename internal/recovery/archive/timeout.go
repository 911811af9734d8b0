package archive

import (
	"context"
	"errors"
	"iter"
	"time"

	"github.com/phxsql/phxsql/internal/platform/hint"
)

const (
	// An operation times out after defaultTimeout plus the time to transfer its data at
	// minThroughput. A hung store thus causes an error.
	defaultTimeout = 30 * time.Second
	minThroughput  = 128 << 10 // bytes per second
	// maxInFlight limits the number of concurrent operations on a directory. An operation that has
	// timed out still counts, until its blocked system call returns.
	maxInFlight = 4 + max(parallelUploads, parallelDeletes)
)

// baseTimeout is the time allowed for an operation in addition to its transfer time.
type baseTimeout time.Duration

func (p baseTimeout) bound(ctx context.Context, bytes int, cause error) (context.Context, context.CancelFunc) {
	return context.WithTimeoutCause(ctx, time.Duration(p)+time.Duration(bytes/minThroughput)*time.Second, cause)
}

var errFolderTimeout = hint.Add(errors.New("the directory does not respond in time"), "check that the mounted file system is reachable from this machine")

// timeoutStore adds a timeout to each operation of a Store. If the server of a network file system
// is down, a system call on that file system cannot be interrupted. After the timeout, timeoutStore
// therefore abandons the goroutine that made the call. That goroutine exits when the file server
// responds again.
type timeoutStore struct {
	Store
	timeout  baseTimeout
	inFlight chan struct{} // semaphore with one slot per operation
}

func newTimeoutStore(s Store, p baseTimeout) *timeoutStore {
	return &timeoutStore{s, p, make(chan struct{}, maxInFlight)}
}

// callWithTimeout runs the given function in a goroutine. It returns when the function returns, or
// when the timeout expires.
func callWithTimeout[T any](ctx context.Context, p *timeoutStore, bytes int, do func(context.Context) (T, error)) (T, error) {
	ctx, cancel := p.timeout.bound(ctx, bytes, errFolderTimeout)
	defer cancel()
	type outcome struct {
		value T
		err   error
	}
	done := make(chan outcome, 1)
	var none T
	select {
	case p.inFlight <- struct{}{}:
	case <-ctx.Done():
		return none, context.Cause(ctx)
	}
	go func() {
		defer func() { <-p.inFlight }()
		v, err := do(ctx)
		done <- outcome{v, err}
	}()
	select {
	case o := <-done:
		return o.value, o.err
	case <-ctx.Done():
		return none, context.Cause(ctx)
	}
}

func (p *timeoutStore) Put(ctx context.Context, name string, data []byte) error {
	_, err := callWithTimeout(ctx, p, len(data), func(ctx context.Context) (struct{}, error) { return struct{}{}, p.Store.Put(ctx, name, data) })
	return err
}

func (p *timeoutStore) Get(ctx context.Context, name string) ([]byte, error) {
	return callWithTimeout(ctx, p, MaxObject, func(ctx context.Context) ([]byte, error) { return p.Store.Get(ctx, name) })
}

func (p *timeoutStore) Delete(ctx context.Context, name string) error {
	_, err := callWithTimeout(ctx, p, 0, func(ctx context.Context) (struct{}, error) { return struct{}{}, p.Store.Delete(ctx, name) })
	return err
}

func (p *timeoutStore) List(ctx context.Context, folder, after string) iter.Seq2[Object, error] {
	return func(yield func(Object, error) bool) {
		for last := after; ; {
			page, err := p.page(ctx, folder, last)
			for _, o := range page {
				if !yield(o, nil) {
					return
				}
				last = o.Name
			}
			if err != nil {
				yield(Object{}, err)
			}
			if err != nil || len(page) < folderPage {
				return
			}
		}
	}
}

// page returns the first folderPage objects of a listing.
func (p *timeoutStore) page(ctx context.Context, folder, after string) ([]Object, error) {
	return callWithTimeout(ctx, p, MaxObject, func(ctx context.Context) (page []Object, err error) {
		for o, err := range p.Store.List(ctx, folder, after) {
			if err != nil {
				return page, err
			}
			page = append(page, o)
			if len(page) == folderPage {
				break
			}
		}
		return page, nil
	})
}
