package incidents

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/phxsql/phxsql/internal/lab/drill"
	"github.com/phxsql/phxsql/test/e2e/fixture"
)

// bystanders are three clients with small requests, on all ports of a system. They do not repeat a request.
type bystanders struct {
	mu     sync.Mutex
	served [3]time.Time // each client's last success
	harm   harm
}

// harm is what bystanders have experienced.
type harm struct {
	outage   time.Duration // the longest time that one of them went without a success
	requests int
	failures []string
}

func startBystanders(t *testing.T, s *system) *bystanders {
	b := &bystanders{}
	for i := range b.served {
		db := fixture.OpenAs(t, s.ports[i%len(s.ports)], "bystander", password)
		t.Cleanup(every(t.Context(), 40*time.Millisecond, func(ctx context.Context) {
			_, err := db.ExecContext(ctx, fmt.Sprint("UPDATE shop.counters SET n = n + 1 WHERE id = ", i+1))
			if err == nil {
				err = db.QueryRowContext(ctx, "SELECT SUM(n) FROM shop.counters").Scan(new(int))
			}
			b.note(i, err)
		}))
	}
	must(t, b.awaitService(fixture.Timeout(t, time.Minute)))
	b.take()
	return b
}

func (b *bystanders) note(client int, err error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.harm.requests++
	if err != nil {
		b.harm.failures = append(b.harm.failures, err.Error())
		return
	}
	b.harm.outage = max(b.harm.outage, time.Since(b.served[client]))
	b.served[client] = time.Now()
}

// awaitService waits for another success of each client.
func (b *bystanders) awaitService(ctx context.Context) error {
	began := time.Now()
	return drill.Eventually(ctx, func() error {
		b.mu.Lock()
		defer b.mu.Unlock()
		if slices.ContainsFunc(b.served[:], began.After) {
			return fmt.Errorf("a bystander is not served; errors: %q", slices.Compact(slices.Sorted(slices.Values(b.harm.failures))))
		}
		return nil
	})
}

// take returns the harm since the previous call, including an outage that has not ended.
func (b *bystanders) take() harm {
	b.mu.Lock()
	defer b.mu.Unlock()
	h := b.harm
	b.harm = harm{}
	for _, at := range b.served {
		h.outage = max(h.outage, time.Since(at))
	}
	h.outage = h.outage.Round(10 * time.Millisecond)
	return h
}
