package rebuild

import (
	"testing"
	"time"
)

// A clone runs at its rate limit, slows down while commit latency is elevated, and never stops.
func TestCloneRateAdaptsToCommitLatency(t *testing.T) {
	p := newPacer(64 << 20)
	for range 100 {
		p.learn(2 * time.Millisecond)
	}
	p.begin()
	now := time.Unix(100, 0)
	total, waited := 0, time.Duration(0)
	for total < 32<<20 {
		d := p.wait(256<<10, now)
		now = now.Add(d)
		waited = waited + d
		total = total + 256<<10
	}
	if waited < 1900*time.Millisecond || waited > 2100*time.Millisecond {
		t.Errorf("32 MiB at 16 MiB/s took %v", waited)
	}
	for range 20 {
		p.learn(2 * time.Millisecond)
	}
	if p.current() != 64<<20 {
		t.Errorf("with quick commits the rate is %d", p.current())
	}
	for range 30 {
		p.learn(5 * time.Millisecond)
	}
	if p.current() != 4<<20 {
		t.Errorf("with slow commits the rate is %d", p.current())
	}
	p.end()
}

// A new limit applies immediately, and the rate restarts at a quarter of the new limit.
func TestNewRateLimitAppliesImmediately(t *testing.T) {
	p := newPacer(1600)
	p.begin()
	for range paceStep {
		p.learn(time.Millisecond)
	}
	p.limit(1600)
	if p.current() != 1600 {
		t.Errorf("rate %d, with the limit that it had", p.current())
	}
	p.limit(800)
	if p.current() != 200 {
		t.Errorf("rate %d with half the limit", p.current())
	}
	for range 2 * paceStep {
		p.learn(time.Millisecond)
	}
	if p.current() != 800 {
		t.Errorf("rate %d in the end", p.current())
	}
}

// current returns the current rate in bytes per second.
func (p *pacer) current() int64 {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.rate
}
