package proxy

import (
	"bytes"
	"testing"

	"github.com/phxsql/phxsql/internal/proxy/protocol"
)

// A follower that gets a log position with a read does not ask the leader whether its data is fresh.
func TestOnlyLeaseHolderSendsPositionWithSplitRead(t *testing.T) {
	for lease, want := range map[bool][]byte{true: {protocol.ComRead, 0, 0, 0, 0, 0, 0, 0, 1}, false: {protocol.ComRead}} {
		log := new(fakeOutcomes)
		p := &Proxy{opt: Options{Outcomes: log, Gate: func() bool {
			if log.chosen.Load() == 0 {
				t.Error("the lease was checked before the position was read")
			}
			return lease
		}}}
		p.rw = &port{proxy: p}
		if got := p.readCommands(nil)[0]; !bytes.Equal(got, want) {
			t.Errorf("lease %t: sent %v, want %v", lease, got, want)
		}
	}
}
