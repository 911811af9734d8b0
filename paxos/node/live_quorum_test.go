package node

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"
)

// A new leader does not yet know how far the other members have caught up. Before it reports that
// there is no majority, it must wait for the live members to report their progress. It must not
// wait for members that are down or far behind, and the wait must be bounded.
func TestLeaderWaitsForLiveMembersBeforeReportingNoQuorum(t *testing.T) {
	gone := errors.New("not the leader any more")
	for name, c := range map[string]struct {
		counts []liveCount // results of successive counts; the last result repeats
		err    error
		limit  time.Duration
		ready  int
		took   time.Duration
	}{
		"all are known":          {counts: []liveCount{{3, 0}}, ready: 3},
		"a majority is known":    {counts: []liveCount{{2, 1}}, ready: 2},
		"has just won":           {counts: []liveCount{{1, 2}, {1, 1}, {2, 0}}, ready: 2, took: 2 * progressPoll},
		"the others are down":    {counts: []liveCount{{1, 0}, {3, 0}}, ready: 1},
		"one dies meanwhile":     {counts: []liveCount{{1, 1}, {1, 0}}, ready: 1, took: progressPoll},
		"it never hears of them": {counts: []liveCount{{1, 2}}, ready: 1, took: progressTimeout},
		"who asks is in a hurry": {counts: []liveCount{{1, 2}}, limit: progressPoll + 1, ready: 1, took: progressPoll + 1},
		"it leads no longer":     {counts: []liveCount{{}}, err: gone},
	} {
		synctest.Test(t, func(t *testing.T) {
			ctx := t.Context()
			if c.limit > 0 {
				var cancel context.CancelFunc
				ctx, cancel = context.WithTimeout(ctx, c.limit)
				defer cancel()
			}
			began, asked := time.Now(), 0
			got, err := awaitLiveQuorum(ctx, 2, func() (liveCount, error) {
				asked++
				return c.counts[min(asked, len(c.counts))-1], c.err
			})
			if got.ready != c.ready || !errors.Is(err, c.err) || time.Since(began) != c.took {
				t.Errorf("%s: %d are ready after %v, error %v", name, got.ready, time.Since(began), err)
			}
		})
	}
}
