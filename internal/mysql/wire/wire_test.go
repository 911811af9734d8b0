package wire

import (
	"bytes"
	"crypto/rand"
	"crypto/rsa"
	"encoding/hex"
	"slices"
	"testing"

	"github.com/google/go-cmp/cmp"
)

func TestGreetingRoundTrip(t *testing.T) {
	want := Greeting{Version: "9.7.4", Connection: 7, Capabilities: CapProtocol41 | CapPluginAuth | CapSessionTrack, Nonce: NewNonce(), Plugin: CachingSHA2}
	got, ok := ParseGreeting(want.Append(nil))
	if d := cmp.Diff(want, got); !ok || d != "" {
		t.Error(ok, d)
	}
}

func TestLoginRoundTrip(t *testing.T) {
	const caps = CapProtocol41 | CapPluginAuth | CapSecureConnection
	for _, want := range []Login{
		{Capabilities: caps, Charset: 45, User: "app", Plugin: CachingSHA2, AuthResponse: []byte{1, 0, 2}},
		{Capabilities: caps | CapLenencAuth | CapConnectWithDB | CapConnectAttrs, User: "app", Database: "shop", Plugin: "x",
			AuthResponse: bytes.Repeat([]byte{9}, 300), Attributes: []byte("\x04\x01a\x01b")},
		{Capabilities: caps | CapSSL, PacketLimit: 1 << 24, TLS: true},
	} {
		got, ok := ParseLogin(want.Append(nil))
		if d := cmp.Diff(want, got, cmp.Transformer("", func(b []byte) string { return string(b) })); !ok || d != "" {
			t.Error(ok, d)
		}
	}
}

func TestLengthEncodedNumbersRoundTrip(t *testing.T) {
	for _, n := range []uint64{0, 250, 251, 1<<16 - 1, 1 << 16, 1<<24 - 1, 1 << 24, 1<<64 - 1} {
		b := AppendLenenc(nil, n)
		c := Cursor{Rest: b}
		if got := c.Lenenc(); got != n || c.Bad || len(c.Rest) > 0 {
			t.Errorf("%d: got %d from %x", n, got, b)
		}
		c = Cursor{Rest: b[:len(b)-1]}
		c.Lenenc()
		if !c.Bad {
			t.Errorf("%d: a truncated number was accepted", n)
		}
	}
}

// The expected value was computed by an independent program.
func TestScrambleMatchesReferenceValue(t *testing.T) {
	const want = "1a2da2573c2faa367e2afddb54cdfd11a95ed22eef0167151196a6fc8e3d3813"
	if got := hex.EncodeToString(Scramble("secret", []byte("01234567890123456789"))); got != want {
		t.Errorf("got %s", got)
	}
	if Scramble("", nil) != nil {
		t.Error("an empty password has a nonempty response")
	}
}

func TestPasswordEncryptionRoundTrip(t *testing.T) {
	key, err := rsa.GenerateKey(rand.Reader, 2048)
	if err != nil {
		t.Fatal(err)
	}
	nonce := NewNonce()
	blob, err := EncryptPassword(&key.PublicKey, []byte("a long enough password, longer than the nonce"), nonce)
	if err != nil {
		t.Fatal(err)
	}
	if got, err := DecryptPassword(key, blob, nonce); err != nil || string(got) != "a long enough password, longer than the nonce" {
		t.Errorf("%q, %v", got, err)
	}
	// The password and its terminating NUL are XORed with the nonce. DecryptPassword notices a
	// wrong nonce only if it garbles that NUL, so change the nonce byte at the NUL's position.
	other := slices.Clone(nonce)
	other[len("a long enough password, longer than the nonce")%NonceSize] ^= 1
	if _, err := DecryptPassword(key, blob, other); err == nil {
		t.Error("a wrong nonce was accepted")
	}
}

func TestErrorRoundTrip(t *testing.T) {
	want := Error{Code: 1213, State: "40001", Message: "Deadlock found"}
	got, ok := ParseError(AppendError(nil, 1, want)[HeaderSize:])
	if !ok || *got != want {
		t.Errorf("%+v", got)
	}
}

// FuzzPayloads checks that any input is parsed or rejected, and that a parsed login round-trips.
func FuzzPayloads(f *testing.F) {
	g := Greeting{Version: "9.7.4", Capabilities: CapPluginAuth, Nonce: NewNonce(), Plugin: CachingSHA2}
	f.Add(g.Append(nil))
	l := Login{Capabilities: CapProtocol41 | CapPluginAuth | CapLenencAuth, User: "app", Plugin: CachingSHA2, AuthResponse: []byte("x")}
	f.Add(l.Append(nil))
	f.Add(AppendError(nil, 1, Error{Code: 1, State: "HY000"})[HeaderSize:])
	f.Fuzz(func(t *testing.T, b []byte) {
		ParseGreeting(b)
		ParseError(b)
		ParseChangeUser(b, CapPluginAuth)
		if l, ok := ParseLogin(b); ok {
			again, ok := ParseLogin(l.Append(nil))
			if d := cmp.Diff(l, again, cmp.Transformer("", func(b []byte) string { return string(b) })); !ok || d != "" {
				t.Error(ok, d)
			}
		}
	})
}
