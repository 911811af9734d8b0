package passwords

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"testing"

	"github.com/phxsql/phxsql/internal/cluster/peers"
	"github.com/phxsql/phxsql/internal/consensus/transport"
	"github.com/phxsql/phxsql/internal/mysql/queryevent"
	"github.com/phxsql/phxsql/internal/proxy/authcache"
	"github.com/phxsql/phxsql/paxos"
)

// add gives a cache the users with numbers from first up to end.
func add(cache *authcache.Cache, first, end int) *authcache.Cache {
	for i := first; i < end; i++ {
		cache.Merge([]authcache.Record{{User: fmt.Sprintf("app%05d", i), Verifier: make([]byte, 32), Sealed: []byte("sealed"), Hashes: []string{"hash"}}})
	}
	return cache
}

func contents(cache *authcache.Cache) string {
	records, _ := cache.Records()
	return fmt.Sprint(records)
}

// network connects two nodes, and counts the bytes of their calls.
type network struct {
	handlers [3]map[string]transport.CallHandler
	bytes    atomic.Int64
	down     bool
}

type endpoint struct {
	peers.Transport
	*network
	self paxos.NodeID
}

func (e endpoint) Handle(method string, h transport.CallHandler) { e.handlers[e.self][method] = h }

func (e endpoint) Status() transport.Status { return transport.Status{} }

func (e endpoint) Call(ctx context.Context, to paxos.NodeID, method string, payload []byte) ([]byte, error) {
	h := e.handlers[to][method]
	if e.down || h == nil {
		return nil, errors.New("no response")
	}
	response, err := h(ctx, e.self, payload)
	e.bytes.Add(int64(len(payload) + len(response)))
	return response, err
}

func (n *network) start(self paxos.NodeID) *exchanger {
	n.handlers[self] = map[string]transport.CallHandler{}
	known := func() []paxos.Member { return []paxos.Member{{ID: 1}, {ID: 2}} }
	p := peers.New(peers.Options{Self: self, Transport: endpoint{network: n, self: self}, Known: known})
	e := &exchanger{cache: authcache.New(), peers: p, self: self}
	e.process = fmt.Sprintf("%p", e)
	callChanges.Handle(p, e.onChanges)
	return e
}

// settle lets the first node exchange until it has nothing left to send or to fetch, and then the second.
func settle(t *testing.T, what string, nodes ...*exchanger) {
	t.Helper()
	for _, e := range nodes {
		for more := true; more; {
			_, more = e.exchange(t.Context())
		}
	}
	if contents(nodes[0].cache) != contents(nodes[1].cache) {
		t.Fatalf("the caches differ %s", what)
	}
}

func TestBytesForOneMoreAccountDoNotDependOnTheirNumber(t *testing.T) {
	cost := func(users int) int64 {
		n := &network{}
		a, b := n.start(1), n.start(2)
		add(a.cache, 0, users)
		settle(t, "at the start", a, b, a)
		n.bytes.Store(0)
		add(a.cache, users, users+1)
		settle(t, "after one more account", a, b, a)
		return n.bytes.Load()
	}
	if few, many := cost(10), cost(10_000); many > few*11/10 { // the versions have more digits
		t.Errorf("%d bytes with 10 accounts, and %d with 10,000", few, many)
	}
}

func TestCachesConvergeAfterFaults(t *testing.T) {
	n := &network{}
	a, b := n.start(1), n.start(2)
	add(a.cache, 0, 3*usersPerMessage)
	n.down = true
	for range 4 {
		a.exchange(t.Context())
	}
	n.down = false
	settle(t, "after lost messages", b, a)

	a = n.start(1)
	add(a.cache, 1000, 1001)
	a.sent = 1 // its own message is lost
	settle(t, "after a restart", b, a)
}

func TestAccountStatementNamesItsUsers(t *testing.T) {
	for text, want := range map[string]string{
		"DROP USER IF EXISTS other, app@localhost":                          "app",
		"RENAME USER `app`@'%' TO other":                                    "app",
		"DROP USER 'a''b'@'%'":                                              "a'b",
		"ALTER USER 'app'@'' IDENTIFIED WITH 'caching_sha2_password' AS ''": "app",
		"DROP USER CURRENT_USER":                                            "",
		"ALTER USER USER() DISCARD OLD PASSWORD":                            "",
		"DROP USER other, ''@'%'":                                           "",
	} {
		if users, all := possibleUsers(queryevent.Query{Text: text}); all != (want == "") || (!all && !slices.Contains(users, want)) {
			t.Errorf("%s: %q, %v", text, users, all)
		}
	}
}
