package proxy

import (
	"runtime"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/phxsql/phxsql/internal/platform/proc"
	"github.com/phxsql/phxsql/internal/proxy/placement"
)

// oneFollower is a Cluster for a balancer, which calls only Readers.
type oneFollower struct{ Cluster }

func (oneFollower) Readers() (uint64, []Follower) { return 1, []Follower{{ID: 2}} }

func TestBalancerAvoidsFollowerAfterFailedOrSlowAttempts(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := &balancer{cluster: oneFollower{}}
		for i, c := range []struct {
			answered, failed bool
			took, avoided    time.Duration
		}{
			{answered: true, took: time.Hour},
			{took: minPenalty},
			{failed: true, avoided: minPenalty},
			{failed: true, avoided: 2 * minPenalty},
			{answered: true},
			{took: time.Second, avoided: 2 * time.Second},
			{took: time.Hour, avoided: maxPenalty},
			{answered: true},
		} {
			if _, why := b.choose(nil); why != "" {
				t.Fatalf("step %d: the follower is still avoided", i)
			}
			b.finish(2, c.answered, c.failed, c.took)
			if c.avoided > 0 {
				time.Sleep(c.avoided - time.Nanosecond)
				if _, why := b.choose(nil); why == "" {
					t.Fatalf("step %d: the follower is used again before %v", i, c.avoided)
				}
				time.Sleep(time.Nanosecond)
			}
		}
	})
}

type twoFollowers struct{ Cluster }

func (twoFollowers) Readers() (uint64, []Follower) { return 1, []Follower{{ID: 2}, {ID: 3}} }

func TestBalancerPrefersIdleFollowerToMaster(t *testing.T) {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(1)) // as in a node with one CPU, which must not matter
	b := &balancer{cluster: twoFollowers{}}
	current := &link{member: 2, opened: time.Now().Add(-minLinkAge)}
	b.addLinks(2, 1)
	b.addLinks(3, 1)
	for _, want := range append(slices.Repeat([]uint64{2}, proc.CPUs()), 3) {
		if f, why := b.choose(current); f.ID != want {
			t.Fatalf("got member %d (%s), want %d", f.ID, why, want)
		}
	}
	b.load(3).running = b.load(2).running
	if _, why := b.choose(current); why != placement.Busy {
		t.Errorf("the reason is %q, although all followers are saturated", why)
	}
}

func TestNodesPreferDifferentFollowers(t *testing.T) {
	first, _ := (&balancer{cluster: twoFollowers{}, node: 1}).choose(nil)
	second, _ := (&balancer{cluster: twoFollowers{}, node: 2}).choose(nil)
	if first.ID == second.ID {
		t.Errorf("both nodes choose member %d", first.ID)
	}
}
