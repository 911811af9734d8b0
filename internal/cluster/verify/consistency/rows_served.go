package consistency

import (
	"context"
	"errors"
	"fmt"
	"sync"

	"github.com/phxsql/phxsql/paxos"
)

// rowsRequest requests rows or row checksums of one chunk of a round.
type rowsRequest struct {
	ID    string `json:"id"`
	Chunk int    `json:"piece"`
	Sums  []byte `json:"sums,omitempty"` // see encodeSums
	// From is the byte offset in the encoded rows or checksums at which the answer starts. A long
	// answer is fetched in several parts. The master queries its server only for the first part,
	// when From is 0.
	From int `json:"from,omitempty"`
}

// rowsAnswer carries one part of the encoded rows; see Rows.
type rowsAnswer struct {
	Data  []byte `json:"data"`
	Size  int    `json:"size"`            // total size
	Large bool   `json:"large,omitempty"` // the rows exceed the limit; Data is empty
}

// answerBytes limits the size of the data in one response. The JSON encoding makes the response a
// third larger.
const answerBytes = 2 << 20

// repairSource runs on the master, and sends rows to the members that are being repaired. It reads
// the rows from a snapshot that the master took for the repair. It is safe for concurrent use.
type repairSource struct {
	mu      sync.Mutex // held while the session is used
	session *reader    // nil after the round has ended
	chunks  []Chunk
	rows    map[paxos.NodeID][]byte // the data that each member is currently fetching
}

func (g *repairSource) open(s *reader, chunks []Chunk) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.session = s
	g.chunks = chunks
	g.rows = map[paxos.NodeID][]byte{}
}

func (g *repairSource) close() {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.session, g.rows = nil, nil
}

// readChunk calls f to read a chunk from the snapshot of a repair round. The caller holds
// source.mu.
func (t *localRound) readChunk(ctx context.Context, n int, f func(Session, Chunk) error) error {
	g := &t.source
	switch {
	case g.session == nil:
		return errors.New("send rows: the round has ended")
	case n < 0 || n >= len(g.chunks):
		return fmt.Errorf("send rows: the round has no chunk %d", n)
	}
	p := g.chunks[n]
	err := g.session.read(ctx, p.Table, func() error { return f(g.session, p) })
	if p.ofTable() && t.ddl.changed(p.Table) {
		return errChanged
	}
	return err
}

func (a *Checker) onRowSums(ctx context.Context, from paxos.NodeID, req rowsRequest) (RowSums, error) {
	t, err := a.finished(ctx, req.ID)
	if err != nil {
		return RowSums{}, err
	}
	t.source.mu.Lock()
	defer t.source.mu.Unlock()
	var sums RowSums
	err = t.readChunk(ctx, req.Chunk, func(s Session, p Chunk) (err error) {
		if p.Rule != "" {
			sums, err = objectChecksums(ctx, s, p)
		} else if sums, err = RowChecksums(ctx, s, p); err == nil && sums.Sum.Computed != "" {
			sums.Columns, err = definitionsOf(ctx, s, p.Table)
		}
		return err
	})
	if err != nil {
		return RowSums{}, err
	}
	t.source.rows[from], sums.Each = sums.Each, sums.Each[:min(len(sums.Each), answerBytes)]
	return sums, nil
}

func (a *Checker) onRows(ctx context.Context, from paxos.NodeID, req rowsRequest) (rowsAnswer, error) {
	t, err := a.finished(ctx, req.ID)
	if err != nil {
		return rowsAnswer{}, err
	}
	g := &t.source
	g.mu.Lock()
	defer g.mu.Unlock()
	if req.From == 0 {
		var b []byte
		err := t.readChunk(ctx, req.Chunk, func(s Session, p Chunk) (err error) {
			sums := decodeSums(req.Sums, p.Checksum)
			if p.Rule != "" {
				b, err = encodeRecipes(ctx, s, p, sums, &t.redefined)
			} else {
				b, err = Rows(ctx, s, p, sums)
			}
			return err
		})
		if errors.Is(err, errLarge) {
			return rowsAnswer{Large: true}, nil
		}
		if err != nil {
			return rowsAnswer{}, err
		}
		g.rows[from] = b
	}
	b := g.rows[from]
	if req.From < 0 || req.From > len(b) {
		return rowsAnswer{}, fmt.Errorf("send rows: there are %d bytes, not %d", len(b), req.From)
	}
	return rowsAnswer{Data: b[req.From:min(len(b), req.From+answerBytes)], Size: len(b)}, nil
}

// remote implements Master through RPCs to the master of a round.
type remote struct {
	a *Checker
	r *Round
}

// Sums implements Master.
func (m remote) Sums(ctx context.Context, chunk int) (res RowSums, err error) {
	err = callRowSums.Call(ctx, m.a.o.Peers, m.r.Master, rowsRequest{ID: m.r.ID, Chunk: chunk}, &res)
	if err == nil && len(res.Each) < int(res.Sum.Rows)*m.r.Chunks[chunk].Checksum.Size() {
		res.Each, err = m.fetch(ctx, rowsRequest{ID: m.r.ID, Chunk: chunk}, res.Each)
	}
	return res, err
}

// Rows implements Master.
func (m remote) Rows(ctx context.Context, chunk int, sums []uint64) ([]byte, error) {
	return m.fetch(ctx, rowsRequest{ID: m.r.ID, Chunk: chunk, Sums: encodeSums(nil, m.r.Chunks[chunk].Checksum, sums...)}, nil)
}

// fetch requests the remaining parts of the master's answer, and appends them to b, the part
// already received.
func (m remote) fetch(ctx context.Context, req rowsRequest, b []byte) ([]byte, error) {
	for req.From = len(b); ; req.Sums = nil {
		var ans rowsAnswer
		if err := callRows.Call(ctx, m.a.o.Peers, m.r.Master, req, &ans); err != nil {
			return nil, err
		}
		if ans.Large {
			return nil, errLarge
		}
		b = append(b, ans.Data...)
		req.From = len(b)
		switch {
		case len(b) >= ans.Size:
			return b, nil
		case len(ans.Data) == 0:
			return nil, errors.New("read the master's rows: the data is truncated")
		}
	}
}
