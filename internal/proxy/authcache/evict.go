package authcache

import (
	"slices"
	"time"
)

// maxUsers is the number of user names above which Evict removes records. Review removes those of dropped accounts.
const maxUsers = 100_000

// Evict removes the tenth of the users that have been unused for the longest time, if the cache is above its limit. It
// first calls keep, in which each session must take its own copy of its record.
func (p *Cache) Evict(keep func()) {
	candidates := p.leastUsed()
	if len(candidates) == 0 {
		return
	}
	keep()
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, c := range candidates {
		if u := p.users[c.user]; u != nil && u.used.Equal(c.used) { // otherwise a session has just found it
			p.set(c.user, nil)
		}
	}
}

type lastUse struct {
	user string
	used time.Time
}

func (p *Cache) leastUsed() []lastUse {
	p.mu.Lock()
	if len(p.users) <= p.limit {
		p.mu.Unlock()
		return nil
	}
	all := make([]lastUse, 0, len(p.users))
	for user, u := range p.users {
		all = append(all, lastUse{user, u.used})
	}
	p.mu.Unlock()
	slices.SortFunc(all, func(a, b lastUse) int { return a.used.Compare(b.used) })
	return all[:len(all)-p.limit*9/10]
}
