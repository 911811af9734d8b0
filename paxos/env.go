package paxos

// env is the state shared by the components of a Core: the configuration, the time, and the
// accumulated effects.
type env struct {
	cfg   Config
	now   Time
	round uint64 // highest round seen
	eff   Effects
	taken Effects // result of the last take
}

// advance updates the time, which never runs backward.
func (e *env) advance(now Time) { e.now = max(e.now, now) }

func (e *env) sawRound(b Ballot) { e.round = max(e.round, b.Round) }

// nextBallot returns a ballot of this member that is higher than any it has seen.
func (e *env) nextBallot() Ballot {
	e.round++
	return Ballot{Round: e.round, Node: e.cfg.Self}
}

// send queues a message that may be sent at any time.
func (e *env) send(m Message) {
	m.From = e.cfg.Self
	e.eff.Free = append(e.eff.Free, m)
}

// sendAfterSync queues a message that may be sent only after all records so far are durable.
func (e *env) sendAfterSync(m Message) {
	m.From = e.cfg.Self
	e.eff.Vows = append(e.eff.Vows, PendingAck{m})
}

func (e *env) record(r Record) { e.eff.Records = append(e.eff.Records, r) }

// choose adds a chosen entry to the pending Effects. Entries are added in log order.
func (e *env) choose(x Entry) { e.eff.Chosen = append(e.eff.Chosen, x) }

// changeMembers records in the pending Effects that a new membership has taken effect.
func (e *env) changeMembers(ms *Members) { e.eff.Members = ms }

func (e *env) fetch(f Fetch) { e.eff.Fetches = append(e.eff.Fetches, f) }

func (e *env) answerRead(r ReadIndex) { e.eff.Reads = append(e.eff.Reads, r) }

// take returns the Effects that have accumulated since the last call. To avoid allocations, the
// next Effects reuse the slices that the last call returned.
func (e *env) take() Effects {
	e.eff.Lazy = len(e.eff.Vows) == 0
	now := e.eff
	e.eff = e.taken.reset()
	e.taken = Effects{Records: now.Records, Free: now.Free, Chosen: now.Chosen}
	return now
}

// reset returns an empty Effects that reuses the slices of e. The effects in e must already have
// been executed. Only the slice Vows (the pending acknowledgments) is not reused, because the
// caller of Take keeps it.
func (e *Effects) reset() Effects {
	return Effects{Records: reuse(e.Records), Free: reuse(e.Free), Chosen: reuse(e.Chosen)}
}

// maxReused limits the capacity of a reused slice, so that a burst does not pin memory.
const maxReused = 1024

// reuse clears s and returns it as an empty slice, so that its memory can be used again. It returns
// nil if the capacity exceeds maxReused.
func reuse[E any](s []E) []E {
	clear(s)
	if cap(s) > maxReused {
		return nil
	}
	return s[:0]
}
