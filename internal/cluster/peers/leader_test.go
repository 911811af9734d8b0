package peers

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/consensus/transport"
)

// A request is retried for a limited time while no leader is ready. Any other result is returned
// immediately.
func TestRequestsWaitForALeader(t *testing.T) {
	lost := errors.New("connection lost")
	for name, c := range map[string]struct {
		answers []error // the results of successive attempts; the last result repeats
		limit   time.Duration
		asked   int
		took    time.Duration
		want    error
	}{
		"ready":        {answers: []error{nil}, asked: 1},
		"has just won": {answers: []error{LeaderMoved(), api.Unavailable(noLeader, "", ""), nil}, asked: 3, took: 2 * leaderRetryInterval},
		"no master":    {answers: []error{api.Unavailable(noMaster, "", ""), nil}, asked: 2, took: leaderRetryInterval},
		"nobody ever":  {answers: []error{LeaderMoved()}, asked: int(leaderWait/leaderRetryInterval) + 1, took: leaderWait, want: LeaderMoved()},
		"hurry":        {answers: []error{LeaderMoved()}, limit: 3*leaderRetryInterval + 1, asked: 4, took: 3*leaderRetryInterval + 1, want: LeaderMoved()},
		"refused":      {answers: []error{api.Refused("would_lose_majority", "", ""), nil}, asked: 1, want: api.Refused("would_lose_majority", "", "")},
		"not known":    {answers: []error{lost, nil}, asked: 1, want: lost},
		"refused later": {answers: []error{LeaderMoved(), api.Refused("leads", "", ""), nil},
			asked: 2, took: leaderRetryInterval, want: api.Refused("leads", "", "")},
	} {
		synctest.Test(t, func(t *testing.T) {
			ctx := t.Context()
			if c.limit > 0 {
				var cancel context.CancelFunc
				ctx, cancel = context.WithTimeout(ctx, c.limit)
				defer cancel()
			}
			began, asked := time.Now(), 0
			err := retryUntilLeader(ctx, func() error {
				asked++
				return c.answers[min(asked, len(c.answers))-1]
			})
			if asked != c.asked || time.Since(began) != c.took {
				t.Errorf("%s: asked %d times in %v, want %d in %v", name, asked, time.Since(began), c.asked, c.took)
			}
			if refusedBy(err).Name != refusedBy(c.want).Name || (err == nil) != (c.want == nil) {
				t.Errorf("%s: %v, want %v", name, err, c.want)
			}
		})
	}
}

// If the leader is lost during a call, the outcome is unknown. An error that the leader responded
// with is returned unchanged.
func TestLeaderLossDuringRequestReturnsUnknownOutcome(t *testing.T) {
	refused, failed := api.Refused("leads", "", ""), &transport.CallError{Peer: 2, Text: "disk full"}
	for _, err := range []error{nil, refused, fmt.Errorf("ask: %w", failed)} {
		if got := wrapUnknownOutcome(2, err); got != err {
			t.Errorf("%v became %v", err, got)
		}
	}
	got := wrapUnknownOutcome(2, errors.Join(transport.ErrConnectionLost, errors.New("peer went silent")))
	if p := refusedBy(got); p.Name != "unknown_outcome" || p.Hint == "" || strings.Contains(p.Reason, "\n") || !errors.Is(got, transport.ErrConnectionLost) {
		t.Errorf("%+v", p)
	}
}

// refusedBy returns the refusal in an error, or the zero Problem.
func refusedBy(err error) api.Problem {
	if e, ok := errors.AsType[*api.Error](err); ok {
		return e.Problem
	}
	return api.Problem{}
}
