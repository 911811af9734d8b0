package transport

import (
	"net"
	"syscall"

	"golang.org/x/sys/unix"

	"github.com/phxsql/phxsql/internal/platform/socket"
)

// direct performs non-blocking writes on a connection. It is not safe for concurrent use.
type direct struct {
	raw    syscall.RawConn
	pieces [][]byte
	n      int // number of bytes written by the last write
	once   func(fd uintptr) bool
}

// newDirect returns a non-blocking writer for the connection. It returns nil if the connection is
// not a socket, as in some tests.
func newDirect(c net.Conn) *direct {
	raw := socket.Raw(c)
	if raw == nil {
		return nil
	}
	d := &direct{raw: raw}
	d.once = d.try
	return d
}

// try is the callback for syscall.RawConn.Write. It makes one write system call, and always returns
// true so that RawConn.Write does not wait and retry. It ignores errors: the unwritten data is left
// to the writer goroutine, which then gets the same error and reports it.
func (d *direct) try(fd uintptr) bool {
	if len(d.pieces) == 1 {
		d.n, _ = socket.Write(fd, d.pieces[0])
	} else {
		d.n, _ = unix.Writev(int(fd), d.pieces)
	}
	return true
}

// write writes as much as possible without blocking. It returns the unwritten data, which shares
// memory with the argument.
func (d *direct) write(pieces [][]byte) [][]byte {
	d.pieces, d.n = pieces, 0
	_ = d.raw.Write(d.once) // nothing is written if the connection is closed or past its deadline
	d.pieces = nil
	d.n = max(d.n, 0)
	n := d.n
	for len(pieces) > 0 && n >= len(pieces[0]) {
		n -= len(pieces[0])
		pieces = pieces[1:]
	}
	if n > 0 {
		pieces[0] = pieces[0][n:]
	}
	return pieces
}
