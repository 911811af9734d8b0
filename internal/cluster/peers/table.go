package peers

import (
	"sync"
	"time"

	"github.com/phxsql/phxsql/paxos"
)

// Table keeps the last announcement of each other node. It is safe for concurrent use.
type Table struct {
	mu sync.Mutex
	by map[paxos.NodeID]tableEntry
}

type tableEntry struct {
	Announcement
	at    time.Time
	first time.Time // when the first announcement from the sender's current process arrived
}

// NewTable returns an empty table.
func NewTable() *Table { return &Table{by: map[paxos.NodeID]tableEntry{}} }

// Put stores an announcement with the time at which it was received. It drops the announcement and
// returns false if a later announcement from the same process has already arrived.
func (t *Table) Put(from paxos.NodeID, a Announcement, now time.Time) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	first := now
	if old, ok := t.by[from]; ok && old.Boot == a.Boot {
		if old.Seq >= a.Seq {
			return false
		}
		first = old.first
	}
	t.by[from] = tableEntry{Announcement: a, at: now, first: first}
	return true
}

// barredMargin is a safety margin that Table.ElectableIn adds to its result. It allows for drift
// between the two nodes' clocks since the last announcement.
const barredMargin = 50 * time.Millisecond

// ElectableIn returns the time until a restarted node takes part in elections again. If the node's
// release does not announce that time, ElectableIn assumes one lease period from the node's first
// announcement.
func (t *Table) ElectableIn(id paxos.NodeID, lease time.Duration, now time.Time) time.Duration {
	t.mu.Lock()
	defer t.mu.Unlock()
	h := t.by[id]
	from, length := h.first, lease
	if h.ElectableIn != nil {
		from, length = h.at, *h.ElectableIn
	}
	if length <= 0 {
		return 0
	}
	return max(0, from.Add(length+barredMargin).Sub(now))
}

// All returns each node's last announcement, omitting announcements that are older than the given
// age.
func (t *Table) All(age time.Duration) []Announcement {
	t.mu.Lock()
	defer t.mu.Unlock()
	now, list := time.Now(), []Announcement(nil)
	for _, h := range t.by {
		if now.Sub(h.at) <= age {
			list = append(list, h.Announcement)
		}
	}
	return list
}

// Get returns the last announcement of a node and its age.
func (t *Table) Get(id paxos.NodeID, now time.Time) (Announcement, time.Duration, bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	h, ok := t.by[id]
	return h.Announcement, now.Sub(h.at), ok
}
