package drill

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"sync"
	"sync/atomic"
	"syscall"
	"time"
)

// logPipe is a pipe between an agent and its log file. To simulate a hung log disk, the drill stops
// reading from the pipe. The next goroutine of the agent that logs a line then blocks, and so does
// every other goroutine that logs after it.
type logPipe struct {
	in, out *os.File
	copyMu  sync.Mutex // held for each write to the file, and while the reader is stalled
	stalled atomic.Bool
	done    chan struct{} // closed when the reader has exited
}

// Parameters of logPipe.
const (
	logChunkSize = 4096                  // bytes per read
	logFull      = 10 * time.Millisecond // the pipe is full if it accepts nothing for this long
	logDrain     = time.Second           // time allowed to drain an agent's last output
)

// newLogPipe creates a pipe and starts copying its contents to a writer.
func newLogPipe(to io.Writer) (*logPipe, error) {
	out, in, err := os.Pipe()
	if err != nil {
		return nil, fmt.Errorf("create log pipe: %w", err)
	}
	p := &logPipe{in: in, out: out, done: make(chan struct{})}
	go p.copyTo(to)
	return p, nil
}

// copyTo copies the pipe's contents to the writer. It returns when all write ends of the pipe are
// closed, or when the read deadline set by logPipe.close expires.
func (p *logPipe) copyTo(to io.Writer) {
	defer close(p.done)
	buf := make([]byte, logChunkSize)
	for {
		n, err := p.out.Read(buf)
		p.copyMu.Lock()
		_, werr := to.Write(buf[:n])
		p.copyMu.Unlock()
		if err != nil || werr != nil {
			return
		}
	}
}

// stall blocks the reader and fills the pipe.
func (p *logPipe) stall(ctx context.Context) error {
	if p.stalled.Load() {
		return nil
	}
	p.copyMu.Lock()
	p.stalled.Store(true)
	// Open a second, non-blocking descriptor for the pipe. Writing through the agent's descriptor
	// would block once the pipe is full.
	w, err := os.OpenFile(fmt.Sprintf("/proc/self/fd/%d", p.in.Fd()), os.O_WRONLY|syscall.O_NONBLOCK, 0)
	if err != nil {
		return fmt.Errorf("fill log pipe: %w", err)
	}
	defer w.Close()
	raw, err := w.SyscallConn()
	if err != nil {
		return fmt.Errorf("fill log pipe: %w", err)
	}
	// Fill the pipe repeatedly until it stays full. The stalled reader may still read once more
	// before it blocks, which frees space in the pipe.
	for filled := true; filled && err == nil; wait(ctx, logFull) {
		filled, err = fill(raw)
	}
	if err != nil {
		return fmt.Errorf("fill log pipe: %w", err)
	}
	return nil
}

// fill writes newlines until the pipe is full, and reports whether it wrote any.
func fill(raw syscall.RawConn) (some bool, err error) {
	cerr := raw.Write(func(fd uintptr) bool {
		for err == nil {
			if _, err = syscall.Write(int(fd), []byte{'\n'}); err == nil {
				some = true
			}
		}
		return true
	})
	if errors.Is(err, syscall.EAGAIN) {
		err = nil
	}
	return some, errors.Join(err, cerr)
}

// release unblocks the reader.
func (p *logPipe) release() {
	if p != nil && p.stalled.CompareAndSwap(true, false) {
		p.copyMu.Unlock()
	}
}

// close waits until the agent's output is in the file. The agent must have exited.
func (p *logPipe) close() {
	p.release()
	_ = p.in.Close()
	_ = p.out.SetReadDeadline(time.Now().Add(logDrain)) // limit the wait for EOF, because another process may still hold the write end
	<-p.done
	_ = p.out.Close()
}

// StallLog stops reading the agent's log output until Heal. It has no effect without
// Options.LogPipes, or if the agent is not running.
func (n *Node) StallLog(ctx context.Context) error {
	if n.pipe == nil || !n.Running() {
		return nil
	}
	return n.pipe.stall(ctx)
}

// hangLog blocks the master's log output and partitions the master. When the master's agent finds
// that it is deposed, it logs a message. That write blocks, so the agent does not get as far as
// closing its client sessions.
func hangLog(*rand.Rand) Fault {
	var lost netPaths
	return Fault{
		Name: "the master's log output blocks, and the master is partitioned",
		Inject: func(ctx context.Context, c *Cluster, m *Node) error {
			lost = between([]*Node{m}, c.without([]*Node{m}), true)
			return errors.Join(m.StallLog(ctx), lost.cut())
		},
		Repair: func(_ context.Context, _ *Cluster, m *Node) error { return errors.Join(lost.restore(), m.Heal()) },
	}
}

func init() {
	Kinds = append(Kinds, Kind{
		Name: "hang-master-log", Family: "hang", Weight: 6, Hold: seconds(1, 7), Unsupported: needsNamespaces,
		Prepare: func(o *Options) { o.LogPipes = true }, Make: hangLog,
	})
}
