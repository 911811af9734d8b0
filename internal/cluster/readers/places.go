package readers

import (
	"cmp"
	"maps"
	"strings"
	"time"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/replication/binlogserver"
	"github.com/phxsql/phxsql/paxos"
)

// readsFor is how long a reader counts as reading after it was seen: others hear of it once a
// second, and of what they heard from those that have died for a while.
const readsFor = 10 * time.Second

// places are how far the readers are that the log is kept for, by name. It is a value: whoever owns
// it takes in what is seen and what others say, in any order.
type places map[string]api.KeptReader

// newer orders what is known of one reader: by its connection, as a tool may go back to an older
// place when it connects anew; then by how far it is.
func newer(a, b api.KeptReader) bool {
	return cmp.Or(cmp.Compare(a.Connection, b.Connection), cmp.Compare(a.Through, b.Through), a.Seen.Compare(b.Seen)) > 0
}

// keep takes in which readers are named, and since when. Others are forgotten, and so is where one was
// before it was named anew.
func (p places) keep(names map[string]paxos.Instance) {
	maps.DeleteFunc(p, func(name string, r api.KeptReader) bool { return names[name] != r.Kept })
	for name, since := range names {
		if _, ok := p[name]; !ok {
			p[name] = api.KeptReader{Name: name, Kept: since}
		}
	}
}

// hear takes in what another member knows.
func (p places) hear(list []api.KeptReader) {
	for _, r := range list {
		if old, ok := p[r.Name]; ok && r.Kept == old.Kept && newer(r, old) {
			p[r.Name] = r
		}
	}
}

// see takes in who reads at this member now. A connection counts if there is no newer one: a dead
// one may linger at another member. connections has the numbers of those that were seen before.
func (p places) see(self paxos.NodeID, now time.Time, live []binlogserver.Reader, connections map[connection]int64) {
	for name, old := range p {
		for _, r := range live {
			if r.Ends || !isNamed(r, name) {
				continue
			}
			key := connection{name, r.Connection, r.Since}
			number, known := connections[key]
			if !known || number < old.Connection && now.Sub(old.Seen) > readsFor {
				number = max(now.UnixMilli(), old.Connection+1)
				connections[key] = number
			}
			at := api.KeptReader{Name: name, Kept: old.Kept, Connection: number, Through: r.Through, File: r.File, Position: r.Position, Server: self, Seen: now.UTC()}
			if newer(at, old) {
				old = at
			}
		}
		p[name] = old
	}
}

// connection is one of a reader at this member.
type connection struct {
	name  string
	id    uint32
	since time.Time
}

// isNamed reports whether a reader is meant by a name: its own, its account's, or its user's.
func isNamed(r binlogserver.Reader, name string) bool {
	user := r.Account
	if at := strings.LastIndexByte(user, '@'); at >= 0 {
		user = user[:at]
	}
	return name == r.Name || name == r.Account || name == user
}
