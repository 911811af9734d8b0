package membership

import (
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/platform/identity"
	"github.com/phxsql/phxsql/internal/replication/journal"
)

// access adds an admin API token. The secret also serves as the token's name.
func (s *testSettings) access(t *testing.T, secret, role string, made, expires time.Time) string {
	t.Helper()
	r := tokenRecord{Hash: hashToken(secret), Name: secret, Role: role, Created: made, Expires: expires}
	c, err := addToken(&s.Settings, r, made)
	s.apply(t, c, err)
	return tokenID(r.Hash)
}

// An admin API token is reusable until it is revoked or expires. It cannot be used to join, and a
// join token grants no API access.
func TestAdminTokenIsValidUntilRevokedOrExpired(t *testing.T) {
	now := time.Now()
	var s testSettings
	s.access(t, "prometheus", "look", now, time.Time{})
	s.access(t, "hour", "operate", now, now.Add(time.Hour))
	gone := s.access(t, "gone", "members", now, time.Time{})
	s.add(t, "joins", "voter", now)
	r, c, err := revokeToken(&s.Settings, api.RevokeRequest{ID: gone}, now)
	s.apply(t, c, err)
	if r.state(now) != api.TokenRevoked {
		t.Errorf("after its revocation it is %s", r.state(now))
	}
	for _, c := range []struct {
		after        time.Duration
		secret, want string
		role         api.Access
	}{
		{0, "prometheus", "", api.AccessViewer}, {0, "hour", "", api.AccessOperator}, {0, "gone", "token_revoked", 0},
		{0, "joins", "unknown_token", 0}, {0, "nobody", "unknown_token", 0},
		{time.Hour, "hour", "token_expired", 0}, {10000 * time.Hour, "prometheus", "", api.AccessViewer},
	} {
		got, err := bearer(&s.Settings, c.secret, now.Add(c.after))
		if refusedBy(err).Name != c.want || got.Role != c.role || (err == nil && got.Name != "token "+c.secret) {
			t.Errorf("%s after %v: %+v, %v", c.secret, c.after, got, err)
		}
	}
	if got := s.use(t, "prometheus", now); got != "unknown_token" {
		t.Errorf("a machine joins with a token for monitoring: %q", got)
	}
	s.access(t, "later", "look", now.Add(tokenRetention+time.Minute), time.Time{})
	if list := recordsOf(&s.Settings, AccessKey); len(list) != 3 || len(tokensOf(&s.Settings)) != 1 {
		t.Errorf("wrong tokens retained after a week: %+v", list)
	}
	for key, v := range s.Values {
		if strings.Contains(v.Value, `"hash":"prometheus`) || strings.Contains(key, "prometheus") {
			t.Errorf("the token's secret is stored in the settings: %s=%s", key, v.Value)
		}
	}
}

// Malformed tokens and tokens of other clusters are rejected before they are looked up.
func TestMalformedAndForeignBearerTokensAreRejected(t *testing.T) {
	secret, err := identity.NewSecret([]byte(strings.Repeat("x", identity.MinSecret)))
	if err != nil {
		t.Fatal(err)
	}
	other, err := identity.NewSecret([]byte(strings.Repeat("y", identity.MinSecret)))
	if err != nil {
		t.Fatal(err)
	}
	a := &TokenService{TokenOptions{Secret: secret}}
	for text, want := range map[string]string{
		"": "bad_token",
		identity.Token{Maker: 1, Secret: "s", Authority: secret.AuthorityKey()}.String(): "bad_token",
		identity.Access{Secret: "S", Authority: other.AuthorityKey()}.String():           "other_cluster",
	} {
		_, err := a.Bearer(text)
		var e *api.Error
		if !errors.As(err, &e) || e.Name != want || e.Status != 401 {
			t.Errorf("%q: %v, want %s", text, err, want)
		}
	}
}

// After a restart, the settings hold a token as valid until the replay reaches its revocation.
func TestTokenIsNotAcceptedWhileLogIsReplayed(t *testing.T) {
	secret, err := identity.NewSecret([]byte(strings.Repeat("x", identity.MinSecret)))
	if err != nil {
		t.Fatal(err)
	}
	var s testSettings
	s.access(t, "S", "members", time.Now(), time.Time{})
	for replayed, want := range map[bool]string{false: "reading_log", true: ""} {
		a := &TokenService{TokenOptions{Secret: secret, Replayed: func() bool { return replayed },
			Settings: func() (*journal.Settings, <-chan struct{}) { return &s.Settings, nil }}}
		_, err := a.Bearer(identity.Access{Secret: "S", Authority: secret.AuthorityKey()}.String())
		if refusedBy(err).Name != want {
			t.Errorf("replayed %v: %v, want %q", replayed, err, want)
		}
	}
}
