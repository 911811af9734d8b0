package membership

import (
	"crypto/ed25519"
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/platform/identity"
	"github.com/phxsql/phxsql/internal/replication/entry"
	"github.com/phxsql/phxsql/internal/replication/journal"
)

// nameOf returns the name of an API error, or "" for nil.
func nameOf(t *testing.T, err error) string {
	t.Helper()
	var e *api.Error
	if err != nil && (!errors.As(err, &e) || e.Hint == "" || e.Status != 403) {
		t.Errorf("%v is not a 403 error with a hint", err)
		return err.Error()
	}
	if e == nil {
		return ""
	}
	return e.Name
}

// testSettings applies changes to settings as the log does.
type testSettings struct{ journal.Settings }

func (s *testSettings) apply(t *testing.T, c entry.Change, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
	if _, err := c.Encode(); err != nil {
		t.Fatal(err)
	}
	if s.Values == nil {
		s.Values = map[string]journal.Setting{}
	}
	for key, v := range c.Set {
		s.Values[key] = journal.Setting{Value: v}
	}
	for _, key := range c.Unset {
		delete(s.Values, key)
	}
}

func (s *testSettings) add(t *testing.T, secret, role string, now time.Time) string {
	t.Helper()
	r := tokenRecord{Hash: hashToken(secret), Role: role, Created: now, Expires: now.Add(time.Hour)}
	c, err := addToken(&s.Settings, r, now)
	s.apply(t, c, err)
	return tokenID(r.Hash)
}

// use redeems a token and returns the error name, or "" on success.
func (s *testSettings) use(t *testing.T, secret string, now time.Time) string {
	t.Helper()
	c, err := useToken(&s.Settings, secret, now)
	if err != nil {
		return nameOf(t, err)
	}
	s.apply(t, c, nil)
	return ""
}

// A token can be used once, before it expires or is revoked. Other attempts are rejected with the
// reason.
func TestJoinTokenIsSingleUse(t *testing.T) {
	now := time.Now()
	var s testSettings
	s.add(t, "one", "voter", now)
	s.add(t, "late", "voter", now)
	revoked := s.add(t, "revoked", "voter", now)
	_, c, err := revokeToken(&s.Settings, api.RevokeRequest{ID: revoked}, now)
	s.apply(t, c, err)
	for _, c := range []struct {
		after        time.Duration
		secret, want string
	}{
		{0, "other", "unknown_token"}, {0, "revoked", "token_revoked"}, {0, "one", ""}, {0, "one", "token_used"}, {time.Hour, "late", "token_expired"},
		{0, "late", "token_expired"}, {tokenRetention, "one", "token_used"}, {0, "revoked", "token_revoked"},
	} {
		now = now.Add(c.after)
		if got := s.use(t, c.secret, now); got != c.want {
			t.Errorf("token %q after another %v: %q, want %q", c.secret, c.after, got, c.want)
		}
	}
	s.add(t, "new", "voter", now.Add(time.Second))
	if len(tokensOf(&s.Settings)) != 1 {
		t.Errorf("tokens that ended more than a week ago are retained: %+v", s.Values)
	}
	if got := s.use(t, "one", now); got != "unknown_token" {
		t.Errorf("deleted token: %q", got)
	}
}

// Only a limited number of used, revoked and expired tokens are retained. They do not count toward
// the limit on valid tokens.
func TestNumberOfStoredJoinTokensIsBounded(t *testing.T) {
	var s testSettings
	now := time.Now()
	for i := range maxInvalid + 10 {
		made := now.Add(time.Duration(i) * time.Millisecond)
		s.add(t, fmt.Sprint(i), "voter", made)
		if got := s.use(t, fmt.Sprint(i), made); got != "" {
			t.Fatal(got)
		}
	}
	later := now.Add(time.Minute)
	for i := range maxTokens {
		s.add(t, fmt.Sprint("v", i), "voter", later)
	}
	if _, err := addToken(&s.Settings, tokenRecord{Hash: hashToken("more")}, later); refusedBy(err).Name != "too_many_tokens" {
		t.Errorf("there are more valid tokens than the limit: %v", err)
	}
	if n := len(tokensOf(&s.Settings)); n > maxInvalid+maxTokens {
		t.Errorf("%d tokens are remembered", n)
	}
	if got := s.use(t, "0", later); got != "unknown_token" {
		t.Errorf("the oldest invalid token: %q", got)
	}
	if got := s.use(t, fmt.Sprint(maxInvalid+9), later); got != "token_used" {
		t.Errorf("the newest invalid token: %q", got)
	}
}

// The list shows everything about a token except its secret and hash. Only a valid token can be
// revoked.
func TestTokensAreListedAndRevoked(t *testing.T) {
	var s testSettings
	now := time.Now().UTC()
	id := s.add(t, "secret-one", "witness", now)
	s.add(t, "secret-two", "voter", now.Add(time.Second))
	s.Values["token.x"] = journal.Setting{Value: "of a newer release"}
	s.Values["log.keep"] = journal.Setting{Value: "1MiB"}
	list := tokensOf(&s.Settings)
	if len(list) != 2 {
		t.Fatalf("%d tokens", len(list))
	}
	b, err := json.Marshal([]api.TokenInfo{list[0].info(now), list[1].info(now)})
	if err != nil || strings.Contains(string(b), "secret") || strings.Contains(string(b), list[0].Hash) {
		t.Errorf("listed: %s %v", b, err)
	}
	if in := list[0].info(now); in.ID != id || in.Role != "witness" || in.State != api.TokenValid || !in.Expires.Equal(now.Add(time.Hour)) || in.Ended != nil {
		t.Errorf("listed: %+v", in)
	}
	s.use(t, "secret-two", now.Add(time.Minute))
	if in := tokensOf(&s.Settings)[1].info(now); in.State != api.TokenUsed || in.Ended == nil {
		t.Errorf("used token listed as: %+v", in)
	}
	for _, c := range []struct{ id, want, state string }{
		{"nobody", "unknown_token", ""}, {tokenID(hashToken("secret-two")), "token_used", ""}, {id, "", api.TokenRevoked}, {id, "", api.TokenRevoked},
	} {
		r, change, err := revokeToken(&s.Settings, api.RevokeRequest{ID: c.id, By: "ann"}, now)
		if got := refusedBy(err).Name; got != c.want {
			t.Errorf("revoke %q: %v, want %q", c.id, err, c.want)
		}
		s.apply(t, change, nil)
		if c.state != "" && r.state(now) != c.state {
			t.Errorf("revoke %q: it is %s", c.id, r.state(now))
		}
	}
	if got := s.use(t, "secret-one", now); got != "token_revoked" {
		t.Errorf("a revoked token: %q", got)
	}
}

// A token of another cluster is rejected with a specific error, without a lookup.
func TestTokenOfOtherClusterIsRejected(t *testing.T) {
	secret, err := identity.NewSecret([]byte(strings.Repeat("x", identity.MinSecret)))
	if err != nil {
		t.Fatal(err)
	}
	a := &TokenService{TokenOptions{Secret: secret}}
	other := identity.Token{Maker: 1, Secret: "s", Authority: make(ed25519.PublicKey, ed25519.PublicKeySize)}
	if got := nameOf(t, a.checkCluster(other)); got != "other_cluster" {
		t.Errorf("another cluster's: %q", got)
	}
	if got := nameOf(t, a.checkCluster(identity.Token{Maker: 1, Secret: "s", Authority: secret.AuthorityKey()})); got != "" {
		t.Errorf("its own: %q", got)
	}
}
