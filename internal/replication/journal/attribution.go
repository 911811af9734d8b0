package journal

import (
	"context"
	"fmt"
	"sort"

	"github.com/phxsql/phxsql/internal/mysql/gtid"
	"github.com/phxsql/phxsql/paxos"
)

// attributionWindow is the number of log positions before the end of a command that are searched for its
// commits. It keeps a statement that has run for an hour from causing a scan of an hour's log.
const attributionWindow = 4096

// Command identifies the commits of one command of a client: those of the connection Thread, at the log
// positions in (After, Through], in the epoch that contains the position Epoch.
type Command struct {
	Thread                uint32
	Epoch, After, Through paxos.Instance
}

// Attribution finds the transactions of commands that have just ended. If it is asked in about the order of
// their ends, it reads each log entry once. It is not safe for concurrent use.
type Attribution struct {
	journal *Journal
	scan    *commitScan
}

// NewAttribution returns an Attribution that has read nothing yet.
func NewAttribution(j *Journal) *Attribution { return &Attribution{journal: j} }

// GTIDs returns the transactions that a command has committed, except for compressed ones. The context
// limits only the wait for this node's log to reach the command's end.
func (a *Attribution) GTIDs(ctx context.Context, c Command) (*gtid.Set, error) {
	j := a.journal
	if j.Through() < c.Through {
		if err := j.WaitThrough(ctx, c.Through); err != nil {
			return nil, err
		}
	}
	j.mu.Lock()
	end, known := j.epochs.end(c.Epoch)
	j.mu.Unlock()
	if !known {
		return nil, fmt.Errorf("find the epoch at instance %d: %w", c.Epoch, ErrTrimmed)
	}
	if end != 0 {
		c.Through = min(c.Through, end)
	}
	c.After = max(c.After, c.Through-min(c.Through, attributionWindow))
	if err := a.cover(context.WithoutCancel(ctx), c.After, c.Through); err != nil {
		a.scan = nil
		return nil, err
	}
	set := &gtid.Set{}
	for _, commit := range a.scan.after(c.After) {
		if commit.Instance > c.Through {
			break
		}
		if commit.Known && commit.Thread == c.Thread {
			set.Add(commit.GTID)
		}
	}
	return set, nil
}

// cover makes the scan include the positions in (after, through], and forgets much older ones.
func (a *Attribution) cover(ctx context.Context, after, through paxos.Instance) (err error) {
	if s := a.scan; s == nil || after+1 < s.from || after > s.next+attributionWindow || s.next < a.journal.log.First() {
		if a.scan, err = scanAfter(a.journal, after); err != nil {
			return err
		}
	}
	s := a.scan
	if oldest := after - min(after, 2*attributionWindow); oldest > s.from && oldest < s.next {
		s.list, s.from = s.after(oldest), oldest+1
	}
	return s.advance(ctx, through+1)
}

func (s *commitScan) after(i paxos.Instance) []Commit {
	return s.list[sort.Search(len(s.list), func(k int) bool { return s.list[k].Instance > i }):]
}
