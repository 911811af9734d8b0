package sim

import (
	"slices"
	"time"

	"github.com/phxsql/phxsql/paxos"
)

type troubleKind int

const (
	troublePartition troubleKind = iota
	troubleOneWay
	troubleHealNet
	troubleCrash
	troubleCrashMost
	troubleCrashAll
	troublePause
	troubleTransfer
	troubleCandidacy
	troubleMembers
	troubleClock
	troubleTrim
	troubleCrashLeader
	troubleRestart // the process ends and starts at once
	troubleIsolateLeader
	troubleDuel
	troubleRot
	troubleFull
	troubleSyncError
	troubleLength
	troubleRestore
	troubleReconnect
	troubles
)

// trouble is what goes wrong in a schedule, and what one kind of it keeps in mind.
type trouble struct {
	w       *world
	victim  *node         // whose disk rots
	truce   moment        // nothing happens before
	duel    *node         // the leader that a duel waits for
	asked   paxos.Members // the membership that was asked for last
	restore restorer
}

func (t *trouble) choose(victim *node) { t.victim = victim }

func (t *trouble) end() { t.duel = nil }

// strike draws one of the things that happen to clusters.
func (t *trouble) strike() {
	w := t.w
	sum := 0
	for _, x := range w.p.weights {
		sum += x
	}
	at := w.rng.IntN(sum)
	kind := troubleKind(0)
	for at >= w.p.weights[kind] {
		at -= w.p.weights[kind]
		kind++
	}
	n := w.nodes[w.rng.IntN(len(w.nodes))]
	switch kind {
	case troublePartition:
		w.net.part()
	case troubleOneWay:
		from, to := w.rng.IntN(len(w.nodes)), w.rng.IntN(len(w.nodes))
		w.net.cutOneWay(from, to)
	case troubleHealNet:
		w.net.join()
	case troubleCrash:
		n.crash()
	case troubleCrashMost:
		for _, k := range w.rng.Perm(len(w.nodes))[:len(w.nodes)/2+1] {
			w.nodes[k].crash()
		}
	case troubleCrashAll:
		for _, n := range w.nodes {
			n.crash()
		}
	case troubleCrashLeader:
		if n := w.leader(); n != nil {
			n.crash()
		}
	case troubleRestart:
		n.crashFor(false, w.between(0, 5*time.Millisecond))
	case troubleDuel:
		t.startDuel()
	case troubleIsolateLeader:
		w.net.isolate(w.leader())
	case troublePause:
		if l := w.leader(); l != nil && w.rng.IntN(2) == 0 {
			n = l
		}
		t.pause(n)
	case troubleTransfer:
		t.transfer()
	case troubleCandidacy:
		n.able = w.rng.IntN(3) > 0
		n.command(paxos.Event{Kind: paxos.EventCandidacy, Able: n.able, Delay: w.between(0, w.p.spread)})
	case troubleMembers:
		t.changeMembers()
	case troubleClock:
		n.clock.setRate(w.now, w.rate())
	case troubleTrim:
		t.trim(n)
	case troubleRot:
		t.rotBit()
	case troubleFull:
		t.fill(n)
	case troubleSyncError:
		n.sick = n.up
	case troubleRestore:
		t.restoreStep()
	case troubleReconnect:
		n.reconnect(w.nodes[w.rng.IntN(len(w.nodes))])
	case troubleLength:
		if !n.old {
			n.command(paxos.Event{Kind: paxos.EventLease, Lease: w.p.lengthOfLease(w.rng)})
		}
	}
	if w.tracing {
		w.tracef("-- trouble %d around n%d; cut %v", kind, n.id, w.net.cut)
	}
}

// ambush parts the nodes while a membership is being decided, for long enough that
// both sides try to lead. If it can, it gives one side a majority of the old members
// and the other side one of the new.
func (t *trouble) ambush() {
	w := t.w
	was := w.judge.members[w.judge.current]
	for range 30 {
		w.net.part()
		k := w.rng.IntN(len(w.nodes))
		if a, b := w.net.sides(k); a.majority(was) && b.majority(t.asked) && a.any(t.asked) {
			break
		}
	}
	t.truce = w.now + moment(w.between(time.Second, 2500*time.Millisecond))
	if w.tracing {
		w.tracef("-- ambush; cut %v", w.net.cut)
	}
}

// startDuel isolates a leader until somebody has got a promise against it.
func (t *trouble) startDuel() {
	w := t.w
	l := w.leader()
	if l == nil || t.duel != nil {
		return
	}
	t.duel = l
	t.truce = w.now + moment(2500*time.Millisecond)
	w.net.separate(l)
}

// meet lets the old leader back in at the moment of the promise, and makes the new
// one slow to hear of it.
func (t *trouble) meet(promiser, candidate *node) {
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
		w.queue.push(item{at: w.now + moment(w.between(5*time.Millisecond, 500*time.Millisecond)), kind: itemResume, node: candidate.index, life: candidate.life})
	}
	if old.up && old.lead.Leader == old.id {
		w.give(old)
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
	w.queue.push(item{at: w.now + moment(down), kind: itemRestart, node: n.index, life: n.life})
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

// pause stops a node for a while; its clock goes on.
func (t *trouble) pause(n *node) {
	w := t.w
	if !n.up || n.paused {
		return
	}
	n.paused = true
	w.queue.push(item{at: w.now + moment(w.between(10*time.Millisecond, 3*time.Second)), kind: itemResume, node: n.index, life: n.life})
}

func (t *trouble) transfer() {
	w := t.w
	if n := w.leader(); n != nil {
		n.command(paxos.Event{Kind: paxos.EventTransfer, To: paxos.NodeID(w.rng.IntN(len(w.nodes) + 1))})
	}
}

// changeMembers asks a leader for another membership, made from the newest one. A
// new voter has been a member before, as a learner.
func (t *trouble) changeMembers() {
	w := t.w
	n := w.leader()
	if n == nil {
		return
	}
	was := w.judge.members[w.judge.current]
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
	w.judge.wanted[sumOf(paxos.Membership, ms.Encode())] = true
	t.asked = ms
	if w.p.reshuffle && w.rng.IntN(2) == 0 {
		w.later(w.between(0, 3*w.p.delayMax+w.p.syncMax), itemAmbush)
	}
	n.command(paxos.Event{Kind: paxos.EventMembers, Members: &ms})
}

func (t *trouble) changes() int {
	w := t.w
	if w.p.reshuffle {
		return 0
	}
	return 1 + w.rng.IntN(3)
}

func (t *trouble) changeOne(ms *paxos.Members, was paxos.Members) {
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

// trim lets a node forget what all others have on disk as chosen.
func (t *trouble) trim(n *node) {
	w := t.w
	if !n.up || w.judge.suspended {
		return
	}
	if w.p.forget {
		t.trimOwn(n)
		return
	}
	low := n.rep.Core().Chosen()
	for _, o := range w.nodes {
		if o == n {
			continue // what it knows itself need not be on its disk yet
		}
		if o.up {
			o.disk.settle()
		}
		low = min(low, o.disk.chosen)
	}
	if low > 1 && low > n.app.through {
		keep := w.rng.Int64N(int64(low)/2 + 1)
		if w.rng.IntN(2) == 0 {
			keep = 0
		}
		n.app = w.judge.snapshotAt(low)
		n.disk.TrimBelow(0, uint64(low)+1-uint64(keep))
		if w.rng.IntN(2) == 0 {
			n.sync()
		}
	}
}

// final is the end of a schedule: all is well again, and must become so.
type final struct {
	deadline moment
	asked    uint64 // number of the last value proposed
	sum      uint64
	done     bool
}

const (
	lookEvery   = 20 * time.Millisecond
	patience    = 30 * time.Second
	finalValues = 3
)

func (w *world) heal() {
	w.calm = true
	w.trouble.end()
	w.net.join()
	for _, n := range w.nodes {
		n.paused, n.sick = false, false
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
	w.final = final{deadline: w.now + moment(patience)}
	w.later(lookEvery, itemJudge)
}

// look proposes a value when there is a leader, and ends the schedule when all
// members know that it was chosen.
func (f *final) look(w *world) {
	if w.now > f.deadline {
		w.judge.compareBranches()
		w.fail("liveness", "%v after all was healed %s", patience, w.standing())
	}
	w.later(lookEvery, itemJudge)
	if w.judge.suspended && w.conflictReported() {
		f.done = true
		return
	}
	if f.asked != 0 {
		at := w.judge.values[f.asked].told
		if at != 0 {
			f.done = w.allKnow(at) && w.allRepaired() && w.settled()
			return
		}
		if n := w.leader(); n != nil && n.lead.Term.Round == f.sum {
			return // still to come
		}
	}
	n := w.leader()
	if n == nil || !n.lead.Ready || !n.holdsLease() {
		return
	}
	for range finalValues {
		b := w.judge.value(10)
		f.asked = sumOf(paxos.Normal, b)
		n.queue = append(n.queue, proposal{f.asked, b})
		w.history.proposed(w, n, f.asked)
	}
	f.sum = n.lead.Term.Round
	n.wake()
}

func (w *world) allKnow(i paxos.Instance) bool {
	for _, m := range w.judge.members[w.judge.current].List {
		if n := w.node(m.ID); n.declared < i && !n.gone {
			return false
		}
	}
	return true
}
