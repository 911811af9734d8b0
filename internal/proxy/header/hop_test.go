package header

import (
	"bytes"
	"encoding/hex"
	"net/netip"
	"testing"
	"time"

	"github.com/phxsql/phxsql/internal/mysql/wire"
)

var (
	hopSecret = []byte("the members' secret")
	hopTime   = time.UnixMilli(1_800_000_000_000)
)

func testHop(client string) Hop {
	return Hop{
		Client: netip.MustParseAddrPort(client), Local: netip.MustParseAddrPort("10.0.0.2:3306"),
		Node: 2, Sent: hopTime, Version: Notices,
	}
}

// keysOfNodes returns a key lookup that has the given keys for nodes 1 and 2.
func keysOfNodes(keys ...[]byte) func(uint64) [][]byte {
	return func(node uint64) [][]byte {
		if node > 2 {
			return nil
		}
		return keys
	}
}

// The header is accepted regardless of its timestamp, so that a node with a wrong clock does not
// refuse clients.
func TestHopHeaderRoundTrip(t *testing.T) {
	for _, client := range []string{"192.0.2.7:40000", "[2001:db8::7]:40000"} {
		h := testHop(client)
		b := AppendHop([]byte("before"), hopSecret, h)
		b = append(b[len("before"):], "behind"...)
		got, n, err := ParseHop(b, keysOfNodes(hopSecret))
		if err != nil || string(b[n:]) != "behind" {
			t.Fatalf("%d bytes, %v", n, err)
		}
		if got.Client != h.Client || got.Local.Port() != 3306 || got.Local.Addr().Unmap() != h.Local.Addr() || got.Node != 2 || !got.Sent.Equal(hopTime) {
			t.Errorf("got %+v", got)
		}
		for i := range n {
			if _, m, err := ParseHop(b[:max(i, 1)], keysOfNodes(hopSecret)); m != 0 || err != nil {
				t.Fatalf("cut at %d: %d, %v", i, m, err)
			}
		}
	}
}

// Every byte of a header is authenticated.
func TestParseHopRejectsTamperingAndWrongKeys(t *testing.T) {
	b := AppendHop(nil, hopSecret, testHop("192.0.2.7:40000"))
	for i := range b {
		bad := bytes.Clone(b)
		bad[i] ^= 1
		if _, n, err := ParseHop(bad, keysOfNodes(hopSecret)); n > 0 && err == nil {
			t.Errorf("byte %d changed: accepted", i)
		}
	}
	if _, _, err := ParseHop(b, keysOfNodes([]byte("another secret"))); err == nil {
		t.Error("another secret: accepted")
	}
	if _, n, err := ParseHop(b, keysOfNodes([]byte("the new secret"), hopSecret)); n != len(b) || err != nil {
		t.Errorf("while the secret changes: %d, %v", n, err)
	}
}

// A client's first packet is never mistaken for a header.
func TestLoginPacketIsNotAHopHeader(t *testing.T) {
	if StartsV2(wire.AppendPacket(nil, 1, (&wire.Login{User: "app"}).Append(nil))) || StartsV2([]byte{32, 0, 0, 1}) {
		t.Error("a login was mistaken for a hop")
	}
}

// TestHopHeaderMatchesDocumentedFormat compares the encoding with bytes transcribed from docs/internals/proxy.md.
func TestHopHeaderMatchesDocumentedFormat(t *testing.T) {
	b := AppendHop(nil, hopSecret, testHop("192.0.2.7:40000"))
	want, _ := hex.DecodeString("0d0a0d0a000d0a515549540a" + "2111" + "0050" +
		"c0000207" + "0a000002" + "9c40" + "0cea" + "e50041" + "04" + "0000000000000002" + "000001a3185c5000")
	if !bytes.HasPrefix(b, want) || len(b) != len(want)+16+32 {
		t.Errorf("got %x", b)
	}
}

func FuzzHop(f *testing.F) {
	b := AppendHop(nil, hopSecret, testHop("192.0.2.7:40000"))
	f.Add(b)
	f.Add([]byte(hopSignature))
	f.Fuzz(func(t *testing.T, b []byte) {
		if _, n, err := ParseHop(b, keysOfNodes(hopSecret)); n > len(b) || (n > 0 && err != nil) {
			t.Fatalf("%d of %d bytes, %v", n, len(b), err)
		}
	})
}
