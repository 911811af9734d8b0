package host

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"

	"github.com/phxsql/phxsql/paxos"
)

// reads tracks the callers that are waiting for a read index; see Group.ReadIndex. Only one request
// is outstanding at a time. That request serves all callers that arrived before it was sent. Later
// callers wait for the next request, because a read index does not cover writes made after its
// request was sent.
type reads struct {
	mu      sync.Mutex
	token   uint64                // identifies the outstanding request
	sent    paxos.Time            // when the request was last sent
	asked   []chan paxos.Instance // callers whose request is outstanding
	waiting []chan paxos.Instance // callers that wait for the next request
}

// randomToken returns the token for the first read index request of this process. It is random, so
// that a response meant for an earlier process with the same node ID cannot match a request of this
// process.
func randomToken() uint64 { return rand.Uint64() >> 1 }

// ReadIndex returns a log position at or after every value that was acknowledged to any proposer or
// reader of the group before the call. Any member may call it, including learners. A leader with a
// valid lease responds locally; other members query the leader. Before reading, the caller must
// wait until the returned instance is chosen locally (WaitChosen) and applied. While there is no
// leader with a lease, ReadIndex blocks until ctx is done.
func (g *Group) ReadIndex(ctx context.Context) (paxos.Instance, error) {
	got := make(chan paxos.Instance, 1)
	g.reads.add(got)
	g.runTurns()
	select {
	case i := <-got:
		return i, nil
	case <-ctx.Done():
		g.reads.remove(got)
		return 0, fmt.Errorf("request read index of group %d: %w", g.id, ctx.Err())
	case <-g.host.stop:
		return 0, ErrClosed
	}
}

func (r *reads) add(got chan paxos.Instance) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.waiting = append(r.waiting, got)
}

func (r *reads) remove(got chan paxos.Instance) {
	r.mu.Lock()
	defer r.mu.Unlock()
	is := func(c chan paxos.Instance) bool { return c == got }
	r.asked = slices.DeleteFunc(r.asked, is)
	r.waiting = slices.DeleteFunc(r.waiting, is)
}

// due returns the token of the read index request to send now, if any. The request is either new,
// or a repetition of the outstanding request. An outstanding request is repeated if it has been
// unanswered for the resend interval.
func (r *reads) due(now, resend paxos.Time) (token uint64, ok bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	switch {
	case len(r.asked) > 0 && now < r.sent+resend:
		return 0, false
	case len(r.asked) == 0 && len(r.waiting) == 0:
		return 0, false
	case len(r.asked) == 0:
		r.asked, r.waiting = r.waiting, nil
		r.token++
	}
	r.sent = now
	return r.token, true
}

// answer looks in answers for the result of the outstanding read index request, and passes it to
// the callers that the request serves. It returns true if it has found the result and other callers
// are waiting for a new request.
func (r *reads) answer(answers []paxos.ReadIndex) (more bool) {
	if len(answers) == 0 {
		return false
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, a := range answers {
		if a.Token != r.token {
			continue
		}
		for _, c := range r.asked {
			c <- a.Instance
		}
		r.asked = nil
		more = len(r.waiting) > 0
	}
	return more
}

// stepReads requests a read index if any callers are waiting. It reads the clock again, because the
// callers may have arrived after this turn of the event loop began, and the lease may have expired
// in between.
func (g *Group) stepReads(now paxos.Time) {
	if token, ok := g.reads.due(now, paxos.Time(g.cfg.Heartbeat)); ok {
		g.rep.Step(g.host.opt.Clock(), paxos.Event{Kind: paxos.EventReadIndex, Token: token})
	}
}
