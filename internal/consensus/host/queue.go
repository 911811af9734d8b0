package host

import (
	"slices"

	"github.com/phxsql/phxsql/internal/consensus/replica"
)

// proposal is a value waiting for the core to accept it.
type proposal struct {
	data []byte
	done replica.Done
}

// proposalOverhead is the size charged for a queued proposal in addition to its data.
const proposalOverhead = 64

func (p *proposal) size() int64 { return int64(len(p.data)) + proposalOverhead }

// proposals is a FIFO queue.
type proposals struct {
	list  []proposal
	head  int   // index of the oldest queued proposal
	bytes int64 // total size of the queued proposals
}

func (q *proposals) put(p proposal) {
	switch {
	case q.head == len(q.list):
		q.list, q.head = q.list[:0], 0
	case len(q.list) == cap(q.list) && q.head > len(q.list)/2: // compact; each proposal is moved at most once
		n := copy(q.list, q.list[q.head:])
		clear(q.list[n:])
		q.list, q.head = q.list[:n], 0
	}
	q.list = append(q.list, p)
	q.bytes += p.size()
}

// take appends the oldest proposals to batch until it has count proposals or at least limit bytes,
// and reports whether any remain.
func (q *proposals) take(batch []proposal, count, limit int) (taken []proposal, more bool) {
	for bytes := 0; q.head < len(q.list) && len(batch) < count && bytes < limit; q.head++ {
		p := q.list[q.head]
		q.list[q.head] = proposal{}
		q.bytes -= p.size()
		bytes += len(p.data)
		batch = append(batch, p)
	}
	return batch, q.head < len(q.list)
}

// putBack returns proposals to the front of the queue.
func (q *proposals) putBack(list []proposal) {
	q.list = slices.Insert(q.list, q.head, list...)
	for i := range list {
		q.bytes += list[i].size()
	}
}

// drain removes and returns all proposals.
func (q *proposals) drain() []proposal {
	all := q.list[q.head:]
	*q = proposals{}
	return all
}
