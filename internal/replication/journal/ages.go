package journal

import (
	"maps"
	"sort"
	"time"

	"github.com/phxsql/phxsql/internal/mysql/gtid"
	"github.com/phxsql/phxsql/paxos"
)

// Ages relates the retained log to commit times. It reads only the first transaction after a
// checkpoint, and caches it. It is not safe for concurrent use.
type Ages struct {
	j     *Journal
	cache map[paxos.Instance]firstCommit // by section.first
}

type firstCommit struct {
	at       time.Time // zero if there is none through searched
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

// BytesSince returns how many bytes of values Cut must keep to retain all commits after a time.
func (a *Ages) BytesSince(t time.Time) (size uint64, err error) {
	all := sections(a.j)
	if len(all) == 0 {
		return 0, nil
	}
	later := sort.Search(len(all), func(n int) bool {
		at, failed := a.first(all[n:])
		if failed != nil {
			err = failed
		}
		return at.IsZero() || at.After(t)
	})
	return all[max(later-1, 0)].following, err
}

// first returns the time of the first commit in consecutive sections, or zero.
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
