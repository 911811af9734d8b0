package proxy

import (
	"testing"
	"testing/synctest"
	"time"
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
