package readers

import (
	"cmp"
	"maps"
	"slices"
	"strconv"
	"time"

	"github.com/phxsql/phxsql/internal/cluster/peers"
	"github.com/phxsql/phxsql/internal/replication/binlogserver"
	"github.com/phxsql/phxsql/internal/replication/journal"
)

// maxTools limits the number of remembered tools. At the limit, the account with the most tools loses
// its oldest one, so that a tool with a new server ID for each run displaces no other account's.
const maxTools = 64

// tools holds the last position of each reader that is not a replica, whether or not it is registered.
// No log is retained for these positions. The key is the result of toolKey.
type tools map[string]peers.Tool

func toolKey(account string, serverID uint32) string {
	return strconv.FormatUint(uint64(serverID), 10) + " " + account
}

// observe records the positions of the readers that are connected to this member.
func (t tools) observe(now time.Time, live []binlogserver.Reader) {
	for _, r := range live {
		if r.Replica {
			continue
		}
		key, seen := toolKey(r.Account, r.ServerID), now.UTC()
		if earlier := t[key].Seen; !seen.After(earlier) { // another member's clock is ahead
			seen = earlier.Add(time.Nanosecond)
		}
		t[key] = peers.Tool{Account: r.Account, ServerID: r.ServerID, Through: r.Through, File: r.File, Position: r.Position, Seen: seen}
	}
	t.limit()
}

// merge merges what another member has announced.
func (t tools) merge(list []peers.Tool) {
	for _, r := range list {
		if key := toolKey(r.Account, r.ServerID); r.Seen.After(t[key].Seen) {
			t[key] = r
		}
	}
	t.limit()
}

func (t tools) limit() {
	for len(t) > maxTools {
		count := map[string]int{}
		for _, r := range t {
			count[r.Account]++
		}
		delete(t, slices.MinFunc(slices.Collect(maps.Keys(t)), func(a, b string) int {
			return cmp.Or(cmp.Compare(count[t[b].Account], count[t[a].Account]), t[a].Seen.Compare(t[b].Seen), cmp.Compare(a, b))
		}))
	}
}

// forget clears the positions of the tools with a name, and reports whether there were any. The records
// remain, so that they replace those of the other members.
func (t tools) forget(name string, now time.Time) (found bool) {
	for key, r := range t {
		if r.File == "" || !isNamed(readerOf(r), name) {
			continue
		}
		seen := slices.MaxFunc([]time.Time{now.UTC(), r.Seen.Add(time.Nanosecond)}, time.Time.Compare)
		t[key], found = peers.Tool{Account: r.Account, ServerID: r.ServerID, Seen: seen}, true
	}
	return found
}

func readerOf(r peers.Tool) binlogserver.Reader {
	return binlogserver.Reader{Account: r.Account, Name: binlogserver.NameOfServer(r.ServerID)}
}

// Tools returns the positions of all tools that this node knows, for its announcements.
func (k *Registry) Tools() []peers.Tool {
	k.mu.Lock()
	defer k.mu.Unlock()
	return slices.Collect(maps.Values(k.tools))
}

// LastSeen returns the position at which any member last saw a client, and the name with which
// Forget clears it. The last result is false if the client has never read.
func (k *Registry) LastSeen(client binlogserver.Reader) (name string, at journal.Position, ok bool) {
	registered := k.List()
	k.mu.Lock()
	own := k.tools[toolKey(client.Account, client.ServerID)]
	k.mu.Unlock()
	at, ok = binlogserver.PositionOf(own.File, own.Position), own.File != ""
	for _, r := range registered {
		if seen := binlogserver.PositionOf(r.File, r.Position); isNamed(client, r.Name) && r.File != "" && (!ok || !at.Before(seen)) {
			return r.Name, seen, true
		}
	}
	return client.User(), at, ok
}

// CountTools returns the number of readers that are not known to be replicas, and that are connected
// or can resume: the registered ones, and the other tools whose position is still in the log.
func (k *Registry) CountTools() (n int) {
	k.RecordPositions()
	first := k.firstAnywhere(time.Now())
	k.mu.Lock()
	defer k.mu.Unlock()
	counted := maps.Clone(k.tools)
	maps.DeleteFunc(counted, func(_ string, r peers.Tool) bool { return r.File == "" || r.Through+1 < first })
	for name, r := range k.positions {
		if !r.Replica && !k.lost[name] {
			n++
			maps.DeleteFunc(counted, func(_ string, r peers.Tool) bool { return isNamed(readerOf(r), name) })
		}
	}
	return n + len(counted)
}

// RecordPositions records the positions of the connected readers now. The periodic poll alone would
// miss the last seconds of each connection, and all of a short one.
func (k *Registry) RecordPositions() { k.poll(time.Now()) }
