package paxos

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"net/http"
	"net/url"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/phxsql/phxsql/internal/harness/testenv"
)

const (
	keys           = 6
	clientsPerNode = 8
	opTimeout      = 2 * time.Second       // an operation that takes longer has an unknown outcome
	maxThinkTime   = 30 * time.Millisecond // the longest delay between two operations of a client
	maxRedirects   = 4                     // the number of redirects that a client follows
	padding        = 16 << 10              // bytes appended to every put value, so that entries are evicted from the in-memory log cache sooner
)

var pad = strings.Repeat(".", padding)

// padded returns a value as it is stored in the cluster. The values of put operations, which begin
// with "p", are enlarged with padding. Other values are unchanged.
func padded(value string) string {
	if strings.HasPrefix(value, "p") {
		return value + pad
	}
	return value
}

// load is a set of clients that get, put and compare-and-set a few keys. Each client always
// contacts the same node first, and follows its redirects. Some clients therefore keep contacting a
// leader after it has been deposed.
type load struct {
	history
	query   string // the query string appended to every read
	counter atomic.Int64
	wg      sync.WaitGroup
	cancel  context.CancelFunc
}

func startLoad(c *cluster, query string) *load {
	ctx, cancel := context.WithCancel(context.Background())
	l := &load{history: history{begun: time.Now()}, query: query, cancel: cancel}
	seed := testenv.Seed(c.t, 1)
	for _, p := range c.nodes {
		for k := range clientsPerNode {
			cl := &client{load: l, id: p.id*100 + k, home: p.url(), http: &http.Client{
				Transport:     &http.Transport{},
				CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
			}}
			cl.rng = rand.New(rand.NewPCG(seed, uint64(cl.id)))
			l.wg.Go(func() { cl.run(ctx) })
		}
	}
	c.t.Cleanup(l.stop)
	return l
}

func (l *load) stop() {
	l.cancel()
	l.wg.Wait()
}

// client is one client of a load.
type client struct {
	*load
	id   int
	rng  *rand.Rand
	home string
	http *http.Client
	seen [keys]string // the last value read for each key
}

func (c *client) run(ctx context.Context) {
	defer c.http.CloseIdleConnections()
	for ctx.Err() == nil {
		k := c.rng.IntN(keys)
		o := op{kind: kind(c.rng.IntN(3)), key: fmt.Sprintf("k%d", k)}
		if o.kind != get {
			o.value, o.old = fmt.Sprint("-pc"[o.kind:o.kind+1], c.counter.Add(1)), c.seen[k]
		}
		call := c.now()
		a, ok := c.do(o)
		if ok {
			c.add(c.id, call, o, a)
		}
		if ok && o.kind == get {
			c.seen[k] = a.value
		}
		select {
		case <-ctx.Done():
		case <-time.After(time.Duration(c.rng.Int64N(int64(maxThinkTime)))):
		}
	}
}

// do executes an operation. ok is false if the operation must be left out of the history, because
// it had no effect and returned no result.
func (c *client) do(o op) (a response, ok bool) {
	ctx, cancel := context.WithTimeout(context.Background(), opTimeout)
	defer cancel()
	method, path := http.MethodPut, "/"+o.key
	switch o.kind {
	case get:
		method = http.MethodGet
		path += c.query
	case cas:
		path += "?if=" + url.QueryEscape(padded(o.old))
	}
	at := c.home + path
	for range maxRedirects {
		code, body, to, err := c.request(ctx, method, at, padded(o.value))
		switch {
		case err != nil && unsent(err), code == http.StatusServiceUnavailable:
			return a, false
		case err != nil, code == http.StatusGatewayTimeout:
			return response{unknown: true}, o.kind != get // omit a failed read from the history, because a read has no effect
		case code == http.StatusTemporaryRedirect: // the node redirected the request without proposing it
			at = to
		case o.kind == get && code == http.StatusNotFound:
			return a, true
		case o.kind == get && code == http.StatusOK:
			return response{value: strings.TrimSuffix(body, pad)}, true
		case code == http.StatusOK:
			return response{done: true}, true
		case o.kind == cas && code == http.StatusPreconditionFailed:
			return a, true
		default:
			panic(fmt.Sprintf("%s %s was answered with %d: %s", method, at, code, body))
		}
	}
	return a, false
}

func (c *client) request(ctx context.Context, method, at, value string) (code int, body, to string, err error) {
	r, err := http.NewRequestWithContext(ctx, method, at, strings.NewReader(value))
	if err != nil {
		return 0, "", "", err
	}
	resp, err := c.http.Do(r)
	if err != nil {
		return 0, "", "", err
	}
	defer resp.Body.Close()
	b, err := io.ReadAll(resp.Body)
	return resp.StatusCode, string(b), resp.Header.Get("Location"), err
}

// unsent reports whether a request failed before it was sent.
func unsent(err error) bool {
	var e *net.OpError
	return errors.As(err, &e) && e.Op == "dial"
}
