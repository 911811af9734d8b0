package rowevent

import (
	"errors"
	"fmt"
	"io"
	"iter"

	"github.com/phxsql/phxsql/internal/mysql/binlog"
)

// errSkipPayload ends the decoding of a payload early, without a failure.
var errSkipPayload = errors.New("skip the rest of the payload")

// payloadStream decodes a transaction payload while it arrives. The decompressor pulls its input,
// so it runs as a coroutine that is suspended whenever the input is exhausted.
type payloadStream struct {
	payloads binlog.Decompressor
	buffer   []byte
	input    []byte
	err      error

	suspend func(struct{}) bool
	resume  func() (struct{}, bool)
	stop    func()
}

// start begins to decode a payload whose body has the given size. It passes the payload's events,
// which have no checksums, to the given callback in chunks of any size. The callback may return
// errSkipPayload to stop early.
func (p *payloadStream) start(size int64, emit func([]byte) error) {
	p.abandon()
	p.err = nil
	p.resume, p.stop = iter.Pull(func(yield func(struct{}) bool) {
		p.suspend = yield
		p.err = p.decode(size, emit)
	})
}

// write supplies the next bytes of the payload's body, and decodes as much of the payload as has
// arrived.
func (p *payloadStream) write(b []byte) error {
	p.input = b
	p.resume()
	return p.err
}

// Read implements io.Reader for the decompressor's coroutine. It returns the bytes that were passed
// to write.
func (p *payloadStream) Read(b []byte) (int, error) {
	for len(p.input) == 0 {
		if !p.suspend(struct{}{}) {
			return 0, io.ErrUnexpectedEOF
		}
	}
	n := copy(b, p.input)
	p.input = p.input[n:]
	return n, nil
}

func (p *payloadStream) decode(size int64, emit func([]byte) error) error {
	events, err := p.payloads.Open(p, size)
	if p.buffer == nil {
		p.buffer = make([]byte, 32<<10)
	}
	var split binlog.Splitter
	for err == nil {
		var n int
		n, err = events.Read(p.buffer)
		if err := emit(p.buffer[:n]); errors.Is(err, errSkipPayload) {
			return nil
		} else if err != nil {
			return err
		}
		if err := split.Skip(p.buffer[:n]); err != nil {
			return err
		}
	}
	if errors.Is(err, io.EOF) && !split.Inside() {
		return nil
	}
	return fmt.Errorf("decode payload: %w", err)
}

// abandon ends the coroutine of an incomplete payload.
func (p *payloadStream) abandon() {
	if p.stop != nil {
		p.stop()
	}
}

func (p *payloadStream) close() {
	p.abandon()
	p.payloads.Close()
}
