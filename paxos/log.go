package paxos

// log implements the learner of the Paxos algorithm. It holds the entries in memory, tracks up to
// which instance they are chosen and which membership is in effect there, and sends chosen entries
// to members that lag.
type log struct {
	env      *env
	win      window
	chosen   Instance // all entries up to this instance are chosen and stored on this member
	recorded Instance // instance that the newest RecordChosen stores
	members  Members  // the membership in effect after the chosen prefix
	lacking  Instance // oldest instance that another member still has; set when that member has trimmed entries that this member needs
	asked    Time     // when this member last asked the other members for the trimmed entries
}

func newLog(e *env, st State) log {
	l := log{env: e, chosen: st.Chosen, recorded: st.Chosen, members: st.Members, win: window{base: st.Chosen}}
	for _, x := range st.Entries {
		l.win.put(x)
		e.sawRound(x.Ballot)
	}
	return l
}

// store saves an entry in memory and emits a record for it.
func (l *log) store(e Entry) {
	l.win.put(e)
	l.env.record(Record{Kind: RecordAccept, Entry: e})
}

// adoptFirstMembers activates the initial membership, which is stored in instance 1, before that
// instance is known to be chosen. This is safe because only one value is ever proposed for instance
// 1: the value with which the group is bootstrapped.
func (l *log) adoptFirstMembers() {
	e := l.win.get(1)
	if !l.members.Blank() || e.Kind != Membership {
		return
	}
	if ms, err := DecodeMembers(e.Data); err == nil {
		l.setMembers(ms)
	}
}

func (l *log) setMembers(ms Members) {
	l.members = ms
	l.env.changeMembers(&ms)
}

// learn marks the entries up to instance i as chosen, in order. If it reaches a membership entry,
// it activates that membership, stops there, and returns true. All entries up to i must be stored.
func (l *log) learn(i Instance) (newMembers bool) {
	for l.chosen < i {
		l.chosen++
		e := l.win.get(l.chosen)
		if e.Kind == 0 {
			panic("paxos: a hole was declared chosen")
		}
		l.env.choose(e)
		if e.Kind != Membership {
			continue
		}
		if ms, err := DecodeMembers(e.Data); err == nil {
			l.recorded = l.chosen
			l.env.record(Record{Kind: RecordMembers, Chosen: l.chosen, Members: ms})
			l.setMembers(ms)
			return true
		}
	}
	return false
}

// recordChosen emits a RecordChosen if the chosen prefix has grown since the last such record.
func (l *log) recordChosen() {
	if l.chosen > l.recorded {
		l.recorded = l.chosen
		l.env.record(Record{Kind: RecordChosen, Chosen: l.chosen})
	}
}

// kept is the number of bytes that chosen entries take in memory.
func (l *log) kept() int64 { return l.win.bytes(l.win.base, l.chosen) }

// evict drops the oldest chosen entries from memory until the rest fit in the given number of
// bytes.
func (l *log) evict(bytes int64) {
	cut := l.win.base
	for l.win.bytes(cut, l.chosen) > bytes {
		cut++
	}
	l.win.drop(cut)
}

// trim drops the oldest chosen entries from memory, until the rest fit in Config.KeepBytes. It does
// nothing until the entries occupy twice that size, so that entries are dropped in batches.
func (l *log) trim() {
	if l.kept() > 2*l.env.cfg.KeepBytes {
		l.evict(l.env.cfg.KeepBytes)
	}
}

// sendChosen sends chosen entries to a member that lacks them.
func (l *log) sendChosen(to NodeID, first Instance) {
	if first > l.chosen {
		return
	}
	if es := l.win.from(first, l.chosen, l.env.cfg.MaxMessage); es != nil {
		l.env.send(Message{Kind: MsgLearn, To: to, First: first, Chosen: l.chosen, Entries: es})
		return
	}
	l.fetch(to, first)
}

// fetch asks the Core's caller to read chosen entries from disk and send them to a member. It is
// used for entries that are no longer in memory.
func (l *log) fetch(to NodeID, first Instance) {
	l.env.fetch(Fetch{To: to, First: first, Through: min(l.chosen, l.win.base), Limit: l.env.cfg.MaxMessage})
}

// ask asks a member for the chosen entries after l.chosen.
func (l *log) ask(to NodeID) { l.env.send(Message{Kind: MsgAsk, To: to, First: l.chosen + 1}) }

// askAll asks the other members for the chosen entries that this member lacks. The argument names
// one member to skip, or is 0 to ask all members.
func (l *log) askAll(except NodeID) {
	for _, m := range l.members.List {
		if m.ID != l.env.cfg.Self && m.ID != except {
			l.ask(m.ID)
		}
	}
}

// onAsk responds to a MsgAsk with chosen entries. If the sender is ahead of this member, onAsk
// instead requests entries from the sender. This member can thus catch up even if it is a new voter
// that does not yet know any other member.
func (l *log) onAsk(m *Message) {
	if m.First > l.chosen+1 {
		l.ask(m.From)
		return
	}
	l.sendChosen(m.From, m.First)
}

// onTrimmed handles a MsgLearn without entries, which means that the sender has trimmed entries
// that this member needs. It asks the remaining members for those entries. If no member has them,
// the application must supply a snapshot.
func (l *log) onTrimmed(m *Message) {
	l.lacking = m.First
	if l.env.now < l.asked.Add(l.env.cfg.Heartbeat) {
		return
	}
	l.asked = l.env.now
	l.askAll(m.From)
}

// onLearn stores entries that the sender knows to be chosen, overwriting any accepted entries, and
// returns the last instance stored. The entries must be contiguous with l.chosen.
func (l *log) onLearn(m *Message) (through Instance) {
	through = l.chosen
	for i := range m.Entries {
		e := m.Entries[i]
		if e.Instance != m.First+Instance(i) {
			break
		}
		if e.Instance <= l.chosen {
			continue
		}
		l.env.sawRound(e.Ballot)
		l.store(e)
		through = e.Instance
	}
	return through
}

// Chosen is the instance through which everything is known to be chosen.
func (c *Core) Chosen() Instance { return c.log.chosen }

// Accepted returns the entry that this member has accepted or learned at an instance, if it is in
// memory. All entries after Chosen are in memory.
func (c *Core) Accepted(i Instance) (Entry, bool) {
	e := c.log.win.get(i)
	return e, e.Kind != 0
}

// Members returns the current membership. The result is empty until this member has learned the
// first membership.
func (c *Core) Members() Members { return c.log.members }

// Lacking reports a gap that prevents this member from catching up. It returns 0 unless another
// member has trimmed entries that this member needs. In that case, it returns the oldest instance
// that the other member still has. If no member can fill the gap, the result stays nonzero, and
// this member needs an application snapshot through instance Lacking-1 or later.
func (c *Core) Lacking() Instance {
	if c.log.lacking <= c.log.chosen+1 {
		return 0
	}
	return c.log.lacking
}

// Kept is the number of bytes that chosen entries take in memory.
func (c *Core) Kept() int64 { return c.log.kept() }

// KeptFrom returns the oldest instance in memory. The result is meaningful only if some entries are
// in memory.
func (c *Core) KeptFrom() Instance { return c.log.win.base + 1 }

// Shed drops the oldest chosen entries from memory until the rest fit in the given number of bytes.
// Lagging members then get those entries from disk. Shed is not an Event because it affects only
// memory use and speed.
func (c *Core) Shed(bytes int64) { c.log.evict(bytes) }
