package sim

import (
	"slices"
	"time"

	"github.com/phxsql/phxsql/paxos"
)

type faultKind int

const (
	faultPartition faultKind = iota
	faultOneWay
	faultHealNet
	faultCrash
	faultCrashMajority
	faultCrashAll
	faultPause
	faultTransfer
	faultCandidacy
	faultMembers
	faultClock
	faultTrim
	faultCrashLeader
	faultRestart // the process is killed and restarts immediately
	faultIsolateLeader
	faultDuel
	faultBitRot
	faultDiskFull
	faultSyncError
	faultLeaseLength
	faultRestore
	faultReconnect
	numFaultKinds
)

// faultInjector injects the faults of a schedule, and holds the state of faults that have several
// steps.
type faultInjector struct {
	w          *world
	victim     *node         // the node whose disk is corrupted or restored
	quietUntil simTime       // no faults are injected before this time
	duel       *node         // the leader that startDuel has isolated, to provoke a second leader
	asked      paxos.Members // the most recently requested membership
	restore    restorer
}

func (t *faultInjector) setVictim(victim *node) { t.victim = victim }

func (t *faultInjector) end() { t.duel = nil }

// inject injects one random fault.
func (t *faultInjector) inject() {
	w := t.w
	sum := 0
	for _, x := range w.p.weights {
		sum += x
	}
	at := w.rng.IntN(sum)
	kind := faultKind(0)
	for at >= w.p.weights[kind] {
		at -= w.p.weights[kind]
		kind++
	}
	n := w.nodes[w.rng.IntN(len(w.nodes))]
	switch kind {
	case faultPartition:
		w.net.partition()
	case faultOneWay:
		from, to := w.rng.IntN(len(w.nodes)), w.rng.IntN(len(w.nodes))
		w.net.cutOneWay(from, to)
	case faultHealNet:
		w.net.healAll()
	case faultCrash:
		n.crash()
	case faultCrashMajority:
		for _, k := range w.rng.Perm(len(w.nodes))[:len(w.nodes)/2+1] {
			w.nodes[k].crash()
		}
	case faultCrashAll:
		for _, n := range w.nodes {
			n.crash()
		}
	case faultCrashLeader:
		if n := w.leader(); n != nil {
			n.crash()
		}
	case faultRestart:
		n.crashFor(false, w.between(0, 5*time.Millisecond))
	case faultDuel:
		t.startDuel()
	case faultIsolateLeader:
		w.net.isolate(w.leader())
	case faultPause:
		if l := w.leader(); l != nil && w.rng.IntN(2) == 0 {
			n = l
		}
		t.pause(n)
	case faultTransfer:
		t.transfer()
	case faultCandidacy:
		n.able = w.rng.IntN(3) > 0
		n.command(paxos.Event{Kind: paxos.EventCandidacy, Able: n.able, Delay: w.between(0, w.p.spread)})
	case faultMembers:
		t.changeMembers()
	case faultClock:
		n.clock.setRate(w.now, w.rate())
	case faultTrim:
		t.trim(n)
	case faultBitRot:
		t.flipBits()
	case faultDiskFull:
		t.fill(n)
	case faultSyncError:
		n.failNextSync = n.up
	case faultRestore:
		t.restoreStep()
	case faultReconnect:
		n.reconnect(w.nodes[w.rng.IntN(len(w.nodes))])
	case faultLeaseLength:
		if !n.old {
			n.command(paxos.Event{Kind: paxos.EventLease, Lease: w.p.randomLease(w.rng)})
		}
	}
	if w.tracing {
		w.tracef("-- fault %d on n%d; cut %v", kind, n.id, w.net.cut)
	}
}

// splitMembership partitions the nodes during a membership change, long enough for both sides to
// campaign. If possible, one side gets a majority of the old members, and the other side gets a
// majority of the new members.
func (t *faultInjector) splitMembership() {
	w := t.w
	was := w.checker.members[w.checker.current]
	for range 30 {
		w.net.partition()
		k := w.rng.IntN(len(w.nodes))
		if a, b := w.net.sides(k); a.majority(was) && b.majority(t.asked) && a.any(t.asked) {
			break
		}
	}
	t.quietUntil = w.now + simTime(w.between(time.Second, 2500*time.Millisecond))
	if w.tracing {
		w.tracef("-- split during membership change; cut %v", w.net.cut)
	}
}

// startDuel begins a fault in which two nodes compete for leadership. It isolates the current
// leader from all other nodes. The isolation lasts until a new candidate obtains a promise, at
// which point resumeDuel continues the fault.
func (t *faultInjector) startDuel() {
	w := t.w
	l := w.leader()
	if l == nil || t.duel != nil {
		return
	}
	t.duel = l
	t.quietUntil = w.now + simTime(2500*time.Millisecond)
	w.net.separate(l)
}

// resumeDuel continues the fault that startDuel began by isolating the old leader. It is called
// when a member (the promiser) sends a promise to a new candidate. It reconnects the old leader to
// the promiser, and pauses the candidate, which therefore processes the promise late. The old
// leader and the candidate then compete for the promiser's vote.
func (t *faultInjector) resumeDuel(promiser, candidate *node) {
	w := t.w
	old := t.duel
	t.duel = nil
	if old == candidate || old == promiser {
		return
	}
	w.net.connect(old, promiser)
	if w.tracing {
		w.tracef("-- duel of n%d and n%d for n%d", old.id, candidate.id, promiser.id)
	}
	if candidate.up && !candidate.paused {
		candidate.paused = true
		w.queue.push(item{at: w.now + simTime(w.between(5*time.Millisecond, 500*time.Millisecond)), kind: itemResume,
			node: candidate.index, incarnation: candidate.incarnation})
	}
	if old.up && old.lead.Leader == old.id {
		w.submitValues(old)
	}
}

func (n *node) crash() {
	w := n.w
	down := w.between(0, 300*time.Millisecond)
	if w.rng.IntN(4) == 0 {
		down = w.between(0, 3*time.Second)
	}
	n.crashFor(w.rng.IntN(4) > 0, down)
}

func (n *node) crashFor(power bool, down time.Duration) {
	w := n.w
	if !n.up {
		return
	}
	if w.tracing {
		w.tracef("-- n%d crashes, power cut %v, for %v", n.id, power, down)
	}
	w.stats.Crashes++
	n.stop(power)
	if power {
		n.clock = clock{since: w.now, base: paxos.Time(w.between(time.Second, time.Hour)), rate: n.clock.rate}
	}
	w.queue.push(item{at: w.now + simTime(down), kind: itemRestart, node: n.index, incarnation: n.incarnation})
}

func (n *node) restart() {
	w := n.w
	if w.tracing {
		w.tracef("-- n%d starts", n.id)
	}
	n.start()
	if w.p.restore != noRestore {
		for _, o := range w.nodes {
			o.reconnect(n)
		}
	}
	if w.tracing && n.up {
		w.tracef("-- n%d remembers promise %v, chosen %d, members %s", n.id, n.rep.Core().Promised(), n.declared, n.rep.Core().Members().Encode())
	}
}

// pause suspends a node for a while. Its clock keeps running.
func (t *faultInjector) pause(n *node) {
	w := t.w
	if !n.up || n.paused {
		return
	}
	n.paused = true
	w.queue.push(item{at: w.now + simTime(w.between(10*time.Millisecond, 3*time.Second)), kind: itemResume, node: n.index, incarnation: n.incarnation})
}

func (t *faultInjector) transfer() {
	w := t.w
	if n := w.leader(); n != nil {
		n.command(paxos.Event{Kind: paxos.EventTransfer, To: paxos.NodeID(w.rng.IntN(len(w.nodes) + 1))})
	}
}

// changeMembers requests a random change to the newest membership. A node must join as a learner
// before it can become a voter.
func (t *faultInjector) changeMembers() {
	w := t.w
	n := w.leader()
	if n == nil {
		return
	}
	was := w.checker.members[w.checker.current]
	ms := paxos.Members{Cluster: was.Cluster, List: slices.Clone(was.List)}
	if w.p.reshuffle {
		for k, at := range w.rng.Perm(len(ms.List)) {
			ms.List[at].Role = paxos.Learner
			if k < 3 {
				ms.List[at].Role = paxos.Voter
			}
		}
	}
	for range t.changes() {
		t.changeOne(&ms, was)
	}
	voters := 0
	for _, m := range ms.List {
		if m.Role == paxos.Voter {
			voters++
		}
	}
	if voters < 2 || ms.Check() != nil || !t.survivable(ms) {
		return
	}
	w.checker.wanted[sumOf(paxos.Membership, ms.Encode())] = true
	t.asked = ms
	if w.p.reshuffle && w.rng.IntN(2) == 0 {
		w.later(w.between(0, 3*w.p.delayMax+w.p.syncMax), itemSplitMembership)
	}
	n.command(paxos.Event{Kind: paxos.EventMembers, Members: &ms})
}

func (t *faultInjector) changes() int {
	w := t.w
	if w.p.reshuffle {
		return 0
	}
	return 1 + w.rng.IntN(3)
}

func (t *faultInjector) changeOne(ms *paxos.Members, was paxos.Members) {
	w := t.w
	id := paxos.NodeID(w.rng.IntN(len(w.nodes)) + 1)
	k, found := slices.BinarySearchFunc(ms.List, id, func(m paxos.Member, id paxos.NodeID) int { return int(m.ID) - int(id) })
	if !found {
		ms.List = slices.Insert(ms.List, k, paxos.Member{ID: id, Role: paxos.Learner})
		return
	}
	if _, old := was.Find(id); !old {
		return
	}
	switch w.rng.IntN(6) {
	case 0, 1:
		ms.List = slices.Delete(ms.List, k, k+1)
	case 2:
		ms.List[k].Role = paxos.Learner
	case 3:
		ms.List[k].Role = paxos.Witness
	default:
		ms.List[k].Role = paxos.Voter
	}
}

// trim makes a node trim its log. The node removes only entries that all other nodes have durably
// marked as chosen, unless the profile sets trimEagerly.
func (t *faultInjector) trim(n *node) {
	w := t.w
	if !n.up || w.checker.suspended {
		return
	}
	if w.p.trimEagerly {
		t.trimOwn(n)
		return
	}
	low := n.rep.Core().Chosen()
	for _, o := range w.nodes {
		if o == n {
			continue // skip the trimming node itself: it does not need a durable record that the entries are chosen
		}
		if o.up {
			o.disk.advanceDurable()
		}
		low = min(low, o.disk.chosen)
	}
	if low > 1 && low > n.app.through {
		keep := w.rng.Int64N(int64(low)/2 + 1)
		if w.rng.IntN(2) == 0 {
			keep = 0
		}
		n.app = w.checker.snapshotAt(low)
		n.disk.TrimBelow(0, uint64(low)+1-uint64(keep))
		if w.rng.IntN(2) == 0 {
			n.sync()
		}
	}
}

// final is the last phase of a schedule, in which all faults are healed and the group must recover.
type final struct {
	deadline simTime
	asked    uint64 // number of the last value proposed
	round    uint64
	done     bool
}

const (
	checkEvery      = 20 * time.Millisecond
	recoveryTimeout = 30 * time.Second
	finalValues     = 3
)

func (w *world) heal() {
	w.faultsOff = true
	w.faults.end()
	w.net.healAll()
	for _, n := range w.nodes {
		n.paused, n.failNextSync = false, false
		n.mem.SetFreeSpace(-1)
		if !n.up && !n.gone {
			n.restart()
		}
		n.able = true
		n.command(paxos.Event{Kind: paxos.EventCandidacy, Able: true})
	}
	if w.tracing {
		w.tracef("-- all is healed")
	}
	w.final = final{deadline: w.now + simTime(recoveryTimeout)}
	w.later(checkEvery, itemCheckFinal)
}

// check is called periodically after all faults of a simulation have been healed, and tests whether
// the group has recovered. Once there is a leader, check proposes a few values. The simulation ends
// when all members know that those values were chosen.
func (f *final) check(w *world) {
	if w.now > f.deadline {
		w.checker.compareBranches()
		w.fail("liveness", "%v after all was healed %s", recoveryTimeout, w.describe())
	}
	w.later(checkEvery, itemCheckFinal)
	if w.checker.suspended && w.conflictReported() {
		f.done = true
		return
	}
	if f.asked != 0 {
		at := w.checker.values[f.asked].ackedAt
		if at != 0 {
			f.done = w.allKnow(at) && w.allRepaired() && w.settled()
			return
		}
		if n := w.leader(); n != nil && n.lead.Term.Round == f.round {
			return // the proposal is still pending
		}
	}
	n := w.leader()
	if n == nil || !n.lead.Ready || !n.holdsLease() {
		return
	}
	for range finalValues {
		b := w.checker.value(10)
		f.asked = sumOf(paxos.Normal, b)
		n.queue = append(n.queue, proposal{f.asked, b})
		w.history.proposed(w, n, f.asked)
	}
	f.round = n.lead.Term.Round
	n.wake()
}

func (w *world) allKnow(i paxos.Instance) bool {
	for _, m := range w.checker.members[w.checker.current].List {
		if n := w.node(m.ID); n.declared < i && !n.gone {
			return false
		}
	}
	return true
}
