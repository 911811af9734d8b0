package authcache

import (
	"cmp"
	"crypto/sha256"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/phxsql/phxsql/internal/mysql/credential"
)

// A record cannot be compared with an account's salted hash without the password. After a login, the cache
// therefore holds the password in memory until the next review, which binds the record to the hashes that it matches.
// The record is removed when no account has one of those.

const (
	// newLifetime is how long the other members keep a new record that its node does not bind.
	newLifetime = time.Minute
	// inheritedLifetime is how long a record of an earlier release waits for a login.
	inheritedLifetime = 7 * 24 * time.Hour
	// removalMemory is how long a removal is not undone by the records of a member that has yet to make it.
	removalMemory = 10 * time.Minute
	// usersPerReview limits the work of one call of Review, and of Sweep.
	usersPerReview = 500
)

// removals holds the times at which a user's records have lost their bindings to hashes, by the fingerprints of those. A
// removed record is also listed by the fingerprint of its ciphertext.
type removals map[string]time.Time

// fingerprintOf does not help to guess a password, because it hides the salt or the nonce.
func fingerprintOf(b []byte) string { return fmt.Sprintf("%.12x", sha256.Sum256(b)) }

// Hashes holds the current and retained caching_sha2_password hashes of each user name.
type Hashes map[string][][]byte

// of returns the hashes of the accounts that a user name can log in to, by their fingerprints.
func (h Hashes) of(user string) map[string][]byte {
	found := map[string][]byte{}
	for _, hash := range slices.Concat(h[user], h[""]) {
		found[fingerprintOf(hash)] = hash
	}
	return found
}

// Unverified returns a channel that receives a value when a password or a changed account waits for Review.
func (p *Cache) Unverified() <-chan struct{} { return p.unverified }

// Recheck makes Review examine the given users, whose accounts may have changed. It ignores unknown names.
func (p *Cache) Recheck(users ...string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, user := range users {
		if p.users[user] != nil || p.removed[user] != nil {
			p.unreviewed[user] = struct{}{}
		}
	}
	p.unverified.Send()
}

// RecheckAll is like Recheck for all users.
func (p *Cache) RecheckAll() {
	p.mu.Lock()
	users := slices.AppendSeq(slices.Collect(maps.Keys(p.users)), maps.Keys(p.removed))
	p.mu.Unlock()
	p.Recheck(users...)
}

// Sweep must be called periodically by one goroutine. It rechecks the next part of the cache, for expired records, and
// for changes of accounts that no statement has shown.
func (p *Cache) Sweep(now time.Time) {
	users, next := p.ChangedSince(p.swept, usersPerReview)
	p.swept = next
	if len(users) < usersPerReview {
		p.swept = 0
	}
	p.Recheck(users...)
	p.mu.Lock()
	defer p.mu.Unlock()
	maps.DeleteFunc(p.removed, func(_ string, r removals) bool {
		maps.DeleteFunc(r, func(_ string, at time.Time) bool { return now.Sub(at) > removalMemory })
		return len(r) == 0
	})
}

// Review removes the records of former passwords and dropped accounts, for some of the users whose records or accounts have
// changed. It reports whether others are left. The function read must return the hashes of these users and of the
// anonymous one, and must reflect all account statements that were acknowledged before its call.
func (p *Cache) Review(now time.Time, read func(users []string) (Hashes, error)) (more bool, err error) {
	p.mu.Lock()
	users, before := p.unreviewed.take(usersPerReview), map[string][]Record{}
	for _, user := range users {
		before[user] = p.recordsOf(user)
	}
	more = len(p.unreviewed) > 0
	p.mu.Unlock()
	if len(users) == 0 {
		return false, nil
	}
	hashes, err := read(users)
	if err != nil {
		p.Recheck(users...)
		return true, err
	}
	for user, records := range before {
		current := hashes.of(user)
		p.replace(user, records, review(records, current, now), now)
		p.forgetRemovals(user, current)
	}
	return more, nil
}

// forgetRemovals accepts records again whose hashes have come back, as after RENAME USER.
func (p *Cache) forgetRemovals(user string, hashes map[string][]byte) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for fingerprint := range hashes {
		if !p.removed[user][fingerprint].IsZero() {
			delete(p.removed[user], fingerprint)
			p.miss(user) // a member may have offered such a record meanwhile
		}
	}
}

// replace leaves records that have changed meanwhile to the next review, because they can be newer than the hashes.
func (p *Cache) replace(user string, old, records []Record, now time.Time) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if current := p.recordsOf(user); len(current) == 0 || len(old) == 0 || &current[0] != &old[0] {
		return
	}
	for _, r := range old {
		var kept []string
		if i := indexOf(records, r); i >= 0 {
			kept = records[i].Hashes
		} else {
			p.noteRemoval(user, fingerprintOf(r.Sealed), now)
		}
		for _, fingerprint := range r.Hashes {
			if !slices.Contains(kept, fingerprint) {
				p.noteRemoval(user, fingerprint, now)
			}
		}
	}
	p.set(user, records)
}

func (p *Cache) noteRemoval(user, fingerprint string, now time.Time) {
	if p.removed[user] == nil {
		p.removed[user] = removals{}
	}
	p.removed[user][fingerprint] = now
}

// withoutRemoved returns what is left of a received record, or false. The caller holds mu.
func (p *Cache) withoutRemoved(r Record) (Record, bool) {
	removed := func(fingerprint string) bool { return !p.removed[r.User][fingerprint].IsZero() }
	if len(r.Hashes) == 0 {
		return r, !removed(fingerprintOf(r.Sealed))
	}
	r.Hashes = slices.DeleteFunc(slices.Clone(r.Hashes), removed)
	return r, len(r.Hashes) > 0
}

// review returns those of one user's records that are still needed.
func review(records []Record, hashes map[string][]byte, now time.Time) (kept []Record) {
	var unbound []Record
	unclaimed := maps.Clone(hashes)
	for _, r := range records {
		if r.password == nil && len(r.Hashes) == 0 {
			unbound = append(unbound, r)
			continue
		}
		r.Hashes = r.matching(hashes)
		r.password, r.Expires = nil, time.Time{}
		for _, fingerprint := range r.Hashes {
			delete(unclaimed, fingerprint)
		}
		if len(r.Hashes) > 0 {
			kept = append(kept, r)
		}
	}
	for _, r := range unbound {
		r.Expires = cmp.Or(r.Expires, now.UTC().Add(inheritedLifetime))
		if len(unclaimed) > 0 && now.Before(r.Expires) {
			kept = append(kept, r)
		}
	}
	slices.SortFunc(kept, newestFirst)
	return kept
}

// matching returns the fingerprints of the record's hashes. A hash in an unknown format matches any password.
func (r Record) matching(hashes map[string][]byte) (fingerprints []string) {
	var v credential.Verifier
	for fingerprint, hash := range hashes {
		if slices.Contains(r.Hashes, fingerprint) || (r.password != nil && v.MayAttempt(credential.Account{Hashes: [][]byte{hash}}, string(r.password))) {
			fingerprints = append(fingerprints, fingerprint)
		}
	}
	slices.Sort(fingerprints)
	return fingerprints
}
