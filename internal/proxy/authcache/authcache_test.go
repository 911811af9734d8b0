package authcache

import (
	"crypto/sha256"
	"fmt"
	"testing"
	"time"

	"github.com/phxsql/phxsql/internal/mysql/wire"
)

// A cache record holds an encrypted password, but not the decryption key. The cache returns the
// password only if the client's scramble of the nonce is correct.
func TestCachedPasswordIsReturnedOnlyForValidScramble(t *testing.T) {
	p, other := New(), New()
	p.Learn("app", []byte("first"))
	p.Learn("app", []byte("second"))
	p.Learn("app", []byte("second"))
	records, _ := p.Records()
	if len(records) != 2 || !other.Merge(records) || other.Merge(records) {
		t.Fatalf("%d records, or Merge returned the wrong result", len(records))
	}
	nonce := []byte("12345678901234567890")
	for _, c := range []struct {
		user, password string
		ok             bool
	}{{"app", "first", true}, {"app", "second", true}, {"app", "third", false}, {"root", "first", false}, {"app", "", false}} {
		got, ok := other.Find(c.user, nonce, wire.Scramble(c.password, nonce))
		if ok != c.ok || (ok && string(got) != c.password) {
			t.Errorf("%s with %q: %q, %v", c.user, c.password, got, ok)
		}
	}
	if _, ok := other.Find("app", nonce, wire.Scramble("first", []byte(string(nonce)+"\x00"))); !ok {
		t.Error("a response to the nonce and its terminating NUL was refused")
	}
	if _, ok := other.Find("app", []byte("abcdefghijklmnopqrst"), wire.Scramble("first", nonce)); ok {
		t.Error("a response to another nonce was accepted")
	}
	for _, r := range records { // try each field of the record as the decryption key
		for _, key := range [][]byte{r.Verifier, r.Sealed[:min(32, len(r.Sealed))]} {
			if got, err := unseal("app", key, r.Sealed); err == nil {
				t.Errorf("decrypted without the client: %q", got)
			}
		}
	}
}

// The newest passwords of a user are retained, regardless of the merge order.
func TestOnlyNewestPasswordsAreRetained(t *testing.T) {
	var records []Record
	for i := range 3 * maxPasswordsPerUser {
		v := sha256.Sum256(fmt.Append(nil, i))
		records = append(records, Record{User: "app", Verifier: v[:], Learned: time.Unix(int64(i), 0)})
	}
	p, q := New(), New()
	p.Merge(records)
	for i := range records {
		q.Merge(records[len(records)-1-i:][:1])
	}
	a, _ := p.Records()
	b, _ := q.Records()
	if len(a) != maxPasswordsPerUser || fmt.Sprint(a) != fmt.Sprint(b) || a[0].Learned.Unix() != 3*maxPasswordsPerUser-1 {
		t.Errorf("%v\n%v", a, b)
	}
	p.Merge([]Record{{User: "bad", Verifier: []byte("short")}})
	if a, _ := p.Records(); len(a) != maxPasswordsPerUser {
		t.Error("a malformed record was stored")
	}
}

func TestFullCacheEvictsUnusedUsers(t *testing.T) {
	p := New()
	p.limit = 20
	nonce := make([]byte, wire.NonceSize)
	has := func(user string) bool {
		_, ok := p.Find(user, nonce, wire.Scramble("secret", nonce))
		return ok
	}
	p.Learn("busy", []byte("secret"))
	p.Learn("late", []byte("secret"))
	for i := range 10 * p.limit {
		user := fmt.Sprint(i)
		p.Learn(user, []byte("secret"))
		if !has(user) || !has("busy") {
			t.Fatalf("user %d, or one that is in use, is not cached", i)
		}
		p.Evict(func() { has("late") }) // a login after the choice of the candidates
	}
	if len(p.users) > p.limit || len(p.changes) > 3*p.limit || len(p.unreviewed) > p.limit || has("0") || !has("late") {
		t.Errorf("%d users, %d changes and %d reviews remain, or the wrong users were evicted", len(p.users), len(p.changes), len(p.unreviewed))
	}
}
