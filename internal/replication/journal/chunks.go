package journal

import (
	"fmt"
	"io"

	"github.com/phxsql/phxsql/internal/replication/entry"
	"github.com/phxsql/phxsql/paxos"
)

// Chunks reads a large transaction, which is split over several log entries, one chunk at a time.
// It is used after the transaction's last chunk has been chosen.
type Chunks struct {
	log        Log
	classifier classifier // the classification state, which identifies the next chunk of the transaction
	at         paxos.Instance
	last       paxos.Instance
	v          entry.Value
	rest       []byte // unread part of the current chunk, for Read
}

// newChunks returns a reader for the chunks of transaction t. The parameter last is the log
// position of the final chunk, which must be the last value that the classifier f has processed.
func newChunks(log Log, f classifier, t entry.Txn, last paxos.Instance) *Chunks {
	f.open = true
	f.txn = t
	f.next = 0
	return &Chunks{log: log, classifier: f, at: f.first, last: last}
}

// Next returns the events of the next chunk, which are valid until the next call. It returns io.EOF
// after the last chunk.
func (c *Chunks) Next() ([]byte, error) {
	for ; c.at <= c.last; c.at++ {
		e, err := c.log.Read(c.at)
		if err != nil {
			return nil, fmt.Errorf("read chunk at %d: %w", c.at, err)
		}
		if e.Kind != paxos.Normal {
			continue
		}
		if err := c.v.Decode(e.Data); err != nil {
			return nil, fmt.Errorf("read chunk at %d: %w", c.at, err)
		}
		if !c.classifier.continues(&c.v) {
			continue // skip a void value between two chunks
		}
		c.at++
		c.classifier.next += uint64(len(c.v.Events))
		return c.v.Events, nil
	}
	if t := &c.classifier.txn; c.classifier.next != t.Size {
		return nil, fmt.Errorf("chunks of %v hold %d bytes, want %d: %w", t.GTID, c.classifier.next, t.Size, entry.ErrMalformed)
	}
	return nil, io.EOF
}

// Read implements io.Reader over the events of all chunks.
func (c *Chunks) Read(p []byte) (int, error) {
	for len(c.rest) == 0 {
		var err error
		if c.rest, err = c.Next(); err != nil {
			return 0, err
		}
	}
	n := copy(p, c.rest)
	c.rest = c.rest[n:]
	return n, nil
}
