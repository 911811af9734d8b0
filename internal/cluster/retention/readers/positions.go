package readers

import (
	"cmp"
	"maps"
	"time"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/replication/binlogserver"
	"github.com/phxsql/phxsql/paxos"
)

// activeFor is how long a binary log reader counts as active after a member last saw it connected.
// The time allows for two delays. Members exchange the readers' positions only once a second. Also,
// when a member fails, its last report stays in use for a while.
const activeFor = 10 * time.Second

// positions maps the name of each registered binary log reader to how far that reader has read. The
// Registry updates the map from this node's connections and from other members' reports, in any
// order.
type positions map[string]api.KeptReader

// newer reports whether a is a more recent record of a binary log reader's position than b. A
// record from a later connection is always newer, even with a lower log position, because a reader
// can go back when it reconnects. Within one connection, the higher position is newer.
func newer(a, b api.KeptReader) bool {
	return cmp.Or(cmp.Compare(a.Connection, b.Connection), cmp.Compare(a.Through, b.Through), a.Seen.Compare(b.Seen)) > 0
}

// setRegistered updates the set of registered readers. The parameter maps each reader's name to the
// log position of its registration. Readers that are no longer registered are dropped. If a reader
// was unregistered and then registered again, its earlier read position is discarded.
func (p positions) setRegistered(names map[string]paxos.Instance) {
	maps.DeleteFunc(p, func(name string, r api.KeptReader) bool { return names[name] != r.Kept })
	for name, since := range names {
		if _, ok := p[name]; !ok {
			p[name] = api.KeptReader{Name: name, Kept: since}
		}
	}
}

// merge merges the positions that another member has announced.
func (p positions) merge(list []api.KeptReader) {
	for _, r := range list {
		if old, ok := p[r.Name]; ok && r.Kept == old.Kept && newer(r, old) {
			p[r.Name] = r
		}
	}
}

// observe updates p with the positions of the binary log readers that are connected to this member.
//
// Only a reader's newest connection counts, because a dead connection may linger on another member.
// To identify the newest, observe numbers the connections in increasing order, and stores the
// numbers in the map connections. An older connection that is still open counts again once the
// newest has not been seen for activeFor. The older connection then gets a new number.
func (p positions) observe(self paxos.NodeID, now time.Time, live []binlogserver.Reader, connections map[connection]int64) {
	for name, old := range p {
		for _, r := range live {
			if r.NonBlocking || !isNamed(r, name) {
				continue
			}
			key := connection{name, r.Connection, r.Since}
			number, known := connections[key]
			if !known || (number < old.Connection && now.Sub(old.Seen) > activeFor) {
				number = max(now.UnixMilli(), old.Connection+1)
				connections[key] = number
			}
			at := api.KeptReader{Name: name, Kept: old.Kept, Connection: number,
				Through: r.Through, File: r.File, Position: r.Position, Server: self, Seen: now.UTC(), Replica: r.Replica}
			if newer(at, old) {
				old = at
			}
		}
		p[name] = old
	}
}

// connection identifies a reader's connection to this member.
type connection struct {
	name  string
	id    uint32
	since time.Time
}

// isNamed reports whether name refers to the given binary log reader. The name can be the reader's
// own name, its account (user@host), or just the user part of that account.
func isNamed(r binlogserver.Reader, name string) bool {
	return name == r.Name || name == r.Account || name == r.User()
}
