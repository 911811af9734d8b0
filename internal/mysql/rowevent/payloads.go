package rowevent

// Payloads reads complete transaction payload events, that is, compressed transactions. The memory
// that it needs does not depend on their uncompressed size. The zero value is ready to use. Call
// Close after the last use.
type Payloads struct{ expander expander }

// Measure returns the uncompressed size of a payload's events, including the checksums that Expand
// adds. The result corrected is true if a Corrector would change these events, for example because
// of a foreign key cascade. The function observe receives the events, as from Expand.
func (p *Payloads) Measure(payload []byte, observe func([]byte) error) (size int, corrected bool, err error) {
	c := NewCorrector(func([]byte) error { return nil })
	err = p.Expand(payload, func(b []byte) error {
		size += len(b)
		if err := observe(b); err != nil || corrected {
			return err
		}
		err := c.Write(b)
		corrected = c.marked || c.cascades.changed
		return err
	})
	return size, corrected, err
}

// Expand passes the events of a payload to out, in parts of any size. It adds their checksums, and
// changes nothing else.
func (p *Payloads) Expand(payload []byte, out func([]byte) error) error {
	p.expander = expander{out: out, payload: p.expander.payload, unmarked: true}
	return p.expander.write(payload)
}

// Close releases the resources used for decompression.
func (p *Payloads) Close() { p.expander.payload.close() }
