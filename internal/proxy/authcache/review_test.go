package authcache

import (
	"encoding/json"
	"strings"
	"testing"
	"time"

	"github.com/phxsql/phxsql/internal/mysql/credential"
	"github.com/phxsql/phxsql/internal/mysql/wire"
)

func hashOf(password string) []byte { return []byte(credential.Hash(password)) }

// copyOf returns the cache of another member, which receives the records without the given fields.
func copyOf(t *testing.T, p *Cache, without ...string) *Cache {
	records, _ := p.Records()
	encoded, _ := json.Marshal(records)
	text := string(encoded)
	for _, field := range without {
		text = strings.ReplaceAll(text, `"`+field+`"`, `"unknown"`)
	}
	var received []Record
	if err := json.Unmarshal([]byte(text), &received); err != nil {
		t.Fatal(err)
	}
	other := New()
	other.Merge(received)
	return other
}

func logIn(p *Cache, password string) bool {
	nonce := make([]byte, wire.NonceSize)
	_, ok := p.Find("app", nonce, wire.Scramble(password, nonce))
	return ok
}

// requireAfterReview checks which of the passwords a, b and c remain.
func requireAfterReview(t *testing.T, p *Cache, later time.Duration, want string, hashes ...[]byte) {
	t.Helper()
	p.Sweep(time.Now())
	if _, err := p.Review(time.Now().Add(later), func([]string) (Hashes, error) { return Hashes{"app": hashes}, nil }); err != nil {
		t.Fatal(err)
	}
	got := ""
	for _, password := range []string{"a", "b", "c"} {
		if logIn(copyOf(t, p), password) {
			got += password
		}
	}
	if got != want {
		t.Fatalf("the cache has %q, want %q", got, want)
	}
}

func cacheOf(passwords ...string) *Cache {
	p := New()
	for _, password := range passwords {
		p.Learn("app", []byte(password))
	}
	return p
}

func TestPasswordIsKeptWhileAnAccountHasIt(t *testing.T) {
	p := cacheOf("a", "b", "c")
	a, b := hashOf("a"), hashOf("b")
	other := copyOf(t, p)
	requireAfterReview(t, p, 0, "ab", a, b)
	secondHost := hashOf("a")
	p.Learn("app", []byte("a"))
	requireAfterReview(t, p, 0, "ab", a, b, secondHost)
	records, _ := p.Records()
	other.Merge(records)
	for _, c := range []*Cache{p, other} {
		requireAfterReview(t, c, 2*newLifetime, "ab", b, secondHost, hashOf("unused"))
		requireAfterReview(t, c, 0, "a", secondHost)
		if c.Merge(records) {
			t.Error("a slower member has restored a removed record")
		}
		requireAfterReview(t, c, 0, "")
	}
}

func TestRecordsOfEarlierReleaseAreVerifiedOrRemoved(t *testing.T) {
	inherit := func() *Cache { return copyOf(t, cacheOf("a", "b", "c"), "hashes", "expires") }
	a, b := hashOf("a"), hashOf("b")
	p := inherit()
	requireAfterReview(t, p, time.Hour, "abc", a, b)
	logIn(p, "a")
	requireAfterReview(t, p, 2*inheritedLifetime, "a", a, b)
	p = inherit()
	logIn(p, "b")
	requireAfterReview(t, p, 0, "b", b)
	requireAfterReview(t, inherit(), 0, "")
}

func TestLoginDuringReviewIsKept(t *testing.T) {
	p := cacheOf("a")
	_, err := p.Review(time.Now(), func([]string) (Hashes, error) {
		p.Learn("app", []byte("a"))
		return nil, nil
	})
	if err != nil || !logIn(p, "a") {
		t.Errorf("the password is gone: %v", err)
	}
}
