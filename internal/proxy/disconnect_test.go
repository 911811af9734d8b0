package proxy

import (
	"net/netip"
	"strings"
	"testing"

	"github.com/phxsql/phxsql/internal/mysql/wire"
)

func TestDisconnectEndsOnlySessionsOnGivenLocalAddress(t *testing.T) {
	n, f := fakeMaster(t, nil)
	idle, idleServer := f.logIn(t, n.ro)
	client, server := f.logIn(t, n.rw)
	n.Disconnect(t.Context(), netip.MustParseAddr("192.0.2.10"), "test")
	write(t, client, command(wire.ComQuery, "COMMIT"))
	readPacket(t, server)

	n.Disconnect(t.Context(), netip.MustParseAddrPort(n.rw).Addr(), "test")
	if _, p := readPacket(t, client); errorOf(t, p) != wire.CodeShutdown || !strings.Contains(string(p), "outcome is not known") {
		t.Errorf("got %q", p)
	}
	readEnd(t, client)
	readEnd(t, server)
	readEnd(t, idle)
	readEnd(t, idleServer)
}
