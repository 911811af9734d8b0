package tail

import (
	"errors"
	"testing"
	"testing/synctest"

	"github.com/phxsql/phxsql/internal/harness/memlog"
	"github.com/phxsql/phxsql/internal/mysql/semisync"
	"github.com/phxsql/phxsql/internal/replication/entry"
	"github.com/phxsql/phxsql/internal/replication/journal"
	"github.com/phxsql/phxsql/paxos"
)

// undecided is a Proposer that leaves the outcome to the test.
type undecided struct{ done func(paxos.Instance, error) }

func (u *undecided) Propose(_ []byte, done func(paxos.Instance, error)) error {
	u.done = done
	return nil
}

func TestCommitIsAcknowledgedOnlyIfChosenInItsEpoch(t *testing.T) {
	for _, c := range []struct {
		name    string
		epochs  uint64 // the epochs that begin before the transaction of the first is decided
		outcome error
		acks    int
	}{
		{"chosen", 1, nil, 1},
		{"not chosen", 1, errors.New("no quorum"), 0},
		{"chosen after the next epoch", 2, nil, 0},
	} {
		synctest.Test(t, func(t *testing.T) {
			log, proposal := memlog.New(t), new(undecided)
			for n := range c.epochs {
				log.Add(&entry.Value{Kind: entry.Epoch, Epoch: n + 1, Node: n + 1})
			}
			tail := New(proposal, journal.New(log, journal.Base{}, quiet()), Options{Epoch: 1, Node: 1})
			tail.cancel = func(error) {} // a cancellation need not overtake an acknowledgement
			acks := make(chan semisync.Position, 2)
			go func() {
				_ = tail.acknowledge(t.Context(), func(p semisync.Position) error {
					acks <- p
					return nil
				})
			}()
			if err := tail.propose(nil, nil, semisync.Position{File: "binlog.000001", Pos: 100}, 0); err != nil {
				t.Fatal(err)
			}
			synctest.Wait()
			if len(acks) != 0 {
				t.Fatal("a mere proposal was acknowledged")
			}
			proposal.done(log.Add(memlog.Transactions(1, 100, 1)), c.outcome)
			synctest.Wait()
			if len(acks) != c.acks {
				t.Errorf("%s: %d acknowledgements, want %d", c.name, len(acks), c.acks)
			}
		})
	}
}
