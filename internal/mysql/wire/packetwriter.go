package wire

import "bufio"

// PacketWriter cuts payloads of known length into packets. A payload may come in pieces of any
// size, and one of any size needs no memory here.
type PacketWriter struct {
	W   *bufio.Writer
	Seq byte // of the next packet

	payload int  // bytes of the payload that are not written yet
	packet  int  // and of the present packet
	full    bool // the packet is a full one: another must follow
	header  [HeaderSize]byte
}

// Begin begins a payload of n bytes. The one before it is complete.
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

// Write writes the next bytes of the payload, over the borders of packets.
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
