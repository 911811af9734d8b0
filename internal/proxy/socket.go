package proxy

import (
	"errors"
	"io"
	"net"
	"sync"
	"syscall"
	"time"
	"unsafe"

	"golang.org/x/sys/unix"

	"github.com/phxsql/phxsql/internal/platform/socket"
)

// chunkSize is the size of the buffers between the two connections. The server writes its results
// in units of net_buffer_length (16 KiB).
const chunkSize = 32 << 10

var chunks = sync.Pool{New: func() any { return new([chunkSize]byte) }}

// connReader reads a connection without holding a buffer while the connection is idle. It takes a
// buffer from the pool when data arrives. It is not safe for concurrent use.
type connReader struct {
	conn  net.Conn
	raw   syscall.RawConn // nil for a connection that is not a socket
	buf   *[chunkSize]byte
	small []byte // small buffer for blocking reads of a connection that is not a socket
	bulk  bool   // the last read returned at least smallBufferSize bytes
	n     int
	err   error
	try   func(fd uintptr) bool

	watched *socket.Watched // the underlying connection, if an event loop watches it

	end    bool
	ahead  *[chunkSize]byte // data that connReader.ended has read ahead while checking for EOF
	nahead int
	peek   func(fd uintptr)
}

func newConnReader(c net.Conn) *connReader {
	s := &connReader{conn: c}
	if t, ok := c.(tlsConn); ok {
		s.raw, s.try = t.transport.raw, s.readTLS
	} else if s.raw = socket.Raw(c); s.raw != nil {
		s.try, s.peek = s.read, s.peekEOF
	}
	s.watched, _ = s.raw.(*socket.Watched)
	return s
}

// maxReadsPerTurn is how many chunks are read from one connection before the event loop serves
// others.
const maxReadsPerTurn = 8

// each passes all incoming data to handle, until handle returns false, the stream ends, or an error
// occurs. It then calls done, with true in the first case. If an event loop watches the connection, each
// returns early: handle then runs on the loop's goroutine, and done on a new one.
func (s *connReader) each(handle func(b []byte) bool, done func(stopped bool, err error)) {
	if s.watched == nil {
		done(s.eachBlocking(handle))
		return
	}
	stopped := false
	s.watched.ServeReads(func(all bool) bool {
		for n := 1; ; n++ {
			b, waits := s.tryNext()
			if len(b) == 0 {
				return waits
			}
			more := all || len(b) == chunkSize || s.peek == nil // true if more data may be ready to read; see socket.Watched.ServeReads
			if stopped = !handle(b); stopped {
				return false
			}
			s.release()
			if !more && s.ahead == nil {
				return true
			}
			if n == maxReadsPerTurn {
				s.watched.HandOff()
			}
		}
	}, func(err error) {
		if !stopped && s.err != nil {
			err = s.err
		}
		done(stopped, err)
	})
}

func (s *connReader) eachBlocking(handle func(b []byte) bool) (stopped bool, err error) {
	for {
		b, err := s.next()
		if len(b) == 0 || err != nil {
			return false, err
		}
		if !handle(b) {
			return true, nil
		}
		s.release()
	}
}

// leave lets another goroutine take over the event loop, so that the loop's other connections are
// still served while the caller blocks. A handler that was passed to connReader.each must call
// leave before it blocks.
func (s *connReader) leave() {
	if s.watched != nil {
		s.watched.HandOff()
	}
}

// tryNext is the non-blocking form of connReader.next.
func (s *connReader) tryNext() (b []byte, waits bool) {
	if s.ahead != nil {
		b, s.err = s.next()
		return b, false
	}
	s.n, s.err = 0, nil
	there, err := s.watched.Try(s.try)
	if err != nil {
		s.err = err
	}
	if s.n <= 0 {
		return nil, !there && err == nil
	}
	return s.buf[:s.n], false
}

// next returns the next bytes from the connection. They are valid until the release method is
// called. An empty result without an error means EOF.
func (s *connReader) next() ([]byte, error) {
	if s.ahead != nil {
		s.release()
		s.buf, s.ahead = s.ahead, nil
		s.bulk = s.nahead >= smallBufferSize
		return s.buf[:s.nahead], nil
	}
	if s.raw == nil {
		return s.readBlocking()
	}
	s.n, s.err = 0, nil
	if err := s.raw.Read(s.try); err != nil {
		return nil, err
	}
	if s.n <= 0 {
		return nil, s.err
	}
	return s.buf[:s.n], nil
}

// smallBufferSize is enough for most commands.
const smallBufferSize = 512

// readBlocking implements connReader.next for a connection that is not a socket. A read on such a
// connection occupies a buffer for as long as the read blocks. To save memory, readBlocking uses a
// small buffer, unless the previous read returned at least smallBufferSize bytes. Data that does
// not fit is returned by the next call.
func (s *connReader) readBlocking() ([]byte, error) {
	if s.small == nil {
		s.small = make([]byte, smallBufferSize)
	}
	b := s.small
	if s.bulk {
		s.acquire()
		b = s.buf[:]
	}
	n, err := s.conn.Read(b)
	s.bulk = n >= smallBufferSize
	if n > 0 {
		return b[:n], nil
	}
	s.release()
	return nil, err
}

// read is the callback that the Go runtime's poller calls to read the socket. It returns false to
// make the poller wait until the socket is readable.
func (s *connReader) read(fd uintptr) bool {
	s.acquire()
	n, err := socket.Read(fd, s.buf[:])
	if n > 0 {
		s.n = n
		return true
	}
	s.release()
	if errors.Is(err, unix.EAGAIN) {
		return false
	}
	s.err = err
	return true
}

// readTLS is like connReader.read, for a TLS connection.
func (s *connReader) readTLS(fd uintptr) bool {
	s.acquire()
	n, err := s.conn.(tlsConn).tryRead(fd, s.buf[:])
	if n > 0 {
		s.n = n
		return true
	}
	s.release()
	s.err = err
	return !errors.Is(err, errWouldBlock)
}

func (s *connReader) acquire() {
	if s.buf == nil {
		s.buf = chunks.Get().(*[chunkSize]byte)
	}
}

func (s *connReader) release() {
	if s.buf != nil {
		chunks.Put(s.buf)
		s.buf = nil
	}
}

// ended reports whether the peer has closed its side of the connection and all its data has been
// read. It never blocks.
func (s *connReader) ended() bool {
	if s.peek == nil {
		return s.endedLayered()
	}
	s.end = false
	_ = s.raw.Control(s.peek)
	return s.end
}

// endedLayered reports, without blocking, whether the peer has closed a connection that has a
// protocol such as TLS on top of the socket. It must read through that protocol, which may already
// have consumed the EOF together with the preceding bytes.
func (s *connReader) endedLayered() bool {
	if s.ahead != nil {
		return false
	}
	b := chunks.Get().(*[chunkSize]byte)
	n, err := s.readAvailable(b[:])
	if n > 0 {
		s.ahead, s.nahead = b, n
	} else {
		chunks.Put(b)
	}
	return errors.Is(err, io.EOF)
}

// readAvailable reads without blocking. If the connection supports only blocking reads,
// readAvailable sets an expired deadline to get the data that is already buffered. For such a
// connection, the caller must ensure that no other deadline is set during the call.
func (s *connReader) readAvailable(b []byte) (n int, err error) {
	if t, ok := s.conn.(tlsConn); ok && s.raw != nil {
		cerr := s.raw.Control(func(fd uintptr) { n, err = t.tryRead(fd, b) })
		return n, errors.Join(err, cerr)
	}
	_ = s.conn.SetReadDeadline(past)
	defer s.conn.SetReadDeadline(time.Time{}) //nolint:errcheck // the next read reports a failure
	return s.conn.Read(b)
}

func (s *connReader) peekEOF(fd uintptr) {
	n, errno := peek(fd)
	s.end = n == 0 && errno == 0
}

// peek looks at the next byte of a socket without blocking. It uses a raw system call, because
// unix.Recvfrom allocates memory for the sender's address, and involves Go's scheduler.
func peek(fd uintptr) (n uintptr, errno syscall.Errno) {
	var one byte
	n, _, errno = unix.RawSyscall6(unix.SYS_RECVFROM, fd, uintptr(unsafe.Pointer(&one)), 1, unix.MSG_PEEK|unix.MSG_DONTWAIT, 0, 0)
	return n, errno
}

// readable reports whether a read from the socket would not block, because of data, EOF or an error.
func readable(c net.Conn) bool {
	raw := socket.Raw(c)
	if raw == nil {
		return false
	}
	var errno syscall.Errno
	_ = raw.Control(func(fd uintptr) { _, errno = peek(fd) })
	return errno != unix.EAGAIN
}

type halfCloser interface{ CloseWrite() error }

// past is a deadline that has already expired.
var past = time.Unix(1, 0)

// keepAlive is the TCP keepalive configuration. It detects dead clients and members in about a
// minute. Connections also keep Go's default TCP_NODELAY, so that small writes are not delayed.
var keepAlive = net.KeepAliveConfig{Enable: true, Idle: 30 * time.Second, Interval: 10 * time.Second, Count: 3}
