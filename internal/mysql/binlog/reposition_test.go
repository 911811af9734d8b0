package binlog

import (
	"encoding/binary"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/phxsql/phxsql/internal/harness/testenv"
)

// After SetLogPos changes an event's position, the event has a valid checksum, and corruption is
// still detected.
func TestChangingEventPositionUpdatesChecksum(t *testing.T) {
	r := rand.New(rand.NewPCG(testenv.Seed(t, 1), 2))
	for _, n := range []int{0, 1, 3, 13, 100, 4096, 70_001, 3 << 20} {
		body := make([]byte, n)
		for i := range body {
			body[i] = byte(r.Uint32())
		}
		for _, pos := range []uint32{0, 4, 1<<32 - 1, r.Uint32()} {
			event := AppendEvent(nil, Header{Timestamp: unix(time.Now()), Type: Query, ServerID: 7}, body, r.Uint32())
			sum := SetLogPos(event[:HeaderSize], pos)
			tail := event[len(event)-ChecksumSize:]
			binary.LittleEndian.PutUint32(tail, binary.LittleEndian.Uint32(tail)^sum)
			if h, err := ParseHeader(event); err != nil || h.LogPos != pos || !Verify(event) {
				t.Fatalf("event of %d bytes moved to %d: %+v, %v, checksum right: %v", n, pos, h, err, Verify(event))
			}
			event[len(event)/2] ^= 0x10
			if Verify(event) {
				t.Fatalf("damage in an event of %d bytes does not show", n)
			}
		}
	}
}
