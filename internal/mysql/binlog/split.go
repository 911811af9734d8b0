package binlog

// Splitter finds the event boundaries in a stream that arrives in chunks of any size.
type Splitter struct {
	head  [HeaderSize]byte // a partially received header
	nhead int
	left  uint32 // bytes of the current event not yet received
}

// Inside reports whether the stream is in the middle of an event.
func (s *Splitter) Inside() bool { return s.left > 0 || s.nhead > 0 }

// Left returns the number of remaining bytes of the current event.
func (s *Splitter) Left() uint32 { return s.left }

// Split processes the next chunk of the stream. For each event, it passes the header to the begin
// callback, which may modify the header's bytes. It then passes the rest of the event to the body
// callback, in one or more pieces. If the body callback calls Splitter.Left, the result still
// counts the bytes of the current piece.
func (s *Splitter) Split(b []byte, begin func(h Header, head []byte) error, body func([]byte) error) error {
	for len(b) > 0 {
		if s.left > 0 {
			n := min(len(b), int(s.left))
			if err := body(b[:n]); err != nil {
				return err
			}
			s.left -= uint32(n)
			b = b[n:]
			continue
		}
		n := copy(s.head[s.nhead:], b)
		s.nhead += n
		b = b[n:]
		if s.nhead < HeaderSize {
			return nil
		}
		h, err := ParseHeader(s.head[:])
		if err != nil {
			return err
		}
		s.left, s.nhead = h.Size-HeaderSize, 0
		if err := begin(h, s.head[:]); err != nil {
			return err
		}
	}
	return nil
}

// Skip advances over b without reporting its events.
func (s *Splitter) Skip(b []byte) error {
	return s.Split(b, func(Header, []byte) error { return nil }, func([]byte) error { return nil })
}
