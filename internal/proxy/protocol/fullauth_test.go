package protocol

import (
	"crypto/rsa"
	"errors"
	"testing"

	"github.com/phxsql/phxsql/internal/mysql/wire"
	"github.com/phxsql/phxsql/internal/proxy/authcache"
)

// beginFullAuthentication returns the handshake of a TLS client that has sent a scramble of one password, and then
// another password itself. The server has not responded yet.
func beginFullAuthentication(t *testing.T, cache *authcache.Cache, scrambled, sent string) *Handshake {
	key := func() (*rsa.PrivateKey, error) { return nil, errors.New("TLS needs no key") }
	h := &Handshake{Config: Config{Key: key, OwnKey: key, Passwords: cache}}
	h.FromServer(greetingPacket(1, capsNew, wire.CachingSHA2))
	h.TLSStarted(true)
	login := wire.Login{Capabilities: capsNew, User: "web", Plugin: wire.CachingSHA2, AuthResponse: wire.Scramble(scrambled, h.Greeting.Nonce)}
	if _, err := h.FromClient(wire.AppendPacket(nil, 2, login.Append(nil))); err != nil {
		t.Fatal(err)
	}
	h.FromServer(wire.AppendPacket(nil, 3, []byte{wire.MarkMore, wire.PerformFullAuth}))
	if _, err := h.FromClient(wire.AppendPacket(nil, 4, []byte(sent+"\x00"))); err != nil {
		t.Fatal(err)
	}
	return h
}

func TestPasswordIsKeptOnlyOnceAccepted(t *testing.T) {
	denied := wire.AppendError(nil, 5, wire.Error{Code: wire.CodeAccessDenied, State: stateDenied})
	for name, c := range map[string]struct {
		response []byte
		want     string
	}{"no response": {nil, ""}, "refused": {denied, ""}, "accepted": {okPacket(5, 2), "secret"}} {
		cache := authcache.New()
		h := beginFullAuthentication(t, cache, "wrong", "secret")
		h.FromServer(c.response)
		if got, ok := h.Password(cache); got != c.want || ok != (c.want != "") {
			t.Errorf("%s: got %q, %v", name, got, ok)
		}
	}
}

// The next master accepts the password that the scramble proves. No server has checked the one that followed it.
func TestResumedLoginDoesNotKeepUncheckedPassword(t *testing.T) {
	cache := authcache.New()
	h := beginFullAuthentication(t, cache, "proved", "unchecked")
	cache.Learn("web", []byte("proved")) // it arrives from another member
	if step := h.Moved(h.Greeting, true, okPacket(2, 2)[wire.HeaderSize:]); !step.LoggedIn {
		t.Fatal("the login is not complete")
	}
	if got, _ := h.Password(cache); got != "proved" {
		t.Errorf("the session has the password %q", got)
	}
	if records, _ := cache.Records(); len(records) != 1 {
		t.Errorf("the cache has %d passwords", len(records))
	}
}
