package transport

import (
	"sync"
	"time"

	"github.com/phxsql/phxsql/internal/platform/notify"
	"github.com/phxsql/phxsql/paxos"
)

const (
	// urgentLimit limits the bytes queued in the outbox's urgent (high-priority) lane. Further
	// frames are dropped.
	urgentLimit = 4 << 20
	// smallReserve is the room, in bytes, that the queue for ordered messages reserves for messages
	// without log entries, such as heartbeats. Messages with entries can fill the queue up to its
	// limit plus MaxMessage (see outbox.fits). The reserve is in addition to that, so heartbeats
	// can be queued even when entries have filled the queue.
	smallReserve = 1 << 20
	// chunkSize is the maximum number of bytes of ordered messages, such as log entries, that are
	// passed to the writer at a time. Small messages are collected in chunks of up to this size,
	// and urgent messages, such as votes, can be written between two chunks. A larger message is
	// written in several pieces, and urgent messages wait until its last piece has been written.
	chunkSize = 256 << 10
	// refData is a size threshold, in bytes. If the entries of a message are at least this large on
	// average, their data is not copied into the queue, but written straight from the sender's
	// buffers.
	refData = 8 << 10
	// keepChunks is how many chunk buffers a busy outbox retains for reuse. keepBuffer is the size
	// of the largest buffer that an idle outbox retains.
	keepChunks = 4
	keepBuffer = 16 << 10
)

// outbox queues encoded frames for a single writer. It has two queues, called lanes. The ordered
// lane holds messages whose order matters: messages that contain entries or refer to entries sent
// earlier. The urgent lane has priority and holds votes, acknowledgments, announcements and pings.
// A backlog of entries therefore never delays a vote, and a heartbeat never overtakes the entries
// that it reports as sent.
//
// Frames are encoded when they are queued, so their size is exact and the caller may reuse its
// memory immediately. The exception is the entry data of large messages. That data is immutable, so
// the queue only refers to it. It is written directly from the caller's memory, or copied one chunk
// at a time if TLS is used.
//
// The field named writing acts as a lock on writing to the connection. Normally the connection's
// writer goroutine holds it. On an idle connection, a caller of Send may take it and write the
// message itself.
type outbox struct {
	limit      int
	contiguous bool          // the writer needs one contiguous buffer at a time, because it encrypts
	wake       notify.Wakeup // signaled when there may be data to take

	mu      sync.Mutex
	closed  bool
	writing bool // the write lock is held; the holder checks for more data when it releases the lock
	urgent  []byte
	ordered []chunk // the ordered lane, oldest chunk first
	waiting int     // number of bytes queued in the ordered lane

	// Only the holder of the write lock may access the following fields.
	large [][]byte // remainder of the large frame being written
	piece []byte   // the part of the large frame that was copied for the writer
	burst [][]byte // the buffers last returned by take
	rest  [][]byte // bytes that a sender could not write without blocking
	wrote int64    // when the write lock was last released, in Transport.clock time

	taken []byte   // the chunk of the ordered lane that was handed to the writer
	spare []byte   // the buffer of the urgent lane that was last handed to the writer
	free  [][]byte // empty chunk buffers, kept for reuse
}

// chunk is an element of the outbox's queue for ordered messages. It holds either several whole
// frames, or the buffers that make up one large frame.
type chunk struct {
	frames []byte
	large  [][]byte
	size   int // total size of the large frame
}

func newOutbox(limit int, contiguous bool) *outbox {
	return &outbox{limit: limit, contiguous: contiguous, wake: notify.NewWakeup()}
}

// urgentMessage reports whether a message may overtake queued messages. A MsgAccept must stay in
// order even if it is a heartbeat without entries. A heartbeat announces the next instance to be
// sent, in its field First. If it overtook earlier entries, the receiver would conclude that those
// entries were lost. A MsgHandover stays in order because it should be the leader's last message.
func urgentMessage(m *paxos.Message) bool {
	return m.Kind == paxos.MsgHistory || (len(m.Entries) == 0 && m.Kind != paxos.MsgAccept && m.Kind != paxos.MsgHandover)
}

// putMessages queues messages, and returns the number and total size of the messages that it
// accepted. The caller must then trigger the write, with tryLockDirect or signal. The messages of
// one caller keep their order.
//
// A message with entries is dropped if it would exceed the limit of the queue for ordered messages;
// Paxos resends the entries if necessary. There are two exceptions. A MsgPromise is still queued,
// because an election waits for it. And an empty queue accepts one message even if that message
// alone exceeds the limit.
func (o *outbox) putMessages(group paxos.Group, msgs []paxos.Message) (taken, bytes int) {
	o.mu.Lock()
	for i := range msgs {
		m := &msgs[i]
		size := m.EncodedSize()
		if o.closed || !o.fits(m, size) {
			continue
		}
		switch {
		case urgentMessage(m):
			o.urgent = appendMessage(o.urgent, group, m, size)
		case headerSize+size > chunkSize || size >= refData*max(1, len(m.Entries)):
			o.putLarge(group, m, size)
		default:
			o.waiting += headerSize + size
			c := o.chunk(headerSize + size)
			*c = appendMessage(*c, group, m, size)
		}
		taken++
		bytes += headerSize + size
	}
	o.mu.Unlock()
	return taken, bytes
}

// putLarge queues a large message; the caller holds mu.
func (o *outbox) putLarge(group paxos.Group, m *paxos.Message, size int) {
	var head [headerSize]byte
	o.waiting += headerSize + size
	o.ordered = append(o.ordered, chunk{large: m.Pieces(appendHeader(head[:0], frameMessage, group, size)), size: headerSize + size})
}

// queued returns the number of bytes in the ordered lane.
func (o *outbox) queued() int {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.waiting
}

func (o *outbox) fits(m *paxos.Message, size int) bool {
	switch {
	case size > MaxMessage:
		return false
	case urgentMessage(m):
		return len(o.urgent)+size <= urgentLimit
	case len(m.Entries) == 0:
		return o.waiting+size <= o.limit+MaxMessage+smallReserve
	case m.Kind == paxos.MsgPromise:
		return o.waiting+size <= o.limit+MaxMessage
	}
	return o.waiting == 0 || o.waiting+size <= o.limit
}

// chunk returns the buffer to which a frame of the given size should be appended.
func (o *outbox) chunk(size int) *[]byte {
	n := len(o.ordered)
	if n > 0 && o.ordered[n-1].large == nil && len(o.ordered[n-1].frames)+size <= chunkSize {
		return &o.ordered[n-1].frames
	}
	var c []byte
	if f := len(o.free); f > 0 {
		c, o.free = o.free[f-1], o.free[:f-1]
	} else if n > 0 { // earlier chunks are still queued, so allocate a full-size buffer up front
		c = make([]byte, 0, chunkSize)
	}
	o.ordered = append(o.ordered, chunk{frames: c})
	return &o.ordered[n].frames
}

// putUrgent queues high-priority frames, by calling f to append whole frames to the urgent queue.
// It returns false without calling f if that queue is full or the outbox is closed.
func (o *outbox) putUrgent(f func(b []byte) []byte) bool {
	o.mu.Lock()
	ok := !o.closed && len(o.urgent) < urgentLimit
	if ok {
		o.urgent = f(o.urgent)
	}
	o.mu.Unlock()
	if ok {
		o.wake.Send()
	}
	return ok
}

// putOrdered is like putUrgent, but appends a single frame to the ordered lane.
func (o *outbox) putOrdered(size int, f func(b []byte) []byte) bool {
	o.mu.Lock()
	ok := !o.closed && (o.waiting == 0 || o.waiting+size <= o.limit)
	if ok {
		o.waiting += size
		c := o.chunk(size)
		*c = f(*c)
	}
	o.mu.Unlock()
	if ok {
		o.wake.Send()
	}
	return ok
}

const (
	// directWriteGap is how long a connection must have been idle for a sender to write directly.
	// On a busier connection the writer goroutine needs fewer system calls, because it batches
	// everything that is queued.
	directWriteGap = int64(50 * time.Microsecond)
	// directWriteLimit limits the bytes that a sender writes directly, because writing delays the
	// sender.
	directWriteLimit = 32 << 10
)

// tryLockDirect tries to acquire the write lock for a caller of Send that has just queued a
// message. If the result is true, the caller does a non-blocking write itself, which saves waking
// the writer goroutine. If the result is false, the caller has nothing more to do: the writer
// goroutine or the current lock holder will write the message.
func (o *outbox) tryLockDirect(now int64) bool {
	o.mu.Lock()
	busy := o.writing // the lock holder checks for more data on release
	ok := !busy && !o.closed && len(o.rest) == 0 && len(o.large) == 0 &&
		now-o.wrote >= directWriteGap && len(o.urgent)+o.waiting <= directWriteLimit
	if ok {
		o.writing = true
	}
	o.mu.Unlock()
	if !ok && !busy {
		o.wake.Send()
	}
	return ok
}

// tryLock acquires the write lock for the writer goroutine. It returns false if a sender holds the
// lock.
func (o *outbox) tryLock() bool {
	o.mu.Lock()
	defer o.mu.Unlock()
	ok := !o.writing
	o.writing = true
	return ok
}

// release releases the write lock, and wakes the writer if data remains.
func (o *outbox) release(now int64) {
	o.mu.Lock()
	o.writing, o.wrote = false, now
	more := len(o.rest) > 0 || len(o.large) > 0 || len(o.urgent) > 0 || len(o.ordered) > 0
	o.mu.Unlock()
	if more {
		o.wake.Send()
	}
}

// take returns the next buffers to write, in order, or nil if nothing is queued. The buffers are
// valid until the next call. If it returns several buffers, they total at most chunkSize. The
// caller must hold the write lock.
func (o *outbox) take() [][]byte {
	if b := o.rest; len(b) > 0 {
		o.rest = nil
		return b
	}
	if len(o.large) == 0 { // finish a large frame first, because nothing else may be written in the middle of it
		if b := o.takeChunk(); b != nil {
			o.burst = append(o.burst[:0], b)
			return o.burst
		}
	}
	if len(o.large) > 0 {
		return o.takePieces()
	}
	return nil
}

// takePieces returns up to chunkSize more bytes of the large frame that is being written (o.large).
// It copies consecutive small buffers into one buffer.
func (o *outbox) takePieces() [][]byte {
	if o.piece == nil {
		o.piece = make([]byte, 0, chunkSize)
	}
	o.burst = o.burst[:0]
	copied := o.piece[:0]
	from := 0
	size := 0
	for len(o.large) > 0 && (size < chunkSize || len(o.large[0]) == 0) { // consume trailing empty buffers too, to avoid an empty write
		n := min(chunkSize-size, len(o.large[0]))
		part := o.large[0][:n]
		if o.contiguous || n < refData {
			copied = append(copied, part...) // never reallocates: its capacity is chunkSize
		} else {
			if from < len(copied) {
				o.burst = append(o.burst, copied[from:])
				from = len(copied)
			}
			o.burst = append(o.burst, part)
		}
		size += n
		if o.large[0] = o.large[0][n:]; len(o.large[0]) == 0 {
			o.large[0] = nil
			o.large = o.large[1:]
		}
	}
	if from < len(copied) {
		o.burst = append(o.burst, copied[from:])
	}
	return o.burst
}

// takeChunk removes and returns the next frames to write: all urgent frames if there are any, and
// otherwise the oldest chunk of ordered frames. If that chunk is one large frame, takeChunk stores
// it in o.large, to be written in pieces, and returns nil.
func (o *outbox) takeChunk() []byte {
	o.mu.Lock()
	defer o.mu.Unlock()
	if len(o.urgent) > 0 {
		o.urgent, o.spare = o.spare[:0], o.urgent
		return o.spare
	}
	if cap(o.taken) > 0 && cap(o.taken) <= 2*chunkSize && len(o.free) < keepChunks {
		o.free = append(o.free, o.taken[:0])
	}
	o.taken = nil
	if len(o.ordered) == 0 {
		return nil
	}
	c := o.ordered[0]
	n := copy(o.ordered, o.ordered[1:])
	o.ordered[n] = chunk{}
	o.ordered = o.ordered[:n]
	o.waiting -= len(c.frames) + c.size
	o.taken, o.large = c.frames, c.large
	return o.taken
}

// trim releases most buffers, so that an idle connection uses little memory. It does nothing while
// data is queued or being written.
func (o *outbox) trim() {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.writing || len(o.urgent) > 0 || o.waiting > 0 || o.taken != nil || len(o.large) > 0 || len(o.rest) > 0 {
		return
	}
	o.piece, o.burst = nil, nil
	if cap(o.urgent) > keepBuffer {
		o.urgent = nil
	}
	if cap(o.spare) > keepBuffer {
		o.spare = nil
	}
	if len(o.free) > 0 && cap(o.free[0]) <= keepBuffer {
		clear(o.free[1:])
		o.free = o.free[:1]
	} else {
		o.free = nil
	}
}

// close drops the queued frames and rejects new ones.
func (o *outbox) close() {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.closed = true
	o.urgent = nil
	o.ordered = nil
	o.free = nil
	o.waiting = 0
}
