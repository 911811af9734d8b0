package passwords

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"slices"

	"github.com/phxsql/phxsql/internal/cluster/peers"
	"github.com/phxsql/phxsql/internal/proxy/authcache"
	"github.com/phxsql/phxsql/paxos"
)

// In each exchange, a member sends the records that have changed since its last exchange, and asks each peer for those
// that have changed since that peer's last response. The first makes a new password known at once. The second makes up
// for lost messages and restarts.

var (
	callChanges = peers.Declare[changesRequest, changesResponse]("client_password_changes")
	// callPasswords serves releases before 1.4, which compare and send whole caches.
	callPasswords = peers.Declare[passwordsMessage, passwordsMessage]("client_passwords")

	exchangesChanges = peers.DeclareFeature("password_changes")
)

const (
	// usersPerMessage keeps a message within the size limit of a call.
	usersPerMessage = 250
	// maxWholeCache is the number of users that an earlier release accepts.
	maxWholeCache = 10_000
)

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

type passwordsMessage struct {
	Digest  string             `json:"digest"` // hash of all records in the sender's cache
	Records []authcache.Record `json:"records,omitempty"`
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

// exchange reports whether a peer has responded, and whether more changes are waiting. A new member does not know its
// peers at first.
func (e *exchanger) exchange(ctx context.Context) (answered, more bool) {
	users, next := e.cache.ChangedSince(e.sent, usersPerMessage)
	e.sent, more = next, len(users) == usersPerMessage
	req := changesRequest{Records: e.cache.RecordsOf(users...), Since: e.received, Missed: e.cache.TakeMissed()}
	current, earlier := e.others()
	answered = e.exchangeWhole(ctx, earlier, req.Records)
	e.received = map[paxos.NodeID]cursor{}
	for _, r := range callChanges.AskEach(ctx, e.peers, current, req) {
		if r.Err != nil {
			e.received[r.Node] = req.Since[r.Node]
			continue
		}
		e.cache.Merge(r.Value.Records)
		e.received[r.Node] = r.Value.Next
		answered, more = true, more || r.Value.More
	}
	return answered, more
}

// others divides the other nodes by their release.
func (e *exchanger) others() (current, earlier []paxos.NodeID) {
	for _, id := range e.peers.Nodes() {
		switch a, _ := e.peers.Alive(id); {
		case id == e.self:
		case a.Boot != "" && !exchangesChanges.In(a):
			earlier = append(earlier, id)
		default:
			current = append(current, id)
		}
	}
	return current, earlier
}

// exchangeWhole sends changed records to members of an earlier release, which respond with all of theirs if they differ.
func (e *exchanger) exchangeWhole(ctx context.Context, nodes []paxos.NodeID, changed []authcache.Record) (answered bool) {
	if len(nodes) == 0 {
		return false
	}
	all, _ := e.cache.Records()
	answers, _ := peers.Split(callPasswords.AskEach(ctx, e.peers, nodes, passwordsMessage{digestOf(all), changed}))
	for _, m := range answers {
		e.cache.Merge(m.Records)
	}
	return len(answers) > 0
}

func (e *exchanger) onPasswords(_ context.Context, _ paxos.NodeID, m passwordsMessage) (passwordsMessage, error) {
	e.cache.Merge(m.Records)
	records, _ := e.cache.Records()
	mine := passwordsMessage{Digest: digestOf(records)}
	if mine.Digest != m.Digest {
		mine.Records = records[:min(len(records), maxWholeCache)]
	}
	return mine, nil
}

func digestOf(records []authcache.Record) string {
	h := sha256.New()
	for _, r := range records {
		fmt.Fprintf(h, "%q %x\n", r.User, r.Verifier)
		if len(r.Hashes) > 0 || !r.Expires.IsZero() {
			fmt.Fprintln(h, r.Hashes)
		}
	}
	return hex.EncodeToString(h.Sum(nil))
}
