package proxy

import (
	"net"
	"strings"
	"testing"
	"time"
)

// buffered is a connection that returns buffered bytes regardless of the deadline, as TLS does.
type buffered struct {
	net.Conn
	rest *strings.Reader
}

func (b buffered) Read(p []byte) (int, error)    { return b.rest.Read(p) }
func (buffered) SetReadDeadline(time.Time) error { return nil }

// After the proxy has read bytes from a connection, it checks for EOF before it forwards them. That
// check must not lose any data that the connection has buffered.
func TestEOFCheckPreservesBufferedData(t *testing.T) {
	var text strings.Builder
	for i := range 2*chunkSize + 100 {
		text.WriteByte(byte(i % 251))
	}
	s := newConnReader(buffered{rest: strings.NewReader(text.String())})
	var got []byte
	reads := 0
	for !s.ended() {
		b, err := s.next()
		if err != nil {
			t.Fatal(err)
		}
		s.ended()
		got = append(got, b...)
		s.release()
		reads++
	}
	if string(got) != text.String() || reads > 3 {
		t.Errorf("got %d bytes of %d in %d reads", len(got), text.Len(), reads)
	}
}
