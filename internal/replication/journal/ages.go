package journal

import (
	"maps"
	"sort"
	"time"

	"github.com/phxsql/phxsql/internal/mysql/gtid"
	"github.com/phxsql/phxsql/paxos"
)

// Ages finds the commit times of parts of the retained log, so that the log can be trimmed by age.
// To avoid scanning the log, it reads and caches only one commit time per checkpoint: that of the
// first transaction after the checkpoint. It is not safe for concurrent use.
type Ages struct {
	j     *Journal
	cache map[paxos.Instance]firstCommit // the first commit of each section, by the section's first instance
}

type firstCommit struct {
	at       time.Time // commit time of the first transaction; zero if the search so far has found no transaction
	searched paxos.Instance
}

// NewAges returns the Ages of a journal's log.
func NewAges(j *Journal) *Ages { return &Ages{j, map[paxos.Instance]firstCommit{}} }

// Oldest returns the commit time of the first retained transaction, or zero if there is none.
func (a *Ages) Oldest() (time.Time, error) {
	all := sections(a.j)
	maps.DeleteFunc(a.cache, func(i paxos.Instance, _ firstCommit) bool { return len(all) == 0 || i < all[0].first })
	return a.first(all)
}

// Bytes returns the size of the retained values.
func (a *Ages) Bytes() uint64 {
	if all := sections(a.j); len(all) > 0 {
		return all[0].following
	}
	return 0
}

// Before returns a log position up to which all transactions were committed at or before time t. It
// returns 0 if it finds no such position.
func (a *Ages) Before(t time.Time) (through paxos.Instance, err error) {
	all := sections(a.j)
	later := sort.Search(len(all), func(n int) bool {
		at, failed := a.first(all[n:])
		if failed != nil {
			err = failed
		}
		return at.IsZero() || at.After(t)
	})
	if later == 0 || err != nil {
		return 0, err
	}
	return all[later-1].first - 1, nil
}

// first returns the time of the first commit in a list of consecutive log sections, or zero if the
// sections contain no commit.
func (a *Ages) first(all []section) (time.Time, error) {
	for _, s := range all {
		c := a.cache[s.first]
		if c.at.IsZero() && c.searched != s.last {
			err := s.commits(a.j.log, func(_ paxos.Instance, _ gtid.GTID, at time.Time) bool {
				c.at = at
				return false
			})
			if err != nil {
				return time.Time{}, err
			}
			c.searched = s.last
			a.cache[s.first] = c
		}
		if !c.at.IsZero() {
			return c.at, nil
		}
	}
	return time.Time{}, nil
}
