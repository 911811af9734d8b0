package virtualip

import (
	"context"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/phxsql/phxsql/paxos"
)

const (
	// stagger is the delay between the lease requests of successive candidates for the virtual IP
	// address. The candidates take turns in the order of View.candidates.
	stagger = 150 * time.Millisecond
	// minCallTimeout is the minimum time that a member waits for a vote. The timeout is a third of
	// the requested lease duration if that is longer.
	minCallTimeout = 500 * time.Millisecond
	// responseAge is how long the information in a member's Response counts as current.
	responseAge = time.Second
)

// response is the last Response of another member.
type response struct {
	Response
	at time.Time
}

// Vote handles a member's request. It is the handler of Method.
func (k *Keeper) Vote(_ context.Context, from paxos.NodeID, r Request) (Response, error) {
	_, member := k.o.View().Members.Find(from)
	own := k.o.Address()
	k.mu.Lock()
	defer k.mu.Unlock()
	now := time.Now()
	switch {
	case !member:
		return Response{}, nil
	case r.Address != own && r.For > 0:
		k.noteMismatch(from, r.Address, now)
		return Response{}, nil
	}
	res := k.eligibility
	res.Granted = k.voter.vote(from, r, now)
	if r.For <= 0 {
		k.Wake()
	}
	return res, nil
}

// ask sends a request to all reachable members. It returns true as soon as a majority of the voters
// has granted the request. Otherwise it returns false, after all members have responded or timed
// out.
func (k *Keeper) ask(ctx context.Context, v View, r Request) bool {
	return k.askAwaiting(ctx, v, r, func(paxos.NodeID) bool { return true })
}

// askAwaiting sends a lease request to all reachable members, and reports whether a majority of the
// voters has granted it. Once a voter has refused, askAwaiting no longer waits for every response.
// It then waits for a member only if awaited(id) is true.
func (k *Keeper) askAwaiting(ctx context.Context, v View, r Request, awaited func(paxos.NodeID) bool) bool {
	k.seq++
	r.Boot = k.o.Boot
	r.Seq = k.seq
	r.Address = k.address
	own, _ := k.Vote(ctx, k.o.Self, r) // never fails
	type vote struct {
		from    paxos.Member
		granted bool
	}
	votes := make(chan vote, len(v.Members.List))
	var pending []paxos.NodeID
	for _, m := range v.Members.List {
		switch {
		case m.ID == k.o.Self:
			votes <- vote{m, own.Granted}
		case v.Reaches(m.ID):
			k.calls.Go(func() { votes <- vote{m, k.call(ctx, m.ID, r)} })
		default:
			continue
		}
		pending = append(pending, m.ID)
	}
	for granted, refused := 0, false; len(pending) > 0 && (!refused || slices.ContainsFunc(pending, awaited)); {
		got := <-votes
		pending = slices.DeleteFunc(pending, func(id paxos.NodeID) bool { return id == got.from.ID })
		switch {
		case !got.from.Votes():
		case !got.granted:
			refused = true
		default:
			if granted++; granted >= v.Members.Quorum() {
				return true
			}
		}
	}
	return false
}

// call sends a request to one member, and reports whether it was granted.
func (k *Keeper) call(ctx context.Context, to paxos.NodeID, r Request) bool {
	ctx, cancel := context.WithTimeout(ctx, max(minCallTimeout, r.For/3))
	defer cancel()
	res, err := k.o.Call(ctx, to, r)
	if err != nil {
		return false
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	k.responses[to] = response{res, time.Now()}
	return res.Granted
}

// turn returns the earliest time at which this node may request the lease on the virtual IP
// address. After the previous lease has expired, the candidates make their requests one after
// another, at intervals of stagger, and the impaired ones last. The node that last had the lease
// does not wait for the others, because its client sessions survive if it regains the address.
func (k *Keeper) turn(v View) time.Time {
	k.mu.Lock()
	grantee := k.voter.grantee
	until := k.voter.until
	holder := k.voter.holder
	k.mu.Unlock()
	if grantee == k.o.Self {
		return k.notBefore
	}
	if until.Before(k.notBefore) {
		until = k.notBefore
	}
	ahead := slices.Index(slices.DeleteFunc(v.candidates(), func(id paxos.NodeID) bool { return id == holder }), k.o.Self)
	ahead = max(ahead, 0) + v.Health.Confirmed*len(v.Members.List)
	return until.Add(stagger * time.Duration(ahead))
}

// campaign requests the lease on the virtual IP address, and reports whether a majority has granted
// it.
//
// After a failure, campaign releases the votes that it received, and delays the next attempt by a
// random time, so that two candidates do not keep splitting the votes. The delay is shorter than
// stagger. If this node asked just before the previous lease expired, it thus retries before the
// next candidate's turn.
//
// A failed attempt must end quickly, because this node has voted for itself and refuses other
// candidates meanwhile. Waiting for every member could be slow, because a crashed member still
// appears connected for some seconds. Once a voter has refused, campaign therefore waits only for
// members that have responded recently. It still waits for all members if the previous holder has
// named this node as its successor.
func (k *Keeper) campaign(ctx context.Context, v View) bool {
	k.mu.Lock()
	reserved := k.voter.grantee == k.o.Self
	k.mu.Unlock()
	if k.askAwaiting(ctx, v, Request{For: v.grant()}, func(id paxos.NodeID) bool { return reserved || id == k.o.Self || k.responds(id) }) {
		return true
	}
	k.ask(ctx, v, Request{})
	k.notBefore = time.Now().Add(stagger/6 + rand.N(stagger/2))
	return false
}

// responds reports whether another member has responded within responseAge.
func (k *Keeper) responds(id paxos.NodeID) bool {
	k.mu.Lock()
	defer k.mu.Unlock()
	return time.Since(k.responses[id].at) <= responseAge
}

// successor returns the member to which this node should pass the virtual IP address, and that member's
// latest response. Members that can reach the master are preferred, and among them the least impaired.
// The result is zero if no member can hold the address.
func (k *Keeper) successor(v View) (id paxos.NodeID, best Response) {
	candidates := v.candidates()
	k.mu.Lock()
	defer k.mu.Unlock()
	for _, c := range candidates {
		switch r := k.responses[c]; {
		case !r.Eligible || time.Since(r.at) > responseAge:
		case id == 0, r.Routed && (!best.Routed || r.Impairment < best.Impairment):
			id, best = c, r.Response
		}
	}
	return id, best
}

// wouldFollow reports whether this node's impairment has come with the address, and would therefore
// follow it to the next holder too.
func (k *Keeper) wouldFollow(v View, now time.Time) bool {
	k.mu.Lock()
	defer k.mu.Unlock()
	if !v.Health.Crowded || now.Sub(k.voter.crowdedAt) > crowdedMemory {
		return false
	}
	k.voter.crowdedAt = now
	return true
}
