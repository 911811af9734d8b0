package credential

import (
	"crypto/sha1" // required by mysql_native_password
	"fmt"
	"slices"
	"testing"

	"github.com/phxsql/phxsql/internal/mysql/wire"
)

func TestAccountWithMostSpecificHostIsSelected(t *testing.T) {
	accounts := []Account{{Host: "10.1.2.4"}}
	for _, host := range []string{"", "%", "10.%", "10.1.2._", "10.1.0.0/255.255.0.0", "10.0.0.0/8", "10.1.2.3"} {
		accounts = append(accounts, Account{Host: host, Anonymous: true}, Account{Host: host})
		if got := Select(accounts, "10.1.2.3"); len(got) != 1 || got[0].Host != host || got[0].Anonymous {
			t.Errorf("selected %v, want %q", got, host)
		}
	}
}

func TestPasswordSHA1IsRecoveredOnlyFromValidScramble(t *testing.T) {
	digest := sha1.Sum([]byte("right")) // see the import
	hash, _ := wire.BridgedPassword("right")
	a, nonce := Account{Plugin: wire.NativePassword, Hashes: [][]byte{fmt.Appendf(nil, "*%X", hash)}}, wire.NewNonce()
	if got, ok := a.NativeDigest(nonce, wire.NativeScramble(digest[:], nonce)); !ok || !slices.Equal(got, digest[:]) {
		t.Errorf("recovered %x, %v", got, ok)
	}
	for _, scramble := range [][]byte{nil, wire.NativeScramble(hash, nonce)} {
		if _, ok := a.NativeDigest(nonce, scramble); ok {
			t.Errorf("the scramble %x is accepted", scramble)
		}
	}
}

func TestSmallestNetworkIsSelected(t *testing.T) {
	for _, hosts := range [][]string{
		{"10.0.0.0/8", "10.1.2.0/24", "10.1.0.0/16", "10.1.2.1/25"},
		{"10.0.0.0/255.0.0.0", "10.1.2.0/255.255.255.0", "10.1.0.0/255.255.0.0"},
	} {
		var accounts []Account
		for _, host := range hosts {
			accounts = append(accounts, Account{Host: host})
		}
		if got := Select(accounts, "10.1.2.3"); len(got) != 1 || got[0].Host != hosts[1] {
			t.Errorf("selected %v, want %q", got, hosts[1])
		}
	}
}

func TestLocalhostRanksBetweenNetworksAndPatterns(t *testing.T) {
	for host, want := range map[string]bool{"10.%": true, "%": true, "127.0.0.%": true, "127.0.0.0/8": false, "127.0.0.1": false} {
		accounts := []Account{{Host: host}, {Host: "localhost", Local: true}}
		if got := SelectsLocalhost(accounts, "127.0.0.1"); got != want {
			t.Errorf("beside %s: %t", host, got)
		}
		accounts[1].Locked = true
		if got := SelectsLocalhost(accounts, "127.0.0.1"); got != (host == "10.%") {
			t.Errorf("locked, beside %s: %t", host, got)
		}
	}
}
