package flowcontrol

import (
	"context"
	"math"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/cluster/peers"
	"github.com/phxsql/phxsql/internal/harness/testenv"
	"github.com/phxsql/phxsql/paxos"
)

// flowRun simulates a master and its followers in virtual time.
type flowRun struct {
	f      flow
	limit  time.Duration
	now    time.Time
	demand float64 // bytes per second that clients would write
	value  int     // bytes of one value
	speed  map[paxos.NodeID]float64
	// arriving has a key for each member with new data. The value is the step size of the member's
	// announced log position: with 400, it announces only multiples of 400.
	arriving map[paxos.NodeID]int
	late     int                        // the age of the announcements, in steps
	was      map[paxos.NodeID][]float64 // history of each member's applied position, one element per simulation step

	free      time.Time // when the master can propose again
	written   float64   // total bytes written
	due       float64   // demand that was not proposed yet
	count     paxos.Instance
	applied   map[paxos.NodeID]float64 // number of values that each follower has applied
	announced map[paxos.NodeID]progress
	turned    time.Time
	longest   time.Duration
}

func newFlowRun(limit time.Duration) *flowRun {
	return &flowRun{limit: limit, now: time.Unix(1000, 0), value: 10_000, speed: map[paxos.NodeID]float64{},
		applied: map[paxos.NodeID]float64{}, was: map[paxos.NodeID][]float64{}, announced: map[paxos.NodeID]progress{}}
}

const flowStep = 5 * time.Millisecond

// run advances the simulation. Followers announce their progress once a second.
func (r *flowRun) run(d time.Duration) {
	for end := r.now.Add(d); r.now.Before(end); r.now = r.now.Add(flowStep) {
		// Throttled clients wait instead of queuing further writes. At most one unwritten
		// transaction therefore remains from the previous simulation step.
		r.due = min(r.due, float64(r.value)) + r.demand*flowStep.Seconds()
		for r.due >= float64(r.value) && !r.free.After(r.now) {
			r.due -= float64(r.value)
			wait := r.f.reserve(r.value, r.now)
			r.longest = max(r.longest, wait)
			r.free = r.now.Add(wait)
			r.count++
			r.written += float64(r.value)
			r.f.chosen(r.count, r.value)
		}
		for id, s := range r.speed {
			r.applied[id] = min(float64(r.count), r.applied[id]+s*flowStep.Seconds()/float64(r.value))
			r.was[id] = append(r.was[id], r.applied[id])
			if r.now.Sub(r.announced[id].at) >= time.Second+time.Duration(id)*7*time.Millisecond {
				at := paxos.Instance(r.applied[id])
				step, arriving := r.arriving[id]
				if !arriving {
					at = paxos.Instance(r.was[id][max(0, len(r.was[id])-1-r.late)])
				} else {
					at -= at % paxos.Instance(step)
				}
				r.announced[id] = progress{id: id, applied: at, at: r.now, able: !arriving, arriving: arriving}
			}
		}
		if r.now.Sub(r.turned) >= flowEvery {
			r.turned = r.now
			var list []progress
			for id := range r.speed {
				list = append(list, r.announced[id])
			}
			r.f.update(r.now, r.limit, list)
		}
	}
}

// lag returns how long a follower would need to apply its backlog.
func (r *flowRun) lag(id paxos.NodeID) time.Duration {
	return time.Duration((float64(r.count) - r.applied[id]) * float64(r.value) / r.speed[id] * float64(time.Second))
}

// rate runs the simulation for d and returns the master's average write rate.
func (r *flowRun) rate(d time.Duration) float64 {
	before := r.written
	r.run(d)
	return (r.written - before) / d.Seconds()
}

// A master that could write faster than its follower applies is throttled to the follower's rate,
// and the lag stays within the limit.
func TestThrottlingBoundsLagOfFastestFollower(t *testing.T) {
	testenv.NotShort(t)
	for _, limit := range []time.Duration{2 * time.Second, 5 * time.Second, 30 * time.Second} {
		for _, times := range []float64{1.2, 3, 20} {
			r := newFlowRun(limit)
			r.speed[2], r.speed[3] = 4e6, 1e6 // the slower follower does not affect the limit
			r.demand = times * r.speed[2]
			r.run(2*time.Minute + 10*limit) // let the follower apply the backlog that built up before its first announcement
			most := time.Duration(0)
			before := r.written
			for range 100 {
				r.run(limit / 10)
				most = max(most, r.lag(2))
			}
			got := (r.written - before) / (10 * limit).Seconds()
			if most > limit*5/4 {
				t.Errorf("limit %v, %v times: %v behind", limit, times, most)
			}
			if got < 0.9*r.speed[2] || got > 1.1*r.speed[2] {
				t.Errorf("limit %v, %v times: writes %.0f bytes in a second, the follower executes %.0f", limit, times, got, r.speed[2])
			}
			if r.longest > maxDelay {
				t.Errorf("a value waits for %v", r.longest)
			}
		}
	}
}

// Nothing is delayed while a follower keeps up, whatever the write rate.
func TestCommitsAreNotThrottledWhileFollowersKeepUp(t *testing.T) {
	r := newFlowRun(5 * time.Second)
	r.speed[2], r.speed[3] = 10e6, 2e6
	r.demand = 9e6
	if got := r.rate(time.Minute); got < 8.9e6 || r.f.waited > 0 {
		t.Errorf("writes %.0f bytes in a second, waited %v", got, r.f.waited)
	}
	r.demand = 0 // an idle period, then a burst: idle time does not count as lag
	r.run(time.Minute)
	r.demand = 9e6
	r.run(10 * time.Second)
	if r.f.waited > 0 {
		t.Errorf("a burst waited %v", r.f.waited)
	}
}

// The rate limit tracks a follower that slows down and speeds up, and is finally lifted.
func TestThrottlingAdaptsToSpeedOfFollower(t *testing.T) {
	r := newFlowRun(5 * time.Second)
	r.speed[2], r.demand = 8e6, 20e6
	r.run(time.Minute)
	for _, speed := range []float64{2e6, 12e6, 4e6} {
		r.speed[2] = speed
		r.run(time.Minute)
		if got := r.rate(20 * time.Second); math.Abs(got-speed) > 0.15*speed || r.lag(2) > r.limit*5/4 {
			t.Errorf("follower at %.0f: writes %.0f, %v behind", speed, got, r.lag(2))
		}
	}
	r.speed[2] = 30e6
	r.run(30 * time.Second)
	waited := r.f.waited
	if got := r.rate(20 * time.Second); got < 19e6 || r.f.waited > waited {
		t.Errorf("a follower that keeps up again: writes %.0f, waited another %v", got, r.f.waited-waited)
	}
}

// Under sustained load, a member with new data catches up and stays caught up. It starts with the
// lag that remains after a clone or a full replay of the log. The write rate never drops below the
// guaranteed minimum.
func TestThrottlingLetsClonedMemberCatchUp(t *testing.T) {
	testenv.NotShort(t)
	for name, c := range map[string]struct {
		follower, arriving, demand float64 // bytes per second
		behind                     time.Duration
		least                      float64 // the minimum write rate
	}{
		"like the follower":      {4e6, 4e6, 20e6, time.Minute, 3e6},
		"a little slower":        {4e6, 3e6, 20e6, time.Minute, 2.2e6},
		"beyond all samples":     {4e6, 4e6, 20e6, 3 * time.Minute, 3e6},
		"the first follower":     {0, 3e6, 10e6, time.Minute, 2.2e6},
		"all keep up but for it": {10e6, 5e6, 6e6, time.Minute, 3.6e6},
	} {
		r := newFlowRun(5 * time.Second)
		r.speed[2] = c.follower
		if c.follower == 0 {
			delete(r.speed, 2)
		}
		r.demand = c.demand
		r.run(time.Minute)
		r.speed[4], r.arriving = c.arriving, map[paxos.NodeID]int{4: 400}
		r.applied[4] = float64(r.count) - c.behind.Seconds()*c.arriving/float64(r.value)
		before, began := r.written, r.now
		for r.lag(4) > peers.NearLag && r.now.Sub(began) < 8*c.behind {
			r.run(time.Second)
		}
		took := r.now.Sub(began)
		t.Logf("%s: %v behind, near after %v", name, c.behind, took)
		if r.lag(4) > peers.NearLag {
			t.Errorf("%s: still %v behind after %v", name, r.lag(4), took)
		}
		if got := (r.written - before) / took.Seconds(); got < c.least || got > c.arriving {
			t.Errorf("%s: writes %.0f bytes in a second meanwhile", name, got)
		}
		r.arriving[4] = 1
		for range 60 { // the member stays caught up while its rows are verified and it gets its role
			r.run(time.Second)
			if r.lag(4) > peers.NearLag {
				t.Fatalf("%s: %v behind after it was near", name, r.lag(4))
			}
		}
		if r.longest > maxDelay {
			t.Errorf("%s: a value waits for %v", name, r.longest)
		}
	}
}

// Commits are not delayed for a member with new data in two cases. In the first case, the member
// makes no progress. In the second, the member is so slow that the write rate would have to drop
// below half of the best follower's apply rate.
func TestThrottlingIgnoresVerySlowClonedMember(t *testing.T) {
	r := newFlowRun(5 * time.Second)
	r.speed[2], r.demand = 6e6, 20e6
	r.run(2 * time.Minute)
	for _, speed := range []float64{1e6, 0} {
		r.speed[4], r.arriving = speed, map[paxos.NodeID]int{4: 400}
		r.run(arrivingStuck + 10*time.Second) // give the master time to notice the member's rate
		if got := r.rate(2 * time.Minute); got < 0.9*r.speed[2] || r.f.throttledFor != 0 {
			t.Errorf("new data at %.0f: writes %.0f bytes in a second, waits for %d", speed, got, r.f.throttledFor)
		}
	}
}

// Throttling for a member with new data never lowers the write rate below half of what the best
// follower can apply. This holds even if that member keeps slowing down. It also holds if delayed
// announcements wrongly suggest that the best follower cannot apply any faster.
func TestThrottlingForClonedMemberKeepsMinimumWriteRate(t *testing.T) {
	testenv.NotShort(t)
	for _, late := range []time.Duration{0, 1200 * time.Millisecond} {
		for _, demand := range []float64{5e6, 20e6} {
			r := newFlowRun(5 * time.Second)
			r.speed[2] = 6e6
			r.demand = demand
			r.late = int(late / flowStep)
			r.run(2 * time.Minute)
			r.speed[4], r.arriving = 5e6, map[paxos.NodeID]int{4: 400}
			r.applied[4] = float64(r.count) - 120*r.speed[4]/float64(r.value)
			r.run(40 * time.Second)
			for range 25 {
				r.speed[4] *= 0.8
				if got, want := r.rate(10*time.Second), 0.45*min(r.speed[2], demand); got < want {
					t.Errorf("%v late, demand %.0f, new data at %.0f: writes %.0f bytes in a second, want %.0f", late, demand, r.speed[4], got, want)
				}
			}
			if r.f.held.IsZero() {
				t.Errorf("%v late, demand %.0f: it is not waited for at all", late, demand)
			}
		}
	}
}

// The master does not throttle writes for a follower that is dead, is stuck, or comes back far
// behind, because slower commits would not help that follower. Throttling considers the follower
// again once it has caught up.
func TestThrottlingIgnoresFollowersThatCannotCatchUp(t *testing.T) {
	r := newFlowRun(5 * time.Second)
	r.speed[2], r.demand = 4e6, 10e6
	r.run(time.Minute)
	delete(r.speed, 2) // follower 2 dies
	waited := func(d time.Duration) time.Duration {
		before := r.f.waited
		r.run(d)
		return r.f.waited - before
	}
	r.run(flowEvery)
	if d := waited(5 * time.Minute); d > 0 {
		t.Errorf("without any follower commits were held up for %v", d)
	}
	r.speed[2] = 100e6 // follower 2 returns, 5 minutes behind, and catches up
	if d := waited(10 * time.Second); d > 0 {
		t.Errorf("for one that is far away commits were held up for %v", d)
	}
	r.run(2 * time.Minute)
	r.speed[2] = 4e6
	r.run(time.Minute)
	if r.f.rate.Load() == 0 {
		t.Error("one that is back is not waited for")
	}
	r.speed[2] = 0 // follower 2 is stuck in a huge transaction
	r.run(flowStuck + 2*time.Second)
	if d := waited(time.Minute); d > 0 {
		t.Errorf("for one that is stuck commits were held up for %v", d)
	}
	r.speed[3], r.applied[3] = 20e6, float64(r.count) // follower 3 keeps up
	if d := waited(time.Minute); d > 0 {
		t.Errorf("with one that keeps up commits were held up for %v", d)
	}
}

// A burst of writes is not throttled if the follower has always kept up so far. Its measured apply
// rate is low only because there was little to apply, so its real capacity is unknown.
func TestShortWriteBurstIsNotThrottled(t *testing.T) {
	r := newFlowRun(5 * time.Second)
	r.speed[2] = 10e6
	for _, trickle := range []float64{1e3, 1e5, 1e3} {
		r.demand = trickle
		r.run(30 * time.Second)
		waited := r.f.waited
		r.demand = 15e6
		if got := r.rate(2 * time.Second); got < 12e6 {
			t.Errorf("after %.0f bytes in a second, a burst writes %.0f, waited %v, behind %v", trickle, got, r.f.waited-waited, r.lag(2))
		}
	}
}

// This node is the master twice, and a follower is down in between. When the follower returns far
// behind, writes must not be throttled for it. That it had caught up during this node's first term
// no longer counts.
func TestReelectedMasterIgnoresFollowerWithHugeBacklog(t *testing.T) {
	r := newFlowRun(5 * time.Second)
	r.speed[2], r.demand = 10e6, 2e6
	r.run(time.Minute)
	r.f.reset()
	r.count += 300_000 // another master writes while the follower is down
	r.speed[2], r.demand = 5e6, 0
	r.run(time.Second) // this node becomes the master again
	r.demand = 20e6
	r.run(30 * time.Second)
	if r.f.waited > 0 {
		t.Errorf("for one that is far away commits were held up for %v", r.f.waited)
	}
}

// Commits continue even while a follower applies almost nothing.
func TestThrottlingNeverStopsCommits(t *testing.T) {
	r := newFlowRun(2 * time.Second)
	r.value = 8 << 20
	r.speed[2], r.demand = 1e6, 1e9
	r.run(5 * time.Second)
	if got := r.rate(8 * time.Second); r.longest > maxDelay || got < float64(r.value)/maxDelay.Seconds()/2 {
		t.Errorf("%.0f bytes in a second, a value waits for %v", got, r.longest)
	}
	r.f.reset()
	if d := r.f.reserve(1<<30, r.now); d != 0 {
		t.Errorf("after the reset a value waits for %v", d)
	}
}

// The master throttles writes to limit the lag of members that could be the next master. A member
// whose data is still being verified is considered only if there is no other candidate.
func TestThrottlingConsidersMembersThatCouldBecomeMaster(t *testing.T) {
	now := time.Unix(1000, 0)
	list := []paxos.Member{{ID: 1, Role: paxos.Voter}, {ID: 2, Role: paxos.Voter},
		{ID: 3, Role: paxos.Voter}, {ID: 4, Role: paxos.Learner}, {ID: 5, Role: paxos.Witness}}
	says := func(state api.State, able bool) peers.Announcement {
		return peers.Announcement{Boot: "b", Seq: 1, Electable: able, Member: api.MemberStatus{State: state}}
	}
	master := says(api.StateMaster, true)
	good := says(api.StateFollower, true)
	proving := says(api.StateVerifying, false)
	ill := says(api.StateFollower, false)
	copying := says(api.StateStarting, true)
	copying.Member.Rebuild = &api.RebuildProgress{}
	for _, c := range []struct {
		two, three peers.Announcement
		age        time.Duration
		want       []paxos.NodeID
	}{
		{good, good, 0, []paxos.NodeID{2, 3}},
		{good, proving, 0, []paxos.NodeID{2}},
		{ill, proving, 0, []paxos.NodeID{3}},
		{copying, proving, 0, []paxos.NodeID{3}},
		{copying, ill, 0, nil},
		{good, proving, peers.AliveFor, nil},
	} {
		p := peers.NewTable()
		for id, an := range map[paxos.NodeID]peers.Announcement{1: master, 2: c.two, 3: c.three, 4: good, 5: good} {
			p.Put(id, an, now.Add(-c.age))
		}
		var got []paxos.NodeID
		for _, s := range progressOf(p, list, 1, now) {
			if s.able {
				got = append(got, s.id)
			}
		}
		if !slices.Equal(got, c.want) {
			t.Errorf("2 is %s and 3 is %s: waited for %v, want %v", c.two.Member.State, c.three.Member.State, got, c.want)
		}
	}
}

// Flow control tracks a member that has new data or is still joining, whether it is a voter or a
// learner.
func TestFlowControlTracksClonedAndJoiningMembers(t *testing.T) {
	now := time.Unix(1000, 0)
	list := []paxos.Member{{ID: 1, Role: paxos.Voter}, {ID: 2, Role: paxos.Voter},
		{ID: 3, Role: paxos.Voter}, {ID: 4, Role: paxos.Learner}, {ID: 5, Role: paxos.Learner}}
	p := peers.NewTable()
	for id, an := range map[paxos.NodeID]peers.Announcement{
		2: {Electable: true, Member: api.MemberStatus{State: api.StateFollower}},
		3: {CatchingUp: true, Member: api.MemberStatus{State: api.StateVerifying}},
		4: {CatchingUp: true, Member: api.MemberStatus{State: api.StateStarting, Rebuild: &api.RebuildProgress{}}},
		5: {Member: api.MemberStatus{State: api.StateFollower}},
	} {
		an.Seq = 1
		p.Put(id, an, now)
	}
	want := []progress{{id: 2, at: now, able: true}, {id: 3, at: now, arriving: true}, {id: 4, at: now, arriving: true}}
	if got := progressOf(p, list, 1, now); !slices.Equal(got, want) {
		t.Errorf("got %+v", got)
	}
	p.Put(2, peers.Announcement{Seq: 2, Member: api.MemberStatus{State: api.StateFollower}}, now)
	want = []progress{{id: 3, at: now, able: true, arriving: true}, {id: 4, at: now, arriving: true}}
	if got := progressOf(p, list, 1, now); !slices.Equal(got, want) {
		t.Errorf("no member has verified data: got %+v", got)
	}
}

// proposals is a fake log in which every proposed value is chosen immediately.
type proposals struct{ n paxos.Instance }

func (p *proposals) Propose(_ []byte, done func(paxos.Instance, error)) error {
	p.n++
	done(p.n, nil)
	return nil
}

// Throttle.Pause waits for the transactions that are already entering the log. It must not also
// wait for new transactions, which it blocks. Otherwise Pause would never return under sustained
// load.
func TestPausingCommitsWaitsForPendingProposals(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := make(slowLog, 3)
		in := New(t.Context(), Options{Log: l})
		propose := func() {
			if err := in.Propose(nil, func(paxos.Instance, error) {}); err != nil {
				t.Error(err)
			}
		}
		propose()
		shut := make(chan error, 1)
		go func() { shut <- in.Pause(t.Context()) }()
		synctest.Wait()
		go propose()
		synctest.Wait()
		if len(shut) != 0 || len(l) != 1 {
			t.Fatalf("%d values are in flight, shut: %d", len(l), len(shut))
		}
		(<-l)(1, nil)
		if err := <-shut; err != nil || len(l) != 0 {
			t.Fatal(len(l), err)
		}
		in.Resume()
		(<-l)(2, nil)
	})
}

// slowLog is a fake log that completes no proposal by itself. It passes each proposal's completion
// callback to the test.
type slowLog chan func(paxos.Instance, error)

func (l slowLog) Propose(_ []byte, done func(paxos.Instance, error)) error {
	l <- done
	return nil
}

// Throttling delays transactions before they enter the replicated log, except while the master
// steps down or the node stops.
func TestStepDownAndShutdownBypassThrottling(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, end := context.WithCancel(t.Context())
		open := true
		p := New(ctx, Options{Log: &proposals{}, Serves: func() bool { return open }})
		f := &p.flow
		propose := func() time.Duration {
			began := time.Now()
			if err := p.Propose(make([]byte, 100<<10), func(paxos.Instance, error) {}); err != nil {
				t.Fatal(err)
			}
			return time.Since(began)
		}
		if d := propose(); d != 0 {
			t.Errorf("without a rate a value waits %v", d)
		}
		f.rate.Store(1 << 20)
		total := time.Duration(0)
		for range 100 {
			d := propose()
			total += d
			if d > maxDelay {
				t.Errorf("a value waits %v", d)
			}
		}
		if total < 9*time.Second || total > 10*time.Second {
			t.Errorf("10 MB at 1 MB/s took %v", total)
		}
		if f.newest != (sample{through: 101, bytes: 101 * 100 << 10}) {
			t.Errorf("counted %+v", f.newest)
		}
		f.rate.Store(minRate)
		if d := propose(); d < maxDelay/2 {
			t.Errorf("at the lowest rate a value waits %v", d)
		}
		open = false
		if d := propose(); d != 0 {
			t.Errorf("while the master drains a value waits %v", d)
		}
		open = true
		end()
		if d := propose(); d != 0 {
			t.Errorf("at the end a value waits %v", d)
		}
	})
}
