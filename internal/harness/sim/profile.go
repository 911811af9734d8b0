package sim

import (
	"math/rand/v2"
	"time"
)

// profile holds the parameters of one schedule.
type profile struct {
	members    int // size of the initial membership
	spares     int // blank nodes that may be added
	lease      time.Duration
	lengths    bool // nodes use different lease durations, and change them
	mixed      bool // some nodes run an older release, whose messages carry no lease duration
	heartbeat  time.Duration
	spread     time.Duration
	tick       time.Duration
	clockError float64
	bound      bool // if set, clock rates have exactly the maximum allowed error; otherwise the error can be smaller

	loss, dup, stale   float64 // probabilities that a message is lost, duplicated, or delivered very late
	hold               float64 // probability that a message on a cut link is delivered later instead of being lost
	reshuffle          bool    // the initial members change roles frequently
	delayMin, delayMax time.Duration
	ordered            bool          // links deliver messages in order, except for the very late (stale) messages
	staleMax           time.Duration // maximum delay of a very late (stale) message
	syncMin, syncMax   time.Duration
	syncSlow           float64       // probability of a slow sync
	slowMax            time.Duration // maximum duration of a slow sync

	inflight, message, keep int64
	segment                 int64
	turn                    int  // bytes of entries processed per iteration of the event loop; 0 means no limit
	trimEagerly             bool // nodes trim entries that others may still need
	alwaysTick              bool // nodes call Tick even when no timer is due
	reads                   bool // nodes ask for read indexes
	bitRot                  bool // bits flip on the disk of one node
	guard                   bool // members detect lost state and conflicting histories
	restore                 restoreKind
	codec                   bool // messages are encoded and decoded on their way
	length                  time.Duration
	every                   time.Duration // mean time between faults
	weights                 [numFaultKinds]int
}

func between(rng *rand.Rand, a, b time.Duration) time.Duration {
	if b <= a {
		return a
	}
	return a + time.Duration(rng.Int64N(int64(b-a)))
}

func oneOf[T any](rng *rand.Rand, list ...T) T { return list[rng.IntN(len(list))] }

// These constants let a seed select the kind of fault that a simulation concentrates on. A seed
// selects a kind if it is a multiple of that kind's constant. For example, Disk is 4, so seeds 4
// and 8 inject mainly disk faults.
//
// If a seed is a multiple of several constants, the order of precedence is Restore, SlowLinks,
// LeaseDurations, Reshuffle, Snapshots, Disk. The constant Reads is independent, and applies in
// addition to any of these.
const (
	Disk           = 4  // bit flips, full disks and failing syncs
	Snapshots      = 5  // members that are down until the others have trimmed the log, and need snapshots
	Reshuffle      = 6  // frequent membership changes
	Reads          = 7  // reads by index and under the lease; porcupine checks the history
	LeaseDurations = 11 // leases of different lengths, some with members of an older release
	SlowLinks      = 13 // links with a delay of 130 ms and more
	Restore        = 17 // a disk that is reverted to a snapshot, or exchanged with a copy; see restore.go
)

// randomProfile generates the parameters of a schedule. Most profiles mix all kinds of faults, but
// some focus on a single kind.
func randomProfile(seed uint64, rng *rand.Rand) profile {
	p := profile{
		members: oneOf(rng, 3, 3, 3, 5), spares: oneOf(rng, 0, 0, 0, 1, 2),
		lease: 900 * time.Millisecond, heartbeat: 100 * time.Millisecond, spread: 150 * time.Millisecond, tick: 25 * time.Millisecond,
		clockError: oneOf(rng, 0.01, 0.1, 0.25), bound: rng.IntN(2) == 0,
		loss: oneOf(rng, 0, 0.01, 0.05, 0.2), dup: oneOf(rng, 0, 0.02, 0.1), stale: oneOf(rng, 0, 0.01, 0.05),
		hold:     oneOf(rng, 0, 0, 0.1, 0.9),
		delayMin: 100 * time.Microsecond, delayMax: oneOf(rng, time.Millisecond, 5*time.Millisecond, 60*time.Millisecond),
		staleMax: oneOf(rng, 200*time.Millisecond, 2*time.Second, 5*time.Second),
		syncMin:  50 * time.Microsecond, syncMax: oneOf(rng, time.Millisecond, 10*time.Millisecond, 40*time.Millisecond),
		syncSlow: oneOf(rng, 0, 0, 0.02, 0.1), slowMax: oneOf(rng, 100*time.Millisecond, time.Second, 3*time.Second),
		inflight: oneOf[int64](rng, 700, 4<<10, 1<<20), message: oneOf[int64](rng, 200, 1<<10, 64<<10), keep: oneOf[int64](rng, 0, 500, 4<<10),
		segment: 8 << 10, codec: rng.IntN(8) == 0,
		length: between(rng, time.Second, 5*time.Second), every: oneOf(rng, 80*time.Millisecond, 200*time.Millisecond, 500*time.Millisecond),
	}
	if p.ordered = rng.IntN(2) == 0; !p.ordered {
		// This network may reorder messages, so keep its delays short. With delays much longer than
		// the interval between messages, most entries would arrive out of order. Members reject
		// such entries, so the group would make almost no progress.
		p.delayMax = min(p.delayMax, 5*time.Millisecond)
	}
	for k := range p.weights[:faultLeaseLength] {
		p.weights[k] = oneOf(rng, 0, 1, 1, 4)
	}
	if rng.IntN(4) == 0 {
		p.weights[rng.IntN(int(faultLeaseLength))] = 30
	}
	if p.spares > 0 {
		p.weights[faultMembers] += 4
	}
	p.turn = oneOf(rng, 0, 100, 1000)
	if p.trimEagerly = rng.IntN(3) == 0; p.trimEagerly {
		p.weights[faultTrim] += 6
	}
	p.weights[faultHealNet] += 2
	p.reads, p.alwaysTick = seed%Reads == 0, seed%3 == 0
	if p.bitRot = rng.IntN(4) == 0; !p.bitRot {
		p.weights[faultBitRot] = 0
	}
	// Run some seeds with replica.Guard, which detects lost state and conflicting histories, and
	// others without it. Both modes need testing, because a PhxSQL node enables the guard, but
	// package paxos/node does not.
	p.guard = seed%19 >= 9
	switch {
	case seed%Restore == 0:
		p.makeRestore(rng)
	case seed%SlowLinks == 0:
		p.makeFar(rng)
	case seed%LeaseDurations == 0:
		p.makeLengths(rng)
	case seed%Reshuffle == 0:
		p.makeReshuffle(rng)
	case seed%Snapshots == 0:
		p.makeForget(rng)
	case seed%Disk == 0:
		p.makeDisk(rng)
	}
	return p
}

// makeDisk configures a simulation that concentrates on disk faults. The simulation also restarts
// nodes, because a restart reveals what the faults have done to a disk.
func (p *profile) makeDisk(rng *rand.Rand) {
	p.bitRot = rng.IntN(2) == 0
	p.loss, p.keep = oneOf(rng, 0, 0.01), oneOf[int64](rng, 0, 0, 500)
	p.trimEagerly = rng.IntN(4) == 0
	p.weights = [numFaultKinds]int{
		faultBitRot: 12, faultDiskFull: 8, faultSyncError: 8, faultCrash: 6, faultRestart: 6, faultCrashLeader: 2, faultTrim: 3,
		faultHealNet: 4, faultPartition: 2, faultIsolateLeader: 2, faultTransfer: 2, faultMembers: 2, faultPause: 1,
	}
	if !p.bitRot {
		p.weights[faultBitRot] = 0
	}
	p.every = oneOf(rng, 40*time.Millisecond, 80*time.Millisecond, 200*time.Millisecond)
	p.length = between(rng, 2*time.Second, 6*time.Second)
}

// makeLengths configures a simulation in which nodes use different lease durations. The faults
// include partitions while a leader holds its lease, and restarts, in which a member forgets the
// leases that it has granted.
func (p *profile) makeLengths(rng *rand.Rand) {
	p.lengths, p.mixed = true, rng.IntN(3) == 0
	p.loss = oneOf(rng, 0, 0.01, 0.05)
	p.trimEagerly = false
	p.bitRot = false
	p.weights = [numFaultKinds]int{
		faultLeaseLength: 16, faultIsolateLeader: 8, faultPartition: 6, faultHealNet: 6, faultCrash: 3, faultRestart: 10,
		faultCrashLeader: 2, faultPause: 3, faultTransfer: 2, faultClock: 3, faultOneWay: 2,
	}
	p.every = oneOf(rng, 80*time.Millisecond, 200*time.Millisecond, 500*time.Millisecond)
	p.length = between(rng, 4*time.Second, 12*time.Second)
}

// makeFar configures a simulation with slow links. The one-way delay is at most 40% of the usable
// lease time, which is the lease duration minus the allowance for clock error. A round trip
// therefore completes before the lease expires.
func (p *profile) makeFar(rng *rand.Rand) {
	p.clockError = oneOf(rng, 0.01, 0.01, 0.1)
	p.ordered = true
	p.loss = oneOf(rng, 0, 0.01)
	p.stale = 0
	p.syncMax, p.syncSlow = oneOf(rng, time.Millisecond, 10*time.Millisecond), 0
	counted := time.Duration(float64(p.lease) * (1 - p.clockError) / (1 + p.clockError))
	p.delayMax = between(rng, 130*time.Millisecond, counted*4/10)
	p.delayMin = p.delayMax - oneOf(rng, 0, 5*time.Millisecond, 40*time.Millisecond)
	p.trimEagerly, p.bitRot = false, false
	p.weights[faultBitRot] = 0
	p.inflight, p.message = 1<<20, 64<<10 // use large limits, because a small window makes little progress at high latency
	p.every = oneOf(rng, 500*time.Millisecond, time.Second)
	p.length = between(rng, 4*time.Second, 12*time.Second)
}

// makeForget configures a schedule in which all nodes trim their logs as early as possible, so that
// a node that was down needs a snapshot.
func (p *profile) makeForget(rng *rand.Rand) {
	p.trimEagerly = true
	p.loss, p.keep = oneOf(rng, 0, 0.01), oneOf[int64](rng, 0, 500)
	p.weights = [numFaultKinds]int{
		faultTrim: 20, faultCrash: 6, faultPartition: 4, faultHealNet: 6, faultMembers: 4, faultTransfer: 2,
		faultRestart: 3, faultCrashLeader: 2, faultIsolateLeader: 3, faultPause: 3, faultDuel: 1,
	}
	p.every = oneOf(rng, 40*time.Millisecond, 80*time.Millisecond)
	p.length = between(rng, 3*time.Second, 8*time.Second)
}

// makeReshuffle configures a schedule of membership changes, during which leaders are partitioned.
// Three of five nodes vote, and the set of voters keeps changing.
func (p *profile) makeReshuffle(rng *rand.Rand) {
	p.reshuffle = true
	p.members = 5
	p.spares = 0
	p.loss, p.dup = oneOf(rng, 0, 0.01), 0
	p.weights = [numFaultKinds]int{
		faultPartition: 6, faultIsolateLeader: 6, faultHealNet: 6, faultMembers: 8, faultTransfer: 1, faultRestart: 2, faultOneWay: 2,
	}
	p.every = oneOf(rng, 150*time.Millisecond, 400*time.Millisecond, 800*time.Millisecond)
	p.length = between(rng, 3*time.Second, 10*time.Second)
}

// randomLease returns a random lease duration.
func (p *profile) randomLease(rng *rand.Rand) time.Duration {
	return oneOf(rng, 300*time.Millisecond, 500*time.Millisecond, p.lease, p.lease, 2*time.Second, 5*time.Second)
}
