package protocol

import (
	"bytes"
	"slices"
	"testing"

	"github.com/phxsql/phxsql/internal/mysql/wire"
)

func TestAssemblerGrowsInFewStepsWithinReceivedSize(t *testing.T) {
	sent := wire.AppendPacket(nil, 0, bytes.Repeat([]byte("0123456"), 600_000))
	var a Assembler
	var packet []byte
	capacities := map[int]bool{}
	for part := range slices.Chunk(sent, 32<<10) {
		packet, _ = a.Next(part)
		capacities[cap(a.partial)] = true
		if cap(a.partial) > growthFactor*len(a.partial) {
			t.Fatalf("a buffer of %d bytes holds %d", cap(a.partial), len(a.partial))
		}
	}
	if !bytes.Equal(packet, sent) || len(capacities) > 4 {
		t.Errorf("got %d of %d bytes, in buffers of the sizes %v", len(packet), len(sent), capacities)
	}
}
