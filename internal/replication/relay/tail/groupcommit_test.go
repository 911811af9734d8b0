package tail

import (
	"testing"
	"time"
)

// groupLoad describes a simulated load, in which each session starts its next transaction as soon
// as the previous one commits. The sessions work one at a time, as on one CPU.
type groupLoad struct {
	writers int
	// working limits how many commits can join a group before the group is proposed. The other
	// sessions cannot commit, because they wait for a lock, or wait behind the group in mysqld's
	// commit queue.
	working int
	// busy reports whether the CPUs are saturated, given the number of sessions that are working.
	busy func(working int) bool
}

// simulate returns the mean group size, the mean time that a commit waits, and the mean idle time
// per commit. Idle time is time in which no session was working.
func (l groupLoad) simulate() (size float64, wait, idle time.Duration) {
	const work, commits = 500 * time.Microsecond, 200_000
	var group []time.Time
	g := groupCommit{saturated: func() bool { return l.busy(l.working - len(group)) }, cpus: 2}
	now, groups := time.Unix(1, 0), 0
	for i := range commits {
		now = now.Add(work)
		g.note(uint32(i % l.writers))
		group = append(group, now)
		if len(group) < l.working && g.waits(now, len(group)) {
			continue
		}
		for g.waits(now, len(group)) {
			now, idle = now.Add(groupRecheck), idle+groupRecheck
		}
		g.propose(now, len(group))
		for _, arrived := range group {
			wait += now.Sub(arrived)
		}
		group, groups = group[:0], groups+1
	}
	return commits / float64(groups), wait / commits, idle / commits
}

// Sixteen sessions take turns with 200 commits per second. Other work saturates the CPUs for a tenth of each second.
func TestBurstsOfOtherWorkDelayNoCommit(t *testing.T) {
	now := time.Unix(1, 0)
	g := groupCommit{saturated: func() bool { return now.UnixMilli()%1000 < 100 }, cpus: 2}
	for i := range uint32(2000) {
		now = now.Add(5 * time.Millisecond)
		g.note(i % 16)
		if g.waits(now, 1) {
			t.Fatalf("commit %d waits", i)
		}
		g.propose(now, 1)
	}
}

func TestGroupCommitWaitsOnlyToSaveCPUTime(t *testing.T) {
	never := func(int) bool { return false }
	always := func(int) bool { return true }
	bySessions := func(working int) bool { return working > 2 }
	checks := 0
	inBursts := func(int) bool { checks++; return checks%5 != 0 }
	for name, c := range map[string]struct {
		groupLoad
		minSize          float64
		maxWait, maxIdle time.Duration
	}{
		"64 writers":                          {groupLoad{64, 64, bySessions}, 30, 8 * time.Millisecond, 0},
		"500 writers":                         {groupLoad{500, 500, bySessions}, 160, 45 * time.Millisecond, 0},
		"500 writers and idle CPUs":           {groupLoad{500, 500, never}, 1, 0, 0},
		"16 writers":                          {groupLoad{16, 16, bySessions}, 7, 2 * time.Millisecond, 0},
		"most writers in the commit queue":    {groupLoad{64, 8, bySessions}, 5, 2 * time.Millisecond, 0},
		"idle CPUs":                           {groupLoad{64, 64, never}, 1, 0, 0},
		"three writers and other busy work":   {groupLoad{3, 3, always}, 1, 0, 0},
		"one row for all and bursts of work":  {groupLoad{64, 1, inBursts}, 1, 50 * time.Microsecond, 50 * time.Microsecond},
		"one row for all":                     {groupLoad{64, 1, bySessions}, 1, 0, 0},
		"one row for all and other busy work": {groupLoad{64, 1, always}, 1, 50 * time.Microsecond, 50 * time.Microsecond},
	} {
		if size, wait, idle := c.simulate(); size < c.minSize || wait > c.maxWait || idle > c.maxIdle {
			t.Errorf("%s: groups of %.1f wait for %v, and no session works for %v per commit", name, size, wait, idle)
		}
	}
}
