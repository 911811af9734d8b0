package passwords

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/phxsql/phxsql/internal/cluster/peers"
	"github.com/phxsql/phxsql/internal/consensus/transport"
	"github.com/phxsql/phxsql/internal/mysql/queryevent"
	"github.com/phxsql/phxsql/internal/platform/datadir"
	"github.com/phxsql/phxsql/internal/platform/identity"
	"github.com/phxsql/phxsql/internal/platform/keystore"
	"github.com/phxsql/phxsql/internal/proxy/authcache"
	"github.com/phxsql/phxsql/paxos"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func secretOf(t *testing.T, letter string) *identity.Secret {
	secret, err := identity.NewSecret(bytes.Repeat([]byte(letter), 32))
	must(t, err)
	return secret
}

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

func save(f *files, cache *authcache.Cache) error {
	f.note(cache)
	return f.store(cache)
}

func requireStored(t *testing.T, f *files, want *authcache.Cache) {
	t.Helper()
	got := authcache.New()
	if err := newFiles(filepath.Dir(f.path), f.secret, f.keys).load(got); err != nil || contents(got) != contents(want) {
		t.Fatalf("the files differ from the cache: %v", err)
	}
}

func TestFailedWriteOfPasswordCacheIsRetried(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "missing")
	f, cache := newFiles(dir, secretOf(t, "s"), nil), add(authcache.New(), 0, 1)
	if save(f, cache) == nil {
		t.Fatal("no error without a directory")
	}
	must(t, errors.Join(os.Mkdir(dir, 0o700), save(f, cache)))
	requireStored(t, f, cache)
}

func TestFilesAreUnreadableWithoutSecretAndKeys(t *testing.T) {
	dir, secret := t.TempDir(), secretOf(t, "s")
	must(t, datadir.Claim(dir, 1))
	nodeKeys, err := keystore.Open(dir, filepath.Join(t.TempDir(), "keys"))
	must(t, err)
	for _, keys := range []*keystore.Store{nil, nodeKeys} {
		f, cache := newFiles(dir, secret, keys), add(authcache.New(), 0, usersPerSegment+1)
		must(t, save(f, cache))
		requireStored(t, f, cache)
		for segment := range 2 {
			if b, err := os.ReadFile(f.pathOf(segment)); err != nil || bytes.Contains(b, []byte("app00")) {
				t.Errorf("segment %d reveals user names: %v", segment, err)
			}
			if _, err := newFiles(dir, secretOf(t, "x"), keys).read(segment); err == nil {
				t.Errorf("another secret opens segment %d", segment)
			}
			if _, err := newFiles(dir, secret, nil).read(segment); (err == nil) != (keys == nil) {
				t.Errorf("segment %d without the node's keys: %v", segment, err)
			}
		}
	}
}

func TestFileOfEarlierReleaseIsSplitAndOneChangeWritesOneSegment(t *testing.T) {
	const users = 10_000
	f, cache := newFiles(t.TempDir(), secretOf(t, "s"), nil), authcache.New()
	records, _ := add(authcache.New(), 0, users).Records()
	must(t, errors.Join(f.write(0, records), f.load(cache), save(f, cache)))
	requireStored(t, f, add(authcache.New(), 0, users))

	f.note(add(cache, users, users+1))
	if len(f.outdated) != 1 || slices.ContainsFunc(f.segments, func(s []string) bool { return len(s) > usersPerSegment }) {
		t.Errorf("one more user has changed %d of %d segments", len(f.outdated), len(f.segments))
	}
	for more := true; more; { // all accounts are dropped
		more, _ = cache.Review(time.Now(), func([]string) (authcache.Hashes, error) { return nil, nil })
		must(t, save(f, cache))
	}
	requireStored(t, f, authcache.New())
	if left, _ := os.ReadDir(f.dir); len(left) != 0 {
		t.Errorf("%d empty segments remain", len(left))
	}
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
