package proxy

import (
	"testing"

	"github.com/phxsql/phxsql/internal/mysql/wire"
)

// The messages are those of release 1.1.0.
func TestRefusalsOfAnotherMemberAreClassified(t *testing.T) {
	for want, e := range map[Cause]wire.Error{
		CauseFiles:        {Code: 1040, Message: "Too many connections (phxsql: the node's limit of 99 file descriptors allows no more than its 9 sessions)"},
		CauseConnections:  {Code: 1040, Message: "Too many connections (phxsql: see engine.max_connections)"},
		CauseNoRoute:      {Code: 1040, Message: "phxsql: the read-only port has no server available: its data is stale"},
		CauseLoginTimeout: {Code: 1043, Message: "phxsql: the login timed out"},
	} {
		if got := causeOfResponse(e); got != want {
			t.Errorf("%s: got %s, want %s", e.Message, got, want)
		}
	}
}
