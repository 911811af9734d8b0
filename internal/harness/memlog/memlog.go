// Package memlog provides an in-memory replicated log for tests, and values to fill it with.
package memlog

import (
	"context"
	"errors"
	"sync"
	"testing"

	"github.com/phxsql/phxsql/internal/mysql/gtid"
	"github.com/phxsql/phxsql/internal/replication/entry"
	"github.com/phxsql/phxsql/paxos"
)

// Log imitates one member's Paxos log in memory. Proposed values are chosen (committed) in order
// and without delay, unless the test calls Hold.
type Log struct {
	mu      sync.Mutex
	entries []paxos.Entry // the chosen entries; instance i is entries[i-1]
	first   paxos.Instance
	queue   []queued // values that are proposed but not chosen yet
	held    bool
	changed chan struct{}
	work    chan struct{}
}

type queued struct {
	data []byte
	done func(paxos.Instance, error)
}

// New returns an empty log that runs until the test ends.
func New(t testing.TB) *Log {
	l := &Log{first: 1, changed: make(chan struct{}), work: make(chan struct{}, 1)}
	ctx, cancel := context.WithCancel(context.Background())
	var wg sync.WaitGroup
	wg.Go(func() { l.run(ctx) })
	t.Cleanup(func() { cancel(); wg.Wait() })
	return l
}

// run marks queued values as chosen. It runs in its own goroutine, so that values are chosen
// asynchronously, as in a real log.
func (l *Log) run(ctx context.Context) {
	for {
		select {
		case <-l.work:
		case <-ctx.Done():
			return
		}
		for l.chooseOne() {
		}
	}
}

func (l *Log) chooseOne() bool {
	l.mu.Lock()
	if l.held || len(l.queue) == 0 {
		l.mu.Unlock()
		return false
	}
	q := l.queue[0]
	l.queue = l.queue[1:]
	i := l.append(paxos.Entry{Kind: paxos.Normal, Data: q.data})
	l.mu.Unlock()
	if q.done != nil {
		q.done(i, nil)
	}
	return true
}

func (l *Log) append(e paxos.Entry) paxos.Instance {
	e.Instance = paxos.Instance(len(l.entries) + 1)
	l.entries = append(l.entries, e)
	close(l.changed)
	l.changed = make(chan struct{})
	return e.Instance
}

// Propose queues a value and calls done when it is chosen.
func (l *Log) Propose(data []byte, done func(paxos.Instance, error)) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.queue = append(l.queue, queued{data, done})
	l.kick()
	return nil
}

func (l *Log) kick() {
	select {
	case l.work <- struct{}{}:
	default:
	}
}

// Hold suspends or resumes the log. While it is suspended, no proposed value is chosen.
func (l *Log) Hold(on bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.held = on
	l.kick()
}

// Queued returns the number of values that are waiting to be chosen.
func (l *Log) Queued() int {
	l.mu.Lock()
	defer l.mu.Unlock()
	return len(l.queue)
}

// Add appends a value to the log, and marks it as chosen immediately.
func (l *Log) Add(v *entry.Value) paxos.Instance {
	return l.Append(paxos.Entry{Kind: paxos.Normal, Data: v.Encode()})
}

// Append appends an entry of any kind to the log, and marks it as chosen immediately.
func (l *Log) Append(e paxos.Entry) paxos.Instance {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.append(e)
}

// Chosen returns the latest chosen instance.
func (l *Log) Chosen() paxos.Instance {
	l.mu.Lock()
	defer l.mu.Unlock()
	return paxos.Instance(len(l.entries))
}

// WaitChosen waits until instance i is chosen.
func (l *Log) WaitChosen(ctx context.Context, i paxos.Instance) error {
	for {
		l.mu.Lock()
		ok, changed := paxos.Instance(len(l.entries)) >= i, l.changed
		l.mu.Unlock()
		if ok {
			return nil
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// Read returns a chosen entry that has not been trimmed.
func (l *Log) Read(i paxos.Instance) (paxos.Entry, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if i < l.first || int(i) > len(l.entries) {
		return paxos.Entry{}, errors.New("no such instance")
	}
	return l.entries[i-1], nil
}

// First returns the oldest instance that has not been trimmed.
func (l *Log) First() paxos.Instance {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.first
}

// Trim discards the entries before i.
func (l *Log) Trim(i paxos.Instance) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.first = i
	clear(l.entries[:min(int(i-1), len(l.entries))])
}

// GTID returns the GTID with transaction number n and a fixed source UUID.
func GTID(n int64) gtid.GTID {
	return gtid.GTID{Source: gtid.Source{UUID: gtid.UUID{0xaa}}, GNO: n}
}

// Set parses a GTID set or fails the test.
func Set(t testing.TB, text string) *gtid.Set {
	t.Helper()
	s, err := gtid.ParseSet(text)
	if err != nil {
		t.Fatal(err)
	}
	return s
}

// Transactions returns a log value from node 1 that holds one transaction for each GTID number in
// gnos. Each transaction consists of zeros, and the argument bytes is its size.
func Transactions(epoch uint64, bytes int, gnos ...int64) *entry.Value {
	v := &entry.Value{Kind: entry.Transactions, Epoch: epoch, Node: 1, Events: make([]byte, bytes*len(gnos))}
	for _, n := range gnos {
		v.Txns = append(v.Txns, entry.Txn{GTID: GTID(n), Size: uint64(bytes)})
	}
	return v
}
