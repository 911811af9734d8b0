package mutants

import "github.com/phxsql/phxsql/internal/harness/sim"

const (
	acceptor = "paxos/acceptor.go"
	core     = "paxos/core.go"
	proposer = "paxos/candidate.go"
	leader   = "paxos/leader.go"
	lease    = "paxos/lease.go"
	learner  = "paxos/log.go"
	members  = "paxos/members.go"
	read     = "paxos/read.go"
	recovery = "internal/consensus/replica/recover.go"
	replica  = "internal/consensus/replica/replica.go"
	repair   = "internal/consensus/replica/repair.go"
	walSync  = "wal/sync.go"
	walOpen  = "wal/recover.go"
	walScan  = "wal/scan.go"
)

// consensus lists the mutants of the protocol and the log. They include classic Paxos bugs, bugs found
// in other Paxos libraries, and bugs that this code once had.
var consensus = []Mutant{
	{Name: "answer-before-sync", Classic: true, Why: "promises and acceptances are sent before they are on disk", File: replica,
		Old: `r.unsynced = append(r.unsynced, unsynced{r.appended, eff.Vows})`, New: `r.unsynced = append(r.unsynced, unsynced{0, eff.Vows})`},
	{Name: "promise-forgotten", Classic: true, Why: "a restarted acceptor has forgotten its promise", File: recovery,
		Old: `st.Promised = paxos.Ballot{Round: binary.LittleEndian.Uint64(b), Node: paxos.NodeID(binary.LittleEndian.Uint64(b[8:]))}`,
		New: `st.Promised = paxos.Ballot{}`},
	{Name: "commit-by-index", Classic: true, Why: "an accepted value below the commit index counts, whatever its ballot", File: acceptor,
		Old: "\tif a.durableAt != a.ballot {\n\t\treturn 0\n\t}\n\treturn min(a.leaderChosen, a.durable)",
		New: "\treturn min(a.leaderChosen, a.log.win.last())"},
	{Name: "lease-from-receipt", Classic: true, Scenario: "lease-from-receipt", Why: "the leader counts its lease from when the answer came", File: lease,
		Old: `p.until = max(p.until, m.Sent.Add(l.safeDuration(length)))`, New: `p.until = l.env.now.Add(l.safeDuration(length))`},
	{Name: "no-restart-wait", Classic: true, Scenario: "no-restart-wait", Why: "a restarted acceptor does not wait for leases it may have granted", File: lease,
		Old: `g.barred = e.now.Add(max(e.cfg.Lease, st.Lease))`, New: `g.barred = e.now`},

	{Name: "implicit-success", Classic: true, Scenario: "implicit-success",
		Why: "a proposal for the next instance is taken for news that the ones before are chosen", File: core,
		Old: `c.acceptor.noteLeaderChosen(m.Chosen)`, New: `c.acceptor.noteLeaderChosen(max(m.Chosen, m.First-1))`},
	{Name: "promise-shrinks", Classic: true, Scenario: "promise-shrinks", Why: "a learned value overwrites the promise with its own ballot", File: learner,
		Old: "\t\tl.store(e)\n\t\tthrough = e.Instance",
		New: "\t\tl.store(e)\n\t\tl.env.record(Record{Kind: RecordPromise, Ballot: e.Ballot})\n\t\tthrough = e.Instance"},
	{Name: "phase1-over-membership", Classic: true, Scenario: "phase1-over-membership",
		Why: "promises of the old members are used under the new ones", File: core,
		Old: "\tif c.lead.raise() {\n\t\tc.prepare(true)\n\t}",
		New: "\tif c.lead.start == 0 {\n\t\tc.lead.append(Noop, nil)\n\t\tc.lead.start = c.lead.last\n\t}\n\tc.lead.replicate(true)"},

	{Name: "attempt-over-membership", Story: "attempt_ends_with_members", Why: "an election attempt continues after a membership change is learned", File: core,
		Old: "\t\t\tc.lead.setPeers()\n\t\t} else {\n\t\t\tc.candidate.abandon()\n", New: "\t\t\tc.lead.setPeers()\n\t\t} else {\n"},
	{Name: "handover-of-unwon-ballot", Story: "transfer_while_raising", Why: "a transfer renounces a ballot that is not on disk", File: core,
		Old: "\tb := c.acceptor.ballot\n", New: "\tb := c.acceptor.promised\n"},
	{Name: "members-apart-from-chosen", Every: sim.Reshuffle,
		Why: "after a crash a membership is valid before its instance is known to be chosen", File: recovery,
		Old: "\t\tst.Chosen = max(st.Chosen, at)\n", New: ""},
	{Name: "lease-of-another-forgotten", Story: "lease_over_membership",
		Why: "a member that hears of a leader of the old members forgets the lease that it granted to one of the new members", File: lease,
		Old: "\t\tg.keepEarlier()\n", New: ""},
	{Name: "removed-not-told", Story: "removed", Why: "a member that was removed is refused and not told why", File: core,
		Old: `r == RejectBehind || (r != RejectNone && !ok) {`, New: `r == RejectBehind && (ok || !ok) {`},
	{Name: "learned-not-vowed", Story: "learned_is_vowed", Why: "what was learned from another member is never acknowledged as durable", File: acceptor,
		Old: ` && a.acked >= a.held }`, New: ` }`},
	{Name: "trim-unknown", Test: "TestRecoveryTreatsTrimmedEntriesAsChosen", Why: "after a restart trimmed entries are not treated as chosen", File: recovery,
		Old: `kept > 0 {`, New: `kept > 0 && log == nil {`},

	{Name: "read-without-lease", Every: sim.Reads, Why: "a leader answers readers after its lease", File: read,
		Old: `l.env.now < l.leaseEnd() && `, New: ``},
	{Name: "read-before-ready", Every: sim.Reads, Why: "a new leader answers readers before it knows what was chosen", File: read,
		Old: ` && l.log.chosen >= l.start`, New: ``},

	{Name: "install-forgets-promise", Every: sim.Snapshots, Why: "a snapshot discards the promise along with the log", File: recovery,
		Old: `log.Append(wal.Record{Group: group, Kind: wal.KindState, Key: stateSnapshot,`,
		New: `log.Append(wal.Record{Group: group, Kind: wal.KindState, Key: stateBallot, Head: make([]byte, 16)}, ` +
			`wal.Record{Group: group, Kind: wal.KindState, Key: stateSnapshot,`},
	{Name: "install-before-sync", Every: sim.Snapshots, Why: "a member continues from a snapshot that is not on disk yet", File: recovery,
		Old: `if _, err := log.Sync(); err != nil {`, New: `if err := error(nil); err != nil {`},
	{Name: "install-keeps-members", Every: sim.Snapshots, Why: "behind a snapshot the members are those from before", File: recovery,
		Old: `if at > newest {`, New: `if at > newest && key == stateMembers {`},
	{Name: "install-keeps-log", Every: sim.Snapshots, Why: "entries covered by a snapshot stay in the log, with holes", File: replica,
		Old: "\ttrimBelowSnapshot(log, group)\n", New: ""},
	{Name: "install-torn", Test: "TestSnapshotInstallIsAtomic",
		Why: "a crash may come between the record of a snapshot and the trim of the log", File: recovery,
		Old: `	if _, err := log.Sync(); err != nil {
		return fmt.Errorf("install snapshot through %d: %w", through, err)
	}
	return nil
}

// trimBelowSnapshot trims the entries that a snapshot covers, chosen or not.
func trimBelowSnapshot(log Log, group wal.Group) {
	if b, ok := log.State(group, stateSnapshot); ok {`,
		New: `	log.TrimBelow(group, uint64(through)+1)
	if _, err := log.Sync(); err != nil {
		return fmt.Errorf("install snapshot through %d: %w", through, err)
	}
	return nil
}

// trimBelowSnapshot trims the entries that a snapshot covers, chosen or not.
func trimBelowSnapshot(log Log, group wal.Group) {
	if b, ok := log.State(group, stateSnapshot); ok && b == nil {`},
	{Name: "old-snapshot", Test: "TestInstallRejectsOldSnapshot", Why: "a member that has learned more meanwhile goes back to a snapshot", File: recovery,
		Old: `chosen >= through || r.core.`, New: `r.core.`},
	{Name: "trimmed-not-told", Every: sim.Snapshots, Why: "a request for trimmed entries gets no response", File: replica,
		Old: `max(oldest, paxos.Instance(first)) > f.First {`, New: `oldest > f.First {`},

	{Name: "failed-sync-counts", Every: sim.Disk, Why: "a sync that fails is tried again, and the second success counts", File: walSync,
		Old: `	if err := seg.file.Sync(); err != nil {`, New: `	if err := seg.file.Sync(); err != nil && seg.file.Sync() != nil {`},
	{Name: "tail-not-rewritten", Every: sim.Disk, Why: "a new process treats data read after a failed sync as durable", File: walOpen,
		Old: `		if s == r.lastSeg {`, New: `		if s == nil {`},
	{Name: "no-space-is-success", Every: sim.Disk, Why: "a write that failed on a full disk counts as written", File: walSync,
		Old: `			return fmt.Errorf("%w: %w", ErrNoSpace, err)
		}`, New: `			return nil
		}`},
	{Name: "damaged-vote-ignored", Every: sim.Disk, Why: "a member runs although the log has lost what it may have voted for", File: repair,
		Old: `paxos.Instance(d.Record.Index) <= st.Chosen:`, New: `(paxos.Instance(d.Record.Index) <= st.Chosen || len(ds) > 0):`},
	{Name: "damaged-promise-ignored", Every: sim.Disk, Why: "a member runs although the log has lost its promise", File: repair,
		Old: `d.Record.Kind == 0 ||`, New: `d.Record.Kind != wal.KindEntry ||`},
	{Name: "unknown-damage-ignored", Every: sim.Disk, Why: "a member runs although the extent of its log damage is unknown", File: repair,
		Old: `		default:
			return nil, damagedError(`, New: `		case !d.Known:
		default:
			return nil, damagedError(`},
	{Name: "older-record-counts", Every: sim.Disk, Why: "where the newest record of an entry is damaged, the one before it counts", File: walOpen,
		Old: `		r.apply(seg, foundRecord{head: f.head, off: f.off})
`, New: ``},
	{Name: "older-record-of-the-batch", Test: "TestDamagedRecordDoesNotFallBackToOlderVersion",
		Why: "in one batch an older record counts where a newer one is damaged", File: walOpen,
		Old: `for ; len(flaws) > 0 && flaws[0].off < rec.off; flaws`, New: `for ; len(flaws) > 0; flaws`},
	{Name: "zeros-are-torn", Guarantee: 7, Test: "TestCorruptionAmongZerosIsNotMistakenForTornWrite",
		Why: "a damaged batch with zeros in its values is taken for a torn write", File: walScan,
		Old: `return c.total() > blanks, nil`, New: `return c.total() > blanks*0, nil`},
	{Name: "damage-blocks-snapshot", Test: "TestSnapshotInstallAtStartupFailsIfVoteIsDamaged",
		Why: "a damaged vote below a snapshot prevents its installation", File: recovery,
		Old: `_, err = recoverVotes(log, group, through)`, New: `_, err = recoverVotes(log, group, st.Chosen)`},
	{Name: "votes-not-renewed", Test: "TestSnapshotInstallToleratesDamagedVotes",
		Why: "a running member installs a snapshot without rewriting a damaged vote after it", File: recovery,
		Old: `if err := r.append(&e); err != nil {`, New: `if err := error(nil); err != nil || e.Kind == 0 {`},
	{Name: "damage-not-repaired", Every: sim.Disk, Why: "damaged entries are not asked for", File: repair,
		Old: `		r.damaged[i] = true
`, New: ``},
	{Name: "damage-hides-the-log", Test: "TestRequestForDamagedEntryReturnsNextAvailablePosition",
		Why: "a request for a damaged entry gets no response", File: replica,
		Old: `				oldest = i + 1
`, New: ``},
	{Name: "repair-from-proposal", Guarantee: 7, Test: "TestRepairUsesOnlyChosenEntries",
		Why: "a damaged entry is repaired from a proposal, which need not be chosen", File: repair,
		Old: `ev.Message.Kind == paxos.MsgLearn && `, New: ``},

	{Name: "window-kept", Test: "TestSendWindowShrinksAfterFollowerReportsGap", Why: "a leader resends everything after each gap", File: leader,
		Old: "\t\tp.shipped = 0\n\t\tp.window = 0\n", New: "\t\tp.shipped = 0\n"},
	{Name: "impatient-candidate", Every: sim.SlowLinks, Why: "a candidate gives members that are far away no more time than those nearby", File: proposer,
		Old: `		d.timeout *= 2
`, New: ``},
	{Name: "phase1-in-what-is-left", Every: sim.SlowLinks, Why: "phase 1 has only the time that the canvass has left over", File: proposer,
		Old: `		d.startTimeout()
`, New: ``},

	{Name: "lowest-ballot", Why: "phase 1 adopts the value of the lowest ballot", File: proposer,
		Old: `case d.try.found[k].Ballot.Less(e.Ballot):`, New: `case e.Ballot.Less(d.try.found[k].Ballot):`},
	{Name: "half-is-enough", Why: "half of an even number of voters is taken for a majority", File: members,
		Old: `return n/2 + 1`, New: `return (n + 1) / 2`},
	{Name: "accept-below-promise", Why: "an acceptor accepts below its promise", File: core,
		Old: `if m.Ballot.Less(c.acceptor.promised) {`, New: `if m.Ballot.Less(c.acceptor.ballot) {`},
	{Name: "gap-accepted", Why: "an acceptor acknowledges what follows a gap", File: acceptor,
		Old: `if m.First > a.held+1 {`, New: `if m.First > a.held+1 && len(m.Entries) == 0 {`},
	{Name: "votes-of-any-ballot", Story: "stale_ack", Why: "acknowledgements of an earlier ballot count", File: core,
		Old: `!c.lead.leadsUnder(m.Ballot) || !c.lead.onAccepted(m)`, New: `!c.lead.active() || !c.lead.onAccepted(m)`},
	{Name: "match-kept-by-raise", Story: "ack_before_raise", Why: "acknowledgements under the old ballot count after a raise", File: leader,
		Old: "\t\tp.match = 0\n\t\tp.shipped = 0\n", New: "\t\tp.shipped = 0\n"},
	{Name: "entries-forgotten", Why: "a restarted acceptor does not report what it accepted", File: learner,
		Old: "\t\tl.win.put(x)\n", New: ""},
	{Name: "behind-may-lead", Why: "a candidate that lacks chosen instances is promised to", File: core,
		Old: "\tcase m.Chosen < c.log.chosen:\n\t\treturn RejectBehind\n", New: ""},
	{Name: "outvoted-leads-on", Story: "outvoted", Why: "a leader continues although another leader has proposed at its instances", File: core,
		Old: `try.raising && c.acceptor.preempted(try.found)`, New: `try.raising && c.acceptor.preempted(nil)`},
	{Name: "told-across-terms", Why: "proposers of a lost term are told what was chosen at their instances", File: replica,
		Old: "\tr.term = t\n\tr.failWaiters()\n", New: "\tr.term = t\n"},
	{Name: "pipeline-over-barrier", Every: sim.Reshuffle, Why: "values are proposed after a membership that is not chosen yet", File: leader,
		Old: ` && l.barrier == 0 && l.pendingMembers == nil &&`, New: ` &&`},
	{Name: "teaches-unchosen", Why: "accepted entries are sent as chosen", File: learner,
		Old: `l.win.from(first, l.chosen, l.env.cfg.MaxMessage)`, New: `l.win.from(first, l.win.last(), l.env.cfg.MaxMessage)`},
	{Name: "clock-error-ignored", Why: "the lease does not allow for clocks of different rates", File: lease,
		Old: `float64(length) * (1 - l.env.cfg.ClockError) / (1 + l.env.cfg.ClockError)`, New: `float64(length)`},
	{Name: "lease-cut-short", Why: "a follower refuses others for half of the lease", File: lease,
		Old: `end := g.env.now.Add(d)`, New: `end := g.env.now.Add(d / 2)`},
	{Name: "lease-of-own-length", Every: sim.LeaseDurations, Why: "the leader counts its own length, whatever is granted", File: lease,
		Old: "\tlength := m.Lease\n", New: "\tlength := l.grants.length\n"},
	{Name: "longest-grant-counts", Every: sim.LeaseDurations, Why: "the lease lasts until the longest grant ends, not until a majority's do", File: lease,
		Old: `l.lease = ends[n-l.log.members.Quorum()]`, New: `l.lease = ends[n-1]`},
	{Name: "grant-cut-short", Story: "lease_length", Why: "a shorter duration shortens an existing grant", File: lease,
		Old: `		end = max(end, g.end)
`, New: `		end = max(end, g.env.now)
`},
	{Name: "restart-waits-as-configured", Every: sim.LeaseDurations,
		Why: "a restarted member waits for the length in its configuration, not for the longest that it granted", File: lease,
		Old: `max(e.cfg.Lease, st.Lease)`, New: `e.cfg.Lease`},
	{Name: "bound-relaxed-early", Story: "lease_length", Why: "a shorter bound is recorded while longer leases run", File: lease,
		Old: `g.bound > d && g.env.now >= g.longUntil`, New: `g.bound > d`},
	{Name: "length-said-before-sync", Story: "lease_length_restart", Why: "a longer lease is granted before its length is on disk", File: lease,
		Old: `g.durableBound = min(g.durableBound, d)`, New: `g.durableBound = d`},
	{Name: "old-leader-granted-less", Story: "lease_length_mixed", Why: "a leader of a release that counts by the configuration is granted less", File: lease,
		Old: `		d = g.longest()
	}
	end`, New: `		d = g.length
	}
	end`},
	{Name: "old-answer-counts-as-own", Every: sim.LeaseDurations,
		Why: "what a member of such a release grants is taken to be as long as the own length", File: lease,
		Old: `		length = l.env.cfg.Lease
`, New: `		length = l.grants.length
`},
	{Name: "consent-for-ever", Story: "stale_consent", Why: "a leader's renunciation holds for its later leases too", File: lease,
		Old: `consent.Node == lease.Node && !consent.Less(lease)`, New: `consent.Node == lease.Node`},
	{Name: "transfer-keeps-lease", Why: "a lease goes on after it was renounced", File: core,
		Old: "\tc.lead.replicate(false)\n\tc.stepDown()\n", New: "\tc.lead.replicate(false)\n"},
	{Name: "own-promise-not-on-disk", Story: "election", Why: "a candidate leads before its own promise is on disk", File: proposer,
		Old: `return slices.Contains(d.try.votes, d.env.cfg.Self)`, New: `return len(d.try.votes) > 0`},
}
