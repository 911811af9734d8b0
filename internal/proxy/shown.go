package proxy

import (
	"bytes"
	"slices"

	"github.com/phxsql/phxsql/internal/mysql/rewrite"
	"github.com/phxsql/phxsql/internal/mysql/wire"
	"github.com/phxsql/phxsql/internal/proxy/protocol"
	"github.com/phxsql/phxsql/internal/proxy/state"
)

// RowEditor edits the result of a SHOW statement. The result must have at most six columns, all of
// them strings.
type RowEditor struct {
	Edit    func(value string) string
	Warning string // the statement gets this warning if a value changes
}

// rowEditorOf returns the editor that rewrites the result of a prepared SHOW GRANTS, or of SHOW
// CREATE TABLE on the read-only port. For other commands it returns the zero value. A SHOW GRANTS
// that is sent as text needs no editor here, because the Interceptor answers it.
func (d *dispatcher) rowEditorOf(c *state.Command) RowEditor {
	switch port := d.s.port; {
	case c.ExecutesShowGrants():
		return RowEditor{rewrite.DisplayGrant, rewrite.ShownGrantWarning}
	case !port.rw && c.ShowsCreateTable():
		return port.proxy.opt.ShownTables
	}
	return RowEditor{}
}

// executeEdited executes the current command, and sends the edited response to the client.
func (d *dispatcher) executeEdited(payload []byte, editor RowEditor) error {
	r, err := d.roundTrip(payload, &d.command)
	if err != nil {
		return err
	}
	head := 0
	if payload[0] == wire.ComStmtExecute {
		head = 2 // a binary row begins with a zero byte and one byte of NULL flags
	}
	rows, end := r.Rows, len(r.Payloads)-1
	warns := false
	for i, p := range r.Payloads {
		if len(rows) == 0 || !bytes.Equal(p, rows[0]) {
			continue
		}
		rows = rows[1:]
		if len(p) > head {
			r.Payloads[i] = slices.Concat(p[:head], protocol.EditFields(p[head:], editor.Edit))
			warns = warns || !bytes.Equal(r.Payloads[i], p)
		}
	}
	if warns && r.Err == nil && len(d.command.Analysis.Statements) == 1 {
		r.Payloads[end] = protocol.WithWarnings(r.Payloads[end], 1)
		d.command.Warn(editor.Warning)
	}
	return d.respond(r.Packets())
}
