package peers

import (
	"sync"
	"time"

	"github.com/phxsql/phxsql/paxos"
)

// Table keeps what each other node announced last. It is safe for concurrent use.
type Table struct {
	mu sync.Mutex
	by map[paxos.NodeID]heard
}

type heard struct {
	Announcement
	at time.Time
}

// NewTable returns an empty table.
func NewTable() *Table { return &Table{by: map[paxos.NodeID]heard{}} }

// Put takes in an announcement that came at a time. It reports false for one that was
// overtaken by a later one of the same process: that is dropped.
func (t *Table) Put(from paxos.NodeID, a Announcement, now time.Time) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	if old, ok := t.by[from]; ok && old.Boot == a.Boot && old.Seq >= a.Seq {
		return false
	}
	t.by[from] = heard{Announcement: a, at: now}
	return true
}

// All returns the last announcements that are no older than a time.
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
