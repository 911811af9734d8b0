package host

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"

	"github.com/phxsql/phxsql/paxos"
)

// reads collects callers that wait for a read index. One request at a time is outstanding, for
// all callers that came before it was sent. Later callers wait for the next one, because a read
// index says nothing about what happened after its request.
type reads struct {
	mu      sync.Mutex
	token   uint64                // of the outstanding request
	sent    paxos.Time            // when it was sent last
	asked   []chan paxos.Instance // callers whose request is outstanding
	waiting []chan paxos.Instance // callers for the next request
}

// drawToken returns the first token of a process. It is random, so that an answer to an earlier
// process with the same id matches no request of this one.
func drawToken() uint64 { return rand.Uint64() >> 1 }

// ReadIndex returns an instance with this property: a local state that includes everything
// through it includes all that was answered to any proposer or reader of the group before the
// call. Any member may ask, learners included; a leader under its lease answers itself, others
// ask the leader. Before reading, the caller waits until the instance is chosen here
// (WaitChosen) and applied. While there is no leader with a lease, ReadIndex blocks until ctx
// ends.
func (g *Group) ReadIndex(ctx context.Context) (paxos.Instance, error) {
	got := make(chan paxos.Instance, 1)
	g.reads.add(got)
	g.runTurns()
	select {
	case i := <-got:
		return i, nil
	case <-ctx.Done():
		g.reads.remove(got)
		return 0, fmt.Errorf("ask for read index of group %d: %w", g.id, ctx.Err())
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

// due returns the token of a request to be sent now, if any: a new one, or the outstanding one
// if it had no answer for the given time.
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

// answer ends the outstanding request if one of the answers is for it, and reports whether
// callers wait for the next request.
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

// stepReads asks for a read index if callers wait for one. It reads the clock again, after these
// callers came: the lease may have ended since the turn began.
func (g *Group) stepReads(now paxos.Time) {
	if token, ok := g.reads.due(now, paxos.Time(g.cfg.Heartbeat)); ok {
		g.rep.Step(g.host.opt.Clock(), paxos.Event{Kind: paxos.EventReadIndex, Token: token})
	}
}
