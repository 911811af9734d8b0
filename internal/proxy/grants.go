package proxy

import (
	"bytes"
	"slices"

	"github.com/phxsql/phxsql/internal/mysql/rewrite"
	"github.com/phxsql/phxsql/internal/mysql/wire"
	"github.com/phxsql/phxsql/internal/proxy/protocol"
)

// executeShowGrants executes a prepared SHOW GRANTS, and edits its rows as those of the text
// statement are edited; see rewrite.ShownGrant.
func (d *dispatcher) executeShowGrants(payload []byte) error {
	r, err := d.roundTrip(payload, &d.command)
	if err != nil {
		return err
	}
	head := 0
	if payload[0] == wire.ComStmtExecute {
		head = 2 // a binary row with one column begins with a zero byte and one byte of NULL flags
	}
	changed, end := false, len(r.Payloads)-1
	for i, row := range r.Rows {
		if r.Err != nil || len(row) <= head {
			break
		}
		if edited := slices.Concat(row[:head], protocol.EditFields(row[head:], rewrite.ShownGrant)); !bytes.Equal(edited, row) {
			r.Payloads[end-len(r.Rows)+i], changed = edited, true
		}
	}
	if changed {
		r.Payloads[end] = protocol.WithWarnings(r.Payloads[end], 1)
		d.command.Warn(rewrite.ShownGrantWarning)
	}
	return d.respond(r.Packets())
}
