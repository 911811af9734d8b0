package protocol

import "github.com/phxsql/phxsql/internal/mysql/wire"

// Assembler collects whole packets from a stream. It buffers only a packet that arrives in parts.
type Assembler struct{ partial []byte }

// Next consumes b up to the end of the next packet, and returns that packet with its header. If the
// packet is incomplete, it consumes all of b and returns nil. The packet can alias b.
func (a *Assembler) Next(b []byte) (packet, rest []byte) {
	if size := packetSize(b); len(a.partial) == 0 && len(b) >= size {
		return b[:size:size], b[size:]
	}
	for len(b) > 0 {
		n := min(packetSize(a.partial)-len(a.partial), len(b))
		a.reserve(n)
		a.partial, b = append(a.partial, b[:n]...), b[n:]
		if len(a.partial) == packetSize(a.partial) {
			return a.Flush(), b
		}
	}
	return nil, nil
}

// growthFactor limits the buffer of a packet to a multiple of the bytes that have arrived, because the
// size in its header is only a claim. The small steps of append would copy a large packet five times.
const growthFactor = 8

// reserve makes room for n more bytes of the packet.
func (a *Assembler) reserve(n int) {
	if needed := len(a.partial) + n; needed > cap(a.partial) {
		a.partial = append(make([]byte, 0, min(growthFactor*needed, packetSize(a.partial))), a.partial...)
	}
}

// Expected returns the total size of the partly received packet, or 0 if no packet is partly
// received. Until the packet's header is complete, it returns the header size.
func (a *Assembler) Expected() int {
	if len(a.partial) == 0 {
		return 0
	}
	return packetSize(a.partial)
}

// Flush removes and returns the buffered bytes.
func (a *Assembler) Flush() []byte {
	b := a.partial
	a.partial = nil
	return b
}

// packetSize returns the total size of the packet at the start of b. If b does not yet hold a
// complete header, it returns the header size.
func packetSize(b []byte) int {
	if len(b) < wire.HeaderSize {
		return wire.HeaderSize
	}
	return wire.HeaderSize + wire.PayloadLen(b)
}

// truncate shortens a packet to a payload of n bytes.
func truncate(packet []byte, n int) []byte {
	packet[0] = byte(n)
	packet[1] = byte(n >> 8)
	packet[2] = byte(n >> 16)
	return packet[:wire.HeaderSize+n]
}
