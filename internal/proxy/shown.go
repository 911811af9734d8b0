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
	Edit func(value string) string
	// EditRows, if set, is used instead of Edit for a result with one column. It can remove rows.
	EditRows func(rows []string) []string
	Warning  string // the statement gets this warning if a value changes
}

// rowEditorOf returns the editor that rewrites the result of a prepared SHOW GRANTS, or of SHOW
// CREATE TABLE on the read-only port. For other commands it returns the zero value. A SHOW GRANTS
// that is sent as text needs no editor here, because the Interceptor answers it.
func (d *dispatcher) rowEditorOf(c *state.Command) RowEditor {
	switch port := d.s.port; {
	case c.ExecutesShowGrants():
		return RowEditor{EditRows: rewrite.DisplayGrants, Warning: rewrite.ShownGrantWarning}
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

// editRows replaces the rows of a response that consists of one result, whose only column is never
// NULL. It reports whether they have changed.
func editRows(r *protocol.Response, head int, edit func([]string) []string) bool {
	end := len(r.Payloads) - 1
	first := end - len(r.Rows)
	if r.Err != nil || !slices.EqualFunc(r.Payloads[first:end], r.Rows, bytes.Equal) {
		return false
	}
	var values []string
	for _, row := range r.Rows {
		c := wire.Cursor{Rest: row[head:]}
		values = append(values, string(c.LenencBytes()))
	}
	edited := edit(values)
	var rows [][]byte
	for _, value := range edited {
		rows = append(rows, wire.AppendString(make([]byte, head), value))
	}
	r.Payloads = slices.Replace(r.Payloads, first, end, rows...)
	return !slices.Equal(edited, values)
}
