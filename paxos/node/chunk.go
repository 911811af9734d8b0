package node

import (
	"bytes"
	"context"
	"encoding/binary"
	"fmt"
	"math/rand/v2"

	"github.com/phxsql/phxsql/paxos"
)

// A value larger than chunkSize is split into chunks of at most chunkSize bytes. Each chunk gets a
// header and is proposed as a separate entry. The value takes effect when its last chunk is chosen,
// provided that its other chunks directly precede that chunk in the log; only no-ops and membership
// changes may lie in between. Otherwise the value is void, and every member skips it. If a leader
// fails after some chunks, nothing needs to be cleaned up, and a state machine never sees a partial
// value.
//
//	0        8               24       28       32              40
//	+--------+---------------+--------+--------+---------------+----------
//	| magic  | value, random | index  | count  | size in bytes | the chunk
//	+--------+---------------+--------+--------+---------------+----------
//
// Numbers are little-endian. The field "value" is a random ID that all chunks of a value share. A
// small value that happens to begin with the magic bytes is wrapped in a single chunk, so that it
// is not mistaken for a chunk header.
const (
	chunkSize   = 1 << 20
	chunkHeader = 40
	// chunkWindow limits the total size of the chunks that are proposed but not yet chosen. While a
	// large value is being proposed in chunks, other proposals wait until its last chunk is queued.
	chunkWindow = 16 << 20
)

var chunkMagic = []byte("\xf1pxpiece")

// chunk is a part of a value.
type chunk struct {
	value        [16]byte
	index, count uint32
	size         uint64
	data         []byte
}

func (p *chunk) last() bool { return p.index == p.count-1 }

// chunkCount returns the number of chunks for a value, or 0 if the value is proposed without
// chunking.
func chunkCount(value []byte) uint32 {
	if len(value) <= chunkSize && !bytes.HasPrefix(value, chunkMagic) {
		return 0
	}
	return uint32(max(1, (len(value)+chunkSize-1)/chunkSize))
}

func (p *chunk) encode() []byte {
	b := make([]byte, 0, chunkHeader+len(p.data))
	b = append(append(b, chunkMagic...), p.value[:]...)
	b = binary.LittleEndian.AppendUint32(b, p.index)
	b = binary.LittleEndian.AppendUint32(b, p.count)
	b = binary.LittleEndian.AppendUint64(b, p.size)
	return append(b, p.data...)
}

// decodeChunk decodes a chunk. isChunk reports whether b begins with the chunk magic. p.count is 0
// if the chunk is malformed.
func decodeChunk(b []byte) (p chunk, isChunk bool) {
	if !bytes.HasPrefix(b, chunkMagic) {
		return chunk{}, false
	}
	if len(b) < chunkHeader {
		return chunk{}, true
	}
	copy(p.value[:], b[8:])
	p.index, p.count = binary.LittleEndian.Uint32(b[24:]), binary.LittleEndian.Uint32(b[28:])
	p.size, p.data = binary.LittleEndian.Uint64(b[32:]), b[chunkHeader:]
	want := max(1, (p.size+chunkSize-1)/chunkSize)
	length := uint64(chunkSize)
	if p.last() {
		length = p.size - (want-1)*chunkSize
	}
	if p.size > MaxValue || uint64(p.count) != want || p.index >= p.count || uint64(len(p.data)) != length {
		return chunk{}, true
	}
	return p, true
}

// assemble returns the application's value for a chosen entry. If the entry is the last chunk of a
// large value, assemble searches the log backward for the other chunks, and joins them. It searches
// only the instances that are higher than the second argument.
//
// The result ok is false if the entry is a chunk other than the last. It is also false if a chunk
// is missing or another value lies between the chunks; every member then skips the value.
func (g *group) assemble(e paxos.Entry, through paxos.Instance) (value []byte, ok bool, err error) {
	p, isChunk := decodeChunk(e.Data)
	switch {
	case !isChunk:
		return e.Data, true, nil
	case p.count == 0 || !p.last():
		return nil, false, nil
	case p.count == 1:
		return p.data, true, nil
	}
	value = make([]byte, p.size)
	copy(value[uint64(p.index)*chunkSize:], p.data)
	i := e.Instance
	for want := p.index; want > 0; {
		if i--; i <= through {
			return nil, false, nil
		}
		if i < g.log.First() {
			return nil, false, fmt.Errorf("collect chunks of instance %d: %w", e.Instance, ErrTrimmed)
		}
		b, err := g.log.Read(i)
		if err != nil {
			return nil, false, err
		}
		if b.Kind != paxos.Normal {
			continue
		}
		want--
		q, isChunk := decodeChunk(b.Data)
		if !isChunk || q.value != p.value || q.count != p.count || q.size != p.size || q.index != want {
			return nil, false, nil
		}
		copy(value[uint64(want)*chunkSize:], q.data)
	}
	return value, true, nil
}

// proposeChunks proposes a large value as several chunks. While this member leads, no other value
// comes between the chunks. The value takes effect only with its last chunk, so it counts as not
// proposed until that chunk is queued.
func (g *group) proposeChunks(ctx context.Context, value []byte, count uint32) outcome {
	if err := g.gate.Acquire(ctx, gateWidth); err != nil {
		return outcome{err: fmt.Errorf("%w: %w", ErrOverload, err)}
	}
	p := chunk{count: count, size: uint64(len(value))}
	binary.LittleEndian.PutUint64(p.value[:], rand.Uint64())
	binary.LittleEndian.PutUint64(p.value[8:], rand.Uint64())
	lost := make(chan error, 1)
	for ; ; p.index++ {
		from := int(p.index) * chunkSize
		p.data = value[from:min(from+chunkSize, len(value))]
		select {
		case err := <-lost:
			g.gate.Release(gateWidth)
			return outcome{err: fmt.Errorf("%w any more: %w", ErrNotLeader, err)}
		default:
		}
		if p.last() {
			break
		}
		if err := g.proposeChunk(ctx, &p, lost); err != nil {
			g.gate.Release(gateWidth)
			return outcome{err: err}
		}
	}
	o := g.proposeOne(ctx, p.encode(), gateWidth)
	if o.err == nil && g.opt.Machine == nil { // without a state machine, the applier does not check that the chunks form a complete value, so check here
		e, err := g.log.Read(o.instance)
		if _, ok, werr := g.assemble(e, 0); err == nil && werr == nil && !ok {
			o.err = errVoid
		}
	}
	return o
}

// proposeChunk queues one chunk of a large value, other than the last chunk. If the chunk is not
// chosen, the error is sent to the channel "lost", which keeps only the first such error.
func (g *group) proposeChunk(ctx context.Context, p *chunk, lost chan error) error {
	size := int64(len(p.data)) + callSize
	if err := g.window.Acquire(ctx, size); err != nil {
		return fmt.Errorf("%w: %w", ErrOverload, err)
	}
	err := g.log.TryPropose(p.encode(), func(_ paxos.Instance, err error) {
		g.window.Release(size)
		if err != nil {
			select {
			case lost <- err:
			default:
			}
		}
	})
	if err != nil {
		g.window.Release(size)
	}
	return err
}

// errVoid means that a large value is never applied, because another leader's values were chosen
// between its chunks. It wraps ErrNotLeader, the error from which callers of Propose know that a
// value has had no effect.
var errVoid = fmt.Errorf("another leader's values came between its chunks: %w", ErrNotLeader)
