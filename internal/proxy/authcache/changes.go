package authcache

import (
	"cmp"
	"maps"
	"slices"
)

// The cache keeps track of the users whose records have changed, so that the work for one change does not depend on the
// number of users.

// Version counts the changes of one cache.
type Version uint64

// change is outdated if its user has changed again, or has been removed.
type change struct {
	version Version
	user    string
}

// userSet is a set of user names that wait for some work.
type userSet map[string]struct{}

// take removes and returns up to n names. It frees the memory of an empty set, whose iteration would stay slow.
func (s *userSet) take(n int) (users []string) {
	for user := range *s {
		if len(users) == n {
			return users
		}
		users = append(users, user)
		delete(*s, user)
	}
	*s = userSet{}
	return users
}

// noteChange gives a user the next version. The caller holds mu.
func (p *Cache) noteChange(user string, u *cachedUser) {
	p.version++
	u.version = p.version
	if len(p.changes) > 2*len(p.users) {
		p.changes = slices.DeleteFunc(p.changes, func(c change) bool { return !p.isCurrent(c) })
	}
	p.changes = append(p.changes, change{p.version, user})
}

func (p *Cache) isCurrent(c change) bool {
	u := p.users[c.user]
	return u != nil && u.version == c.version
}

// ChangedSince returns up to n of the users that have records and have changed after a version. The result next is the
// argument for the next call. If there are fewer than n users, it is the current version.
func (p *Cache) ChangedSince(v Version, n int) (users []string, next Version) {
	p.mu.Lock()
	defer p.mu.Unlock()
	first, _ := slices.BinarySearchFunc(p.changes, v+1, func(c change, v Version) int { return cmp.Compare(c.version, v) })
	for _, c := range p.changes[first:] {
		if !p.isCurrent(c) {
			continue
		}
		users = append(users, c.user)
		if len(users) == n {
			return users, c.version
		}
	}
	return users, p.version
}

// RecordsOf returns the records of the given users.
func (p *Cache) RecordsOf(users ...string) (all []Record) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, user := range users {
		for _, r := range p.recordsOf(user) {
			r.password = nil
			all = append(all, r)
		}
	}
	return all
}

// Records returns all records in a fixed order, and a channel that is closed when they change.
func (p *Cache) Records() ([]Record, <-chan struct{}) {
	p.mu.Lock()
	users, changed := slices.Collect(maps.Keys(p.users)), p.changed.Wait()
	p.mu.Unlock()
	slices.Sort(users)
	return p.RecordsOf(users...), changed
}

// Changed returns a channel that is closed when the records change.
func (p *Cache) Changed() <-chan struct{} { return p.changed.Wait() }
