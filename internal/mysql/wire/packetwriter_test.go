package wire

import (
	"bufio"
	"bytes"
	"testing"

	"github.com/phxsql/phxsql/internal/harness/testenv"
)

// Payloads are split into packets correctly, including a payload whose length is an exact multiple
// of the maximum packet size.
func TestPayloadsAreSplitIntoPackets(t *testing.T) {
	testenv.OnlyFull(t)
	var out bytes.Buffer
	p := PacketWriter{W: bufio.NewWriter(&out), Seq: 255}
	for _, n := range []int{0, 1, MaxPayload - 1, MaxPayload, MaxPayload + 1, 2 * MaxPayload} {
		payload := bytes.Repeat([]byte("0123456789"), n/10+1)[:n]
		if err := p.Begin(n); err != nil {
			t.Fatal(err)
		}
		for rest := payload; len(rest) > 0; { // write in chunks that do not align with packet boundaries
			k := min(len(rest), 1000003)
			if err := p.Write(rest[:k]); err != nil {
				t.Fatal(err)
			}
			rest = rest[k:]
		}
	}
	if err := p.W.Flush(); err != nil {
		t.Fatal(err)
	}
	b, seq := out.Bytes(), byte(255)
	for _, n := range []int{0, 1, MaxPayload - 1, MaxPayload, 0, MaxPayload, 1, MaxPayload, MaxPayload, 0} {
		if got := int(b[0]) | int(b[1])<<8 | int(b[2])<<16; got != n || b[3] != seq {
			t.Fatalf("packet %d of %d bytes, want %d of %d", b[3], got, seq, n)
		}
		b = b[HeaderSize+n:]
		seq++
	}
	if len(b) != 0 {
		t.Errorf("%d bytes too many", len(b))
	}
}
