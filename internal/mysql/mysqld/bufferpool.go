package mysqld

import (
	"cmp"
	"context"
	"fmt"

	"github.com/phxsql/phxsql/internal/mysql/wire"
)

const (
	// resizeStep limits by how much the buffer pool changes at once. InnoDB blocks all access to the
	// pool while it adds or removes memory, and a long pause would count as a stalled server.
	resizeStep = 1 << 30
	// minSharedPool is the size below which a running server cannot shrink a pool that has several
	// instances.
	minSharedPool = 1 << 30

	// The values of Innodb_buffer_pool_resize_status_code that mean that no resize is in progress.
	resizeComplete = 0
	resizeFailed   = 7
)

// PoolState describes how far the running server has followed a change of the buffer pool's size.
type PoolState struct {
	// Wanted is the size that the other fields refer to, and Size is the server's size.
	Wanted, Size int64
	// Resizing is set while the server is on the way to the wanted size.
	Resizing bool
	// NeedsRestart is set if the server cannot shrink the pool further while it runs.
	NeedsRestart bool
	// Failed is set if the server could not allocate the memory.
	Failed bool
	// Refusal is the server's error for the latest step, which is retried.
	Refusal string
}

// SetBufferPool changes the size of the buffer pool, which is initially Config.BufferPool. The size
// takes effect at the next start, or through repeated calls of Apply.
func (o *Options) SetBufferPool(bytes int64) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.bufferPool = bytes
}

// wantedBufferPool returns the desired size of the buffer pool. The caller holds o.mu.
func (o *Options) wantedBufferPool() int64 { return cmp.Or(o.bufferPool, o.cfg.BufferPool) }

// BufferPool returns the state of the most recently started server's buffer pool.
func (o *Options) BufferPool() PoolState {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.applied.pool
}

// poolLayout is the buffer pool of a running server.
type poolLayout struct {
	size, chunk, instances int64
	status                 int
}

// target returns the size closest to want that the running server can have. Like mysqld at its start,
// it rounds up to a multiple of the chunk size and the number of instances.
func (l poolLayout) target(want int64) int64 {
	unit := l.chunk * l.instances
	if l.instances > 1 {
		want = max(want, minSharedPool)
	}
	return (want + unit - 1) / unit * unit
}

// next returns the size after one step toward want.
func (l poolLayout) next(want int64) int64 {
	step := l.target(resizeStep)
	return min(max(l.target(want), l.size-step), l.size+step)
}

// resizeBufferPool takes one step toward the wanted size, and returns the new state. The server
// performs the step in the background.
func (o *Options) resizeBufferPool(ctx context.Context, was PoolState, want int64) (PoolState, error) {
	if was.Wanted == want && !was.Resizing {
		return was, nil
	}
	var l poolLayout
	err := o.QueryRow(ctx, "read the size of the buffer pool", `SELECT @@innodb_buffer_pool_size, @@innodb_buffer_pool_chunk_size,
		@@innodb_buffer_pool_instances, variable_value FROM performance_schema.global_status
		WHERE variable_name = 'Innodb_buffer_pool_resize_status_code'`, &l.size, &l.chunk, &l.instances, &l.status)
	if err != nil {
		return was, err
	}
	now := PoolState{Wanted: want, Size: l.size}
	switch {
	case l.status != resizeComplete && l.status != resizeFailed:
		now.Resizing = true
	case l.status == resizeFailed && was.Wanted == want:
		now.Failed = true
	case l.size == l.target(want):
		now.NeedsRestart = want < l.chunk || (l.instances > 1 && want < minSharedPool)
		o.cfg.Logger.Info("buffer pool resized", "bytes", l.size)
	default:
		now.Resizing = true
		err = o.Exec(ctx, "resize the buffer pool", "SET GLOBAL innodb_buffer_pool_size = ?", l.next(want))
	}
	if wire.IsServerError(err) {
		now.Refusal = fmt.Sprint(err)
		return now, nil
	}
	return now, err
}
