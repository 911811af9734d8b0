package proxy

import (
	"bytes"
	"slices"
	"strings"

	"github.com/phxsql/phxsql/internal/mysql/rewrite"
	"github.com/phxsql/phxsql/internal/mysql/wire"
	"github.com/phxsql/phxsql/internal/proxy/protocol"
	"github.com/phxsql/phxsql/internal/proxy/state"
)

// RowEditor edits the result of a SHOW statement. The result must have at most six columns, all of
// them strings.
type RowEditor struct {
	Edit func(value string) string
	// EditRows, if set, is used instead of Edit for a result with one column. It can remove rows.
	EditRows func(rows []string) []string
	Warning  string // the statement gets this warning if a value changes
}

// rowEditorOf returns the editor that rewrites the result of SHOW GRANTS, or of SHOW CREATE TABLE
// on the read-only port. For other commands it returns the zero value. A SHOW GRANTS that is a query
// of its own needs no editor here, because the Interceptor answers it.
func (d *dispatcher) rowEditorOf(c *state.Command) RowEditor {
	switch port := d.s.port; {
	case c.ShowsGrants():
		return RowEditor{EditRows: rewrite.DisplayGrants, Warning: rewrite.ShownGrantWarning}
	case !port.rw && c.ShowsCreateTable():
		return port.proxy.opt.ShownTables
	}
	return RowEditor{}
}

// editRows is the stage that executes a command whose result the proxy must edit.
func (d *dispatcher) editRows() result {
	editor := d.rowEditorOf(&d.command)
	if !editor.isSet() {
		return next()
	}
	return end(d.executeEdited(d.payload, editor))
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
	if editor.apply(r, head) && r.Err == nil && len(d.command.Analysis.Statements) == 1 {
		end := len(r.Payloads) - 1
		r.Payloads[end] = protocol.WithWarnings(r.Payloads[end], 1)
		d.command.Warn(editor.Warning)
	}
	return d.respond(r.Packets())
}

// isSet reports whether the editor has a function.
func (e RowEditor) isSet() bool { return e.Edit != nil || e.EditRows != nil }

// apply edits the payloads of a response, and reports whether any has changed. The parameter head
// is the number of bytes before the first value of a row.
func (e RowEditor) apply(r *protocol.Response, head int) (changed bool) {
	if e.EditRows != nil {
		return editRows(r, head, e.EditRows)
	}
	rows := r.Rows
	for i, p := range r.Payloads {
		if len(rows) == 0 || !bytes.Equal(p, rows[0]) {
			continue
		}
		rows = rows[1:]
		if len(p) > head {
			r.Payloads[i] = slices.Concat(p[:head], protocol.EditFields(p[head:], e.Edit))
			changed = changed || !bytes.Equal(r.Payloads[i], p)
		}
	}
	return changed
}

// editRows replaces the rows of each result in a response whose only column holds grants. It reports
// whether any have changed.
func editRows(r *protocol.Response, head int, edit func([]string) []string) (changed bool) {
	var payloads [][]byte
	var values []string // the rows of the current result
	rows := r.Rows
	for _, p := range r.Payloads {
		if len(rows) > 0 && bytes.Equal(p, rows[0]) {
			rows = rows[1:]
			if value, ok := grantIn(p, head); ok {
				values = append(values, value)
				continue
			}
		}
		if len(values) > 0 {
			edited := edit(values)
			for _, value := range edited {
				payloads = append(payloads, wire.AppendString(make([]byte, head), value))
			}
			changed = changed || !slices.Equal(edited, values)
			values = nil
		}
		payloads = append(payloads, p)
	}
	r.Payloads = payloads
	return changed
}

// grantIn returns the value of a row that looks like one of SHOW GRANTS.
func grantIn(row []byte, head int) (value string, ok bool) {
	c := wire.Cursor{Rest: row[min(head, len(row)):]}
	value = string(c.LenencBytes())
	return value, len(c.Rest) == 0 && (strings.HasPrefix(value, "GRANT ") || strings.HasPrefix(value, "REVOKE "))
}
