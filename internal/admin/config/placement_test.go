package config

import (
	"testing"

	"github.com/phxsql/phxsql/paxos"
)

func TestVirtualIPMustBeUnicastAddress(t *testing.T) {
	for text, valid := range map[string]bool{
		"": true, "192.0.2.10": true, "2001:db8::10": true,
		"192.0.2.10/24": false, "192.0.2.10:3306": false, "db.example.com": false, "127.0.0.1": false, "0.0.0.0": false, "224.0.0.1": false,
		"255.255.255.255": false, "169.254.0.9": false, "fe80::1": false, "2001:db8::10%eth0": false, "::ffff:192.0.2.10": false,
	} {
		if _, err := Default().Overlay(map[string]string{VirtualIPKey: text}); (err == nil) != valid {
			t.Errorf("%q: %v", text, err)
		}
	}
}

func TestPreferredMembersOutrankPreferredZone(t *testing.T) {
	for _, c := range []struct {
		s    Switchover
		want [3]int // the ranks of members 1 to 3, which are in the zones a, b and none
	}{
		{Switchover{}, [3]int{0, 0, 0}},
		{Switchover{Prefer: "3,1"}, [3]int{1, 2, 0}},
		{Switchover{PreferZone: "b"}, [3]int{1, 0, 1}},
		{Switchover{Prefer: "3", PreferZone: "b"}, [3]int{2, 1, 0}},
	} {
		for i, zone := range []string{"a", "b", ""} {
			if got := c.s.Rank(paxos.NodeID(i+1), zone); got != c.want[i] {
				t.Errorf("%+v: member %d has rank %d, want %d", c.s, i+1, got, c.want[i])
			}
		}
	}
}
