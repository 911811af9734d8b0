package passwords

import (
	"context"
	"slices"

	"github.com/phxsql/phxsql/internal/cluster/peers"
	"github.com/phxsql/phxsql/internal/proxy/authcache"
	"github.com/phxsql/phxsql/paxos"
)

// In each exchange, a member sends the records that have changed since its last exchange, and asks each peer for those
// that have changed since that peer's last response. The first makes a new password known at once. The second makes up
// for lost messages and restarts.

var callChanges = peers.Declare[changesRequest, changesResponse]("client_password_changes")

// usersPerMessage keeps a message within the size limit of a call.
const usersPerMessage = 250

// cursor is a position in the changes of one process's cache.
type cursor struct {
	Process string            `json:"process"`
	Version authcache.Version `json:"version"`
}

type changesRequest struct {
	Records []authcache.Record      `json:"records,omitempty"`
	Since   map[paxos.NodeID]cursor `json:"since,omitempty"`
	Missed  []string                `json:"missed,omitempty"` // users whose records are wanted in any case
}

type changesResponse struct {
	Records []authcache.Record `json:"records,omitempty"`
	Next    cursor             `json:"next"`
	More    bool               `json:"more,omitempty"`
}

// exchanger shares a cache with the other members. Only one goroutine may call exchange.
type exchanger struct {
	cache   *authcache.Cache
	peers   *peers.Peers
	self    paxos.NodeID
	process string

	sent     authcache.Version
	received map[paxos.NodeID]cursor
}

func (e *exchanger) onChanges(_ context.Context, _ paxos.NodeID, req changesRequest) (changesResponse, error) {
	e.cache.Merge(req.Records)
	since := req.Since[e.self]
	if since.Process != e.process {
		since.Version = 0
	}
	users, next := e.cache.ChangedSince(since.Version, usersPerMessage)
	return changesResponse{
		Records: e.cache.RecordsOf(slices.Concat(users, req.Missed)...), Next: cursor{e.process, next}, More: len(users) == usersPerMessage,
	}, nil
}

// exchange reports whether it knows peers and all have responded, and whether more changes are waiting. A new
// member does not know its peers at first.
func (e *exchanger) exchange(ctx context.Context) (answered, more bool) {
	users, next := e.cache.ChangedSince(e.sent, usersPerMessage)
	e.sent, more = next, len(users) == usersPerMessage
	req := changesRequest{Records: e.cache.RecordsOf(users...), Since: e.received, Missed: e.cache.TakeMissed()}
	e.received = map[paxos.NodeID]cursor{}
	others := e.peers.Others()
	answered = len(others) > 0
	for _, r := range callChanges.AskEach(ctx, e.peers, others, req) {
		if r.Err != nil {
			answered = false
			e.received[r.Node] = req.Since[r.Node]
			continue
		}
		e.cache.Merge(r.Value.Records)
		e.received[r.Node] = r.Value.Next
		more = more || r.Value.More
	}
	return answered, more
}
