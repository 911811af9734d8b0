package lockout

import (
	"crypto/sha256"
	"fmt"
	"slices"
	"time"

	"github.com/phxsql/phxsql/internal/mysql/credential"
	"github.com/phxsql/phxsql/internal/replication/entry"
	"github.com/phxsql/phxsql/internal/replication/journal"
	"github.com/phxsql/phxsql/paxos"
)

// blockKeys has one setting for each blocked account; see keyOf.
const blockKeys journal.Prefix[block] = journal.BlockPrefix

const (
	// maxEffects is the number of statements that a node remembers. If the leader has not recorded an older
	// one's effect by then, the account stays blocked.
	maxEffects = 1000
	// maxChanged limits the blocks in one change of the settings. The others follow in the next change.
	maxChanged = 32
)

// block is subject to the statements after the log position After.
type block struct {
	Block credential.Block `json:"block"`
	After paxos.Instance   `json:"after"`
}

func keyOf(name credential.Name) journal.Key[block] {
	return blockKeys.Key(fmt.Sprintf("%.16x", sha256.Sum256([]byte(name.User+"\x00"+name.Host))))
}

// failures holds the log position at each of an account's consecutive failed logins.
type failures []paxos.Instance

// state is what one node knows. It has at most one count and two blocks for each account that tracks failed logins.
type state struct {
	effects  []effect // oldest first
	failures map[credential.Name]failures
	recorded []block // the blocks in the log
	pending  []block // those that the leader has yet to record
}

func (s *state) observe(e effect) {
	s.effects = append(s.effects[max(0, len(s.effects)+1-maxEffects):], e)
	kept := map[credential.Name]failures{}
	for name, f := range s.failures {
		renamed, keeps := e.apply(name)
		for _, after := range f {
			if after >= e.at {
				kept[name] = append(kept[name], after)
			} else if keeps {
				kept[renamed] = append(kept[renamed], after)
			}
		}
	}
	s.failures = kept
}

// fail adds a failed login, and returns the account's count.
func (s *state) fail(name credential.Name, after paxos.Instance) int {
	s.failures[name] = append(s.failures[name], after)
	return len(s.failures[name])
}

// hasFailures reports whether an account that the user name can log in to has failed logins.
func (s *state) hasFailures(user string) bool {
	for name := range s.failures {
		if name.User == user || name.User == "" {
			return true
		}
	}
	return false
}

// current applies the later statements to a block. It returns false if the block has ended.
func (s *state) current(b block, now time.Time) (block, bool) {
	first := len(s.effects)
	for first > 0 && s.effects[first-1].at > b.After {
		first--
	}
	for _, e := range s.effects[first:] {
		name, ok := e.apply(b.Block.Account)
		if !ok {
			return b, false
		}
		if name != b.Block.Account {
			b.Block.Account, b.After = name, e.at
		}
	}
	return b, !b.Block.Expired(now)
}

// inEffect returns the current form of the blocks that have not ended.
func (s *state) inEffect(blocks []block, now time.Time) map[credential.Name]block {
	found := map[credential.Name]block{}
	for _, b := range blocks {
		if b, ok := s.current(b, now); ok && b.After >= found[b.Block.Account].After {
			found[b.Block.Account] = b
		}
	}
	return found
}

func (s *state) all(now time.Time) map[credential.Name]block {
	return s.inEffect(slices.Concat(s.pending, s.recorded), now)
}

// add adds a pending block. A later block of the same account replaces an earlier one, because this node may not
// have read the statement between them yet.
func (s *state) add(b block) {
	name := b.Block.Account
	if _, ok := s.current(b, time.Time{}); ok {
		delete(s.failures, name)
	}
	switch i := slices.IndexFunc(s.pending, func(p block) bool { return p.Block.Account == name }); {
	case i < 0:
		s.pending = append(s.pending, b)
	case s.pending[i].After <= b.After:
		s.pending[i] = b
	}
}

// dropSettled removes the pending blocks that are recorded or have ended. That includes those for which this node
// has skipped a part of the log.
func (s *state) dropSettled(now time.Time, skipped paxos.Instance) {
	recorded := s.inEffect(s.recorded, now)
	s.pending = slices.DeleteFunc(s.pending, func(b block) bool {
		b, ok := s.current(b, now)
		r, found := recorded[b.Block.Account]
		return !ok || b.After < skipped || (found && r.After >= b.After)
	})
}

// change returns the next step that brings the log up to date.
func (s *state) change(now time.Time) (c entry.Change, err error) {
	wanted := s.all(now)
	var ended []string
	for _, b := range s.recorded {
		switch w, ok := wanted[b.Block.Account]; {
		case !ok:
			ended = append(ended, string(keyOf(b.Block.Account)))
		case w == b:
			delete(wanted, b.Block.Account)
		}
	}
	for name, b := range wanted {
		if err := keyOf(name).Set(&c, b); err != nil || len(c.Set) == maxChanged {
			return c, err
		}
	}
	c.Unset = ended[:min(len(ended), maxChanged)]
	return c, nil
}
