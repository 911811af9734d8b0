package peers

import (
	"crypto/sha256"
	"fmt"
	"maps"
	"slices"
	"sync"

	"github.com/phxsql/phxsql/internal/mysql/gtid"
	"github.com/phxsql/phxsql/paxos"
)

// The GTID set in an announcement grows with each crashed master. A node therefore sends a long set only once, as a
// base, and afterward the entries that differ from that base. Each node announces which bases it has.

// maxWholeGTIDs is the length of the longest set that is always sent whole.
const maxWholeGTIDs = 1024

// AbridgedGTIDs replaces Member.Engine.GTIDExecuted in transit.
type AbridgedGTIDs struct {
	Base    string   `json:"base"`           // the digest of Text
	Text    string   `json:"text,omitempty"` // omitted if the receiver has it
	Changed []string `json:"changed,omitempty"`
}

// gtidBases is safe for concurrent use.
type gtidBases struct {
	mu       sync.Mutex
	own      AbridgedGTIDs
	received map[paxos.NodeID]receivedGTIDs
}

type receivedGTIDs struct {
	AbridgedGTIDs
	whole string
}

// abridge returns the announcement for a node whose own last announcement is given.
func (b *gtidBases) abridge(a Announcement, self paxos.NodeID, receiver *Announcement) *Announcement {
	set := a.Member.Engine.GTIDExecuted
	if len(set) <= maxWholeGTIDs {
		return &a
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	changed, _, ok := gtid.Changes(b.own.Text, set)
	if !ok || b.own.Base == "" {
		b.own, changed = AbridgedGTIDs{Base: fmt.Sprintf("%.12x", sha256.Sum256([]byte(set))), Text: set}, nil
	}
	a.Member.Engine.GTIDExecuted = ""
	a.GTIDs = &AbridgedGTIDs{Base: b.own.Base, Changed: changed}
	if receiver.GTIDBases[self] != b.own.Base {
		a.GTIDs.Text = b.own.Text
	}
	return &a
}

// expand reverses abridge. If this process lacks the base, the set stays empty until the sender has learned that.
func (b *gtidBases) expand(from paxos.NodeID, a *Announcement) {
	got := a.GTIDs
	if got == nil {
		return
	}
	a.GTIDs = nil
	b.mu.Lock()
	defer b.mu.Unlock()
	r := b.received[from]
	if got.Text != "" {
		r = receivedGTIDs{AbridgedGTIDs{Base: got.Base, Text: got.Text}, got.Text}
	}
	if r.Base != got.Base {
		return
	}
	if !slices.Equal(r.Changed, got.Changed) {
		r.Changed, r.whole = got.Changed, gtid.Patch(r.Text, got.Changed)
	}
	if b.received == nil {
		b.received = map[paxos.NodeID]receivedGTIDs{}
	}
	b.received[from] = r
	a.Member.Engine.GTIDExecuted = r.whole
}

// held returns the digests of the bases of the given nodes, and forgets those of other nodes.
func (b *gtidBases) held(nodes []paxos.NodeID) map[paxos.NodeID]string {
	b.mu.Lock()
	defer b.mu.Unlock()
	maps.DeleteFunc(b.received, func(id paxos.NodeID, _ receivedGTIDs) bool { return !slices.Contains(nodes, id) })
	if len(b.received) == 0 {
		return nil
	}
	digests := map[paxos.NodeID]string{}
	for id, r := range b.received {
		digests[id] = r.Base
	}
	return digests
}
