package host

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"

	"github.com/phxsql/phxsql/paxos"
)

// reads batches concurrent calls of Group.ReadIndex. Only one request to the leader is outstanding
// at a time, and its result goes to all callers that arrived before it was sent. Later callers wait
// for the next request, because the earlier result could miss a write that completed just before
// they arrived.
type reads struct {
	mu      sync.Mutex
	token   uint64                // identifies the outstanding request
	sent    paxos.Time            // when the request was last sent
	asked   []chan paxos.Instance // callers whose request is outstanding
	waiting []chan paxos.Instance // callers that wait for the next request
}

// randomToken returns the initial value of the token that matches read index responses to requests.
// The value is random, so that a late response to a request from before a restart cannot match a
// new request.
func randomToken() uint64 { return rand.Uint64() >> 1 }

// ReadIndex returns the instance up to which this member must apply the log before a linearizable
// read. The result covers every value that any member acknowledged to a proposer or reader before
// the call. The caller must then wait until the instance is chosen locally (WaitChosen) and
// applied.
//
// Any member may call ReadIndex, including learners. A leader with a valid lease responds locally;
// other members query the leader. While there is no leader with a lease, ReadIndex blocks until ctx
// is done.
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

// due reports whether a read index request must be sent now, and returns its token. A new request
// is due if callers are waiting and no request is outstanding. An outstanding request is due again
// if it has been unanswered for the duration resend.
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

// answer passes the leader's response to the ReadIndex callers that wait for it. It ignores
// responses whose token does not match the outstanding request. It returns true if that request is
// now answered and later callers need a new request.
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

// stepReads requests a read index if any callers are waiting. It reads the clock again instead of
// using the time at which this turn of the event loop began. A caller may have arrived since then,
// after the lease expired, and must not be served under that lease.
func (g *Group) stepReads(now paxos.Time) {
	if token, ok := g.reads.due(now, paxos.Time(g.cfg.Heartbeat)); ok {
		g.rep.Step(g.host.opt.Clock(), paxos.Event{Kind: paxos.EventReadIndex, Token: token})
	}
}
