package virtualip

import (
	"net/netip"
	"testing"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/platform/resolver"
)

func TestMemberAddressIsRefusedAsVirtualIP(t *testing.T) {
	members := []api.MemberStatus{{ID: 1, PeerAddr: "192.0.2.1:3308", RWAddr: "localhost:3306"}, {ID: 2, RWAddr: "[2001:db8::2]:3306"}, {ID: 3}}
	for address, refused := range map[string]bool{"192.0.2.1": true, "127.0.0.1": true, "2001:db8:0::2": true, "192.0.2.10": false} {
		if err := CheckUnused(netip.MustParseAddr(address), members, resolver.New(resolver.Options{})); (err != nil) != refused {
			t.Errorf("%s: %v", address, err)
		}
	}
}
