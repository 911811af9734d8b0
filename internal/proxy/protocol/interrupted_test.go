package protocol

import (
	"testing"

	"github.com/phxsql/phxsql/internal/mysql/wire"
)

// Drivers classify errors by SQLSTATE. When the proxy replaces the server's error with its own, the
// new error must therefore include a SQLSTATE.
func TestReplacementErrorIncludesSQLState(t *testing.T) {
	want := wire.Error{Code: 1213, State: "40001", Message: "replaced"}
	c := NewConversation(0, 0, false)
	c.Begin(wire.AppendPacket(nil, 0, Query("DO 0", 0)), nil, nil)
	c.Interrupted(&want, false)
	out, _, err := c.FromServer(wire.AppendError(nil, 1, wire.Error{Code: wire.CodeInterrupted, State: "70100", Message: "Query execution was interrupted"}))
	if err != nil || string(out) != string(wire.AppendError(nil, 1, want)) {
		t.Errorf("got %q, %v", out, err)
	}
}
