package sim

import "github.com/phxsql/phxsql/paxos"

// simTime is the true simulated time in nanoseconds, which no node can observe.
type simTime int64

type itemKind uint8

const (
	itemMessage itemKind = iota + 1
	itemTick
	itemTurn
	itemSynced
	itemRestart
	itemResume
	itemFault
	itemPropose
	itemHeal
	itemCheckFinal
	itemSplitMembership
	itemSeek
	itemEnd       // ends a process whose disk has failed
	itemFreeSpace // frees space on a full disk
	itemCopied
	itemWitnessed
)

// item is a scheduled event.
type item struct {
	at          simTime
	seq         uint64 // orders items with the same time by creation
	kind        itemKind
	node        int    // index of the node
	incarnation int    // the item is ignored if the node has restarted since this incarnation
	arg         uint64 // the LSN, for an item of kind itemSynced
	msg         *paxos.Message
}

func (a *item) before(b *item) bool {
	if a.at != b.at {
		return a.at < b.at
	}
	return a.seq < b.seq
}

// queue is a binary heap of items.
type queue struct {
	items []item
	seq   uint64
}

func (q *queue) push(it item) {
	q.seq++
	it.seq = q.seq
	q.items = append(q.items, it)
	i := len(q.items) - 1
	for i > 0 {
		up := (i - 1) / 2
		if q.items[up].before(&it) {
			break
		}
		q.items[i] = q.items[up]
		i = up
	}
	q.items[i] = it
}

func (q *queue) pop() item {
	top := q.items[0]
	n := len(q.items) - 1
	last := q.items[n]
	q.items[n] = item{}
	q.items = q.items[:n]
	if n == 0 {
		return top
	}
	i := 0
	for {
		down := 2*i + 1
		if down >= n {
			break
		}
		if down+1 < n && q.items[down+1].before(&q.items[down]) {
			down++
		}
		if last.before(&q.items[down]) {
			break
		}
		q.items[i] = q.items[down]
		i = down
	}
	q.items[i] = last
	return top
}
