package archive

import (
	"context"
	"slices"
	"sync"
	"time"
)

const (
	// parallelUploads is the number of a full backup's parts that are in memory, and thus the number
	// that can be uploaded at a time.
	parallelUploads = 4
	// abortTimeout limits the time spent deleting the objects of a failed backup. Sweep later deletes
	// any objects that remain.
	abortTimeout = 5 * time.Second
)

// partWriter splits a stream into objects, and uploads them in the background. The caller must call
// finish or abort.
type partWriter struct {
	ctx     context.Context
	cancel  context.CancelCauseFunc // called with the first failure
	archive *Archive
	name    string

	parts      int       // number of parts whose upload has begun
	stored     int64     // their total size in bytes
	written    []string  // the other objects, including failed writes, which may have taken effect
	lastUpload time.Time // when the last upload began
	uploads    sync.WaitGroup
	buf        []byte      // the part that is being filled, or nil
	buffers    int         // number of buffers allocated
	free       chan []byte // the buffers whose upload has ended
}

func (a *Archive) newPartWriter(ctx context.Context, name string) *partWriter {
	p := &partWriter{archive: a, name: name, lastUpload: time.Now(), free: make(chan []byte, parallelUploads)}
	p.ctx, p.cancel = context.WithCancelCause(ctx)
	return p
}

func (p *partWriter) Write(b []byte) (int, error) {
	n := len(b)
	for len(b) > 0 {
		if p.buf == nil {
			p.buf = p.nextBuffer()
		}
		if err := context.Cause(p.ctx); err != nil {
			return 0, err
		}
		k := min(len(b), partSize-len(p.buf))
		p.buf = append(p.buf, b[:k]...)
		b = b[k:]
		if len(p.buf) == partSize {
			p.startUpload()
		}
	}
	return n, nil
}

// nextBuffer returns an empty buffer. It allocates one only if all others are being uploaded.
func (p *partWriter) nextBuffer() []byte {
	if len(p.free) > 0 || p.buffers == parallelUploads {
		return <-p.free
	}
	p.buffers++
	if p.parts == 0 {
		return []byte{} // the backup may be small
	}
	return make([]byte, 0, partSize)
}

func (p *partWriter) startUpload() {
	p.parts++
	p.stored += int64(len(p.buf))
	path, data := partName(p.name, p.parts), p.buf
	previous := p.lastUpload
	p.buf, p.lastUpload = nil, time.Now()
	p.uploads.Go(func() {
		if err := p.archive.store.Put(p.ctx, path, data); err != nil {
			p.cancel(err)
		} else if time.Since(previous) > abandonedAfter/2 {
			p.cancel(errUploadStalled)
		}
		p.free <- data[:0]
	})
}

// finish uploads the last part, and waits until all parts are stored.
func (p *partWriter) finish() error {
	if len(p.buf) > 0 {
		p.startUpload()
	}
	p.uploads.Wait()
	return context.Cause(p.ctx)
}

// put writes an object that belongs to the backup, but is not a part.
func (p *partWriter) put(path string, data []byte) error {
	p.written = append(p.written, path)
	return p.archive.store.Put(p.ctx, path, data)
}

// abort deletes the uploaded objects, the parts last. This frees space on a backup target that is full.
func (p *partWriter) abort() {
	p.cancel(nil)
	p.uploads.Wait()
	ctx, cancel := context.WithTimeout(context.WithoutCancel(p.ctx), abortTimeout)
	defer cancel()
	for _, path := range slices.Backward(p.written) {
		if p.archive.store.Delete(ctx, path) != nil {
			return
		}
	}
	_ = p.archive.deleteAll(ctx, p.archive.partsOf(ctx, p.name))
}
