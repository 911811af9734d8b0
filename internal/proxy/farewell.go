package proxy

import (
	"errors"
	"io"
	"net"
	"time"

	"github.com/phxsql/phxsql/internal/mysql/wire"
)

// When the master's proxy ends a session that another member has forwarded, a command may be on its
// way already. So it does not just close the connection:
//
//	master's proxy                     member
//	hopMark in the place of an answer  ->
//	                                   <- end of the stream
//	what came behind the last answer   ->
//	end of the stream                  ->
//
// A server never sends an empty packet there. What comes back was not carried out, and the member
// can send it to the next master.

// farewell is what a member knows of the end of its connection with the master's proxy.
type farewell struct {
	possible bool // the connection leads to a member
	said     bool
	back     []byte // the beginning of what comes back
	kept     int    // zero bytes that may be the beginning of a mark: the client has not got them
}

const (
	// maxReturned limits the commands that come back; the clients of more are told that nothing was done.
	maxReturned = 1 << 20
	// farewellLimit bounds how long both sides take for it.
	farewellLimit = 5 * time.Second
)

// atStart reports whether the server's next packet begins an answer, or is unsolicited.
func (t *talk) atStart() bool {
	return t.phase == phaseCommand && !t.fromSrv.goesOn && t.answer.stage == stageFirst && !t.answer.begun
}

// saysFarewell takes an empty packet, and what stands behind it.
func (t *talk) saysFarewell(rest []byte) bool {
	f := &t.farewell
	if !f.possible || !t.atStart() {
		return false
	}
	f.said, f.back = true, clone(rest)
	return true
}

// forClient cuts off from what the server has sent, and followServer has seen, what is not for the
// client.
func (t *talk) forClient(b []byte) []byte {
	f, have := &t.farewell, t.fromSrv.have
	if !f.possible || !f.said && f.kept == 0 && len(t.marks.cuts) == 0 && (have == 0 || have >= wire.HeaderSize) {
		return b
	}
	if f.kept > 0 {
		b = append(make([]byte, f.kept), b...)
		f.kept = 0
	}
	b = t.marks.without(b)
	if f.said {
		return b[:len(b)-wire.HeaderSize-len(f.back)]
	}
	if have < wire.HeaderSize && t.atStart() && string(t.fromSrv.part[:have]) == hopMark[:have] {
		f.kept = have
		b = b[:len(b)-have]
	}
	return b
}

// saysFarewell reports whether the member that has forwarded a session that is over can go on with it
// elsewhere. The caller holds mu.
func (s mover) saysFarewell() bool {
	return s.why.kind == endDrained && s.hopped && s.hop.awaits && s.talk.idle()
}

// sendBack gives back what came behind the last answer, up to the end of the stream.
func sendBack(c net.Conn, early []byte) {
	_ = c.SetDeadline(time.Now().Add(farewellLimit))
	if _, err := c.Write(early); err != nil {
		return
	}
	buf := make([]byte, chunkSize)
	for {
		n, err := c.Read(buf)
		if _, werr := c.Write(buf[:n]); werr != nil || err != nil && !errors.Is(err, io.EOF) {
			return // without the end of the stream: what came back is not all
		}
		if err != nil {
			break
		}
	}
	if h, ok := c.(halfCloser); ok {
		_ = h.CloseWrite()
	}
}

var errReturned = errors.New("what came back is too long")

// takeBack ends the connection with the old master's proxy and reads what comes back.
func takeBack(server net.Conn, down *source, got []byte) ([]byte, error) {
	_ = server.SetDeadline(time.Now().Add(farewellLimit))
	if h, ok := server.(halfCloser); ok {
		_ = h.CloseWrite()
	}
	for {
		b, err := down.next()
		got = append(got, b...)
		down.release()
		switch {
		case len(got) > maxReturned:
			return nil, errReturned
		case len(b) > 0:
		case err == nil, errors.Is(err, io.EOF):
			return got, nil
		default:
			return nil, err
		}
	}
}
