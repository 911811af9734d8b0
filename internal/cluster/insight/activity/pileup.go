package activity

import (
	"cmp"
	"fmt"
	"maps"
	"math"
	"slices"
	"time"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/cluster/clients/sessions"
	"github.com/phxsql/phxsql/internal/mysql/diagnostics"
	"github.com/phxsql/phxsql/internal/mysql/sqladmin"
	"github.com/phxsql/phxsql/internal/platform/problem"
)

const (
	// A session is reported once it has blocked others for pileUpAfter, if at least minPileUp of them wait,
	// and otherwise after blockedAfter. Under ordinary contention, the lock changes hands sooner.
	minPileUp    = 3
	pileUpAfter  = 10 * time.Second
	blockedAfter = 30 * time.Second
	// maxMisses is the number of consecutive samples in which a blocker may have no waiter. Clients time out and retry.
	maxMisses = 2
	// maxPileUps limits the blockers that are reported.
	maxPileUps = 3

	// These stand for the connection ID of a blocker.
	preparedXA     = 0
	unknownBlocker = math.MaxUint32
)

// lockSample is the state of a server's sessions at one time.
type lockSample struct {
	at        time.Time
	processes map[uint32]sqladmin.Process
	diagnostics.Contention
}

// pileUp is a session that waits for no lock itself, with all sessions that wait behind it.
type pileUp struct {
	root    uint32
	waiters []uint32 // the longest statement first
	guessed bool     // the server has not named the blocker of any waiter
	// queued is the waiter that most of the others wait behind, such as an ALTER TABLE, or 0.
	queued uint32
}

// blockers remembers since when each session has been at the root of a pile-up.
type blockers map[uint32]streak

type streak struct {
	since  time.Time
	misses int
	// transaction is the InnoDB transaction that holds the row lock, or 0 for other locks.
	transaction uint64
}

// observe adds a sample, and returns the pile-ups that have lasted too long, the largest first.
func (b blockers) observe(s lockSample) (lasting []pileUp) {
	for id, x := range b {
		x.misses++
		b[id] = x
	}
	for _, p := range s.pileUps(b) {
		x := streak{since: s.at}
		if s.directWait(p).Lock == diagnostics.RowLock {
			x.transaction = s.TransactionIDs[p.root]
		}
		if old, ok := b[p.root]; ok && (old.transaction == x.transaction || old.transaction == 0 || x.transaction == 0) {
			x.since = old.since
		}
		b[p.root] = x
		lasted := min(s.at.Sub(x.since), s.heldFor(p))
		if lasted >= blockedAfter || (lasted >= pileUpAfter && len(p.waiters) >= minPileUp) {
			lasting = append(lasting, p)
		}
	}
	maps.DeleteFunc(b, func(id uint32, x streak) bool {
		return x.misses > maxMisses || (x.misses > 0 && s.Waits[id].Lock != "") // a former blocker has queued up again
	})
	slices.SortFunc(lasting, func(x, y pileUp) int {
		return cmp.Or(cmp.Compare(len(y.waiters), len(x.waiters)), cmp.Compare(x.root, y.root))
	})
	return lasting[:min(len(lasting), maxPileUps)]
}

// pileUps groups the waiting sessions by their root blockers. Applications wait for user locks on purpose, so
// those waits do not count.
func (s lockSample) pileUps(known blockers) (all []pileUp) {
	waits := map[uint32]diagnostics.LockWait{}
	named := map[uint32]bool{}
	suspect := s.suspect(known)
	for id, w := range s.Waits {
		switch {
		case w.Lock == diagnostics.UserLock:
			continue
		case len(w.Blockers) > 0:
			for _, blocker := range w.Blockers {
				named[blocker] = true
			}
		case w.Lock == diagnostics.RowLock:
			w.Blockers = suspect
		default:
			w.Blockers = []uint32{unknownBlocker}
		}
		waits[id] = w
	}
	behind := diagnostics.Contention{Waits: waits}.Behind()
	for root, waiters := range behind {
		waiters = slices.DeleteFunc(slices.Clone(waiters), func(id uint32) bool { return diagnostics.IsSystem(s.processes[id]) })
		if waits[root].Lock != "" || len(waiters) == 0 {
			continue
		}
		slices.SortFunc(waiters, func(a, b uint32) int {
			return cmp.Or(cmp.Compare(s.processes[b].Seconds, s.processes[a].Seconds), cmp.Compare(a, b))
		})
		p := pileUp{root: root, waiters: waiters, guessed: !named[root]}
		if i := slices.IndexFunc(waiters, func(id uint32) bool {
			return waits[id].Lock == diagnostics.MetadataLock && 2*len(behind[id]) >= len(waiters)
		}); i >= 0 {
			p.queued = waiters[i]
		}
		all = append(all, p)
	}
	return all
}

// suspect returns the likeliest cause, if any, of row lock waits whose blockers are unknown: a transaction that
// has blocked others before, or else the oldest one that holds locks.
func (s lockSample) suspect(known blockers) []uint32 {
	for _, w := range s.Waits {
		if w.Lock == diagnostics.RowLock && len(w.Blockers) > 0 {
			return nil // the lookup works, so a wait without blockers has just ended
		}
	}
	holders := slices.DeleteFunc(slices.Clone(s.Holders), func(id uint32) bool { return known[id].since.IsZero() })
	if len(holders) == 0 {
		holders = s.Holders
	}
	if len(holders) == 0 {
		return nil
	}
	return []uint32{slices.MaxFunc(holders, func(a, b uint32) int { return cmp.Compare(s.Transactions[a], s.Transactions[b]) })}
}

// heldFor estimates for how long the root has held its lock without interruption. This excuses a busy session
// that takes the same lock again and again.
func (s lockSample) heldFor(p pileUp) time.Duration {
	waited := s.processes[p.waiters[0]].Seconds
	seconds, inTransaction := s.Transactions[p.root]
	switch lock := s.directWait(p).Lock; {
	case p.root == unknownBlocker:
		seconds = waited
	case p.guessed:
		seconds = min(seconds, waited)
	case lock == diagnostics.GlobalLock:
		return math.MaxInt64
	case lock != diagnostics.RowLock || !inTransaction:
		seconds = max(seconds, waited, s.processes[p.root].Seconds)
	}
	return time.Duration(seconds) * time.Second
}

// directWait returns the wait of a session that is directly behind the root.
func (s lockSample) directWait(p pileUp) diagnostics.LockWait {
	i := slices.IndexFunc(p.waiters, func(id uint32) bool { return slices.Contains(s.Waits[id].Blockers, p.root) })
	return s.Waits[p.waiters[max(i, 0)]]
}

// report describes a pile-up. It quotes no statement, so that viewers may see the reason.
func (s lockSample) report(p pileUp, clients map[uint32]sessions.Connection) api.Problem {
	waiting := fmt.Sprintf("%d sessions wait", len(p.waiters))
	if len(p.waiters) == 1 {
		waiting = "1 session waits"
	}
	w := s.directWait(p)
	lock := "a " + w.Lock + " lock"
	if w.Object != "" {
		lock += fmt.Sprintf(" on %q", w.Object)
	}
	holder, remedy := s.describeRoot(p.root, clients)
	held := "held"
	if p.guessed && p.root != unknownBlocker {
		held, remedy = "probably held", "check the transaction with 'phxsql top'; "+remedy
	}
	if c, ok := clients[p.queued]; ok {
		remedy += fmt.Sprintf("; or cancel the statement that most others queue behind: 'phxsql session end %d:%d'", c.Server, c.ID)
	}
	return api.Problem{Name: problem.WritesBlocked, Reason: fmt.Sprintf("%s behind %s %s by %s", waiting, lock, held, holder), Hint: remedy}
}

func (s lockSample) describeRoot(id uint32, clients map[uint32]sessions.Connection) (holder, remedy string) {
	p := s.processes[id]
	c, isClient := clients[id]
	doing := "running a statement"
	if p.Command == "Sleep" {
		doing = "idle"
	}
	doing += fmt.Sprint(" for ", time.Duration(p.Seconds)*time.Second)
	if age, ok := s.Transactions[id]; ok {
		doing += fmt.Sprint(", in a transaction for ", time.Duration(age)*time.Second)
	}
	switch {
	case id == unknownBlocker:
		return "an unknown session", "look for an old transaction or statement with 'phxsql session list', and end it with 'phxsql session end'"
	case id == preparedXA:
		return "a prepared XA transaction", "find it with XA RECOVER, and finish it with XA COMMIT or XA ROLLBACK"
	case isClient:
		x := c.Describe(p)
		return fmt.Sprintf("session %s (user %q from %s, %s)", x.Name(), x.User, cmp.Or(x.Client, "localhost"), doing),
			fmt.Sprintf("unless it must finish, end it with 'phxsql session end %s', which rolls back its transaction", x.Name())
	case diagnostics.IsSystem(p):
		return fmt.Sprintf("the node's own connection %d (%s)", id, doing), "wait for the running operation, such as an undo; see 'phxsql events'"
	}
	return fmt.Sprintf("connection %d, which has no client of the ports and may be a scheduled event (user %q, %s)", id, p.User, doing),
		fmt.Sprintf("unless it must finish, run KILL %d on the read-write port", id)
}
