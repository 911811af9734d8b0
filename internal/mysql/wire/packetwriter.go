package wire

import "bufio"

// PacketWriter splits payloads of known length into packets. A payload may be written in chunks of
// any size, and is never held in memory as a whole.
type PacketWriter struct {
	W   *bufio.Writer
	Seq byte // sequence number of the next packet

	payload int  // bytes of the payload that are not written yet
	packet  int  // bytes of the current packet that are not written yet
	full    bool // the current packet has the maximum size, so another packet must follow
	header  [HeaderSize]byte
}

// Begin starts a payload of n bytes. The previous payload must be complete.
func (p *PacketWriter) Begin(n int) error {
	p.payload = n
	return p.next()
}

func (p *PacketWriter) next() error {
	n := min(p.payload, MaxPayload)
	p.packet, p.full = n, n == MaxPayload
	p.header = [HeaderSize]byte{byte(n), byte(n >> 8), byte(n >> 16), p.Seq}
	p.Seq++
	_, err := p.W.Write(p.header[:])
	return err
}

// Write writes the next bytes of the payload, and starts new packets as needed.
func (p *PacketWriter) Write(b []byte) error {
	for len(b) > 0 {
		n := min(len(b), p.packet)
		if _, err := p.W.Write(b[:n]); err != nil {
			return err
		}
		b = b[n:]
		p.packet -= n
		p.payload -= n
		if p.packet == 0 && p.full {
			if err := p.next(); err != nil {
				return err
			}
		}
	}
	return nil
}
