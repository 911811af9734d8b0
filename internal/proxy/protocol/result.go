package protocol

import (
	"bytes"
	"encoding/binary"

	"github.com/phxsql/phxsql/internal/mysql/wire"
)

// Result is the OK or EOF packet that ends one result:
//
//	OK:  00 or fe | affected rows lenenc | insert ID lenenc | status u16 | warnings u16
//	     | info lenenc | session state changes lenenc
//	EOF: fe | warnings u16 | status u16
type Result struct {
	AffectedRows, InsertID uint64
	Status, Warnings       uint16
	Info                   []byte
	// Changes is what the session trackers report; see FilterChanges.
	Changes []byte
	// ResultSet is set if the packet begins with 0xfe. EOF is set for a classic EOF packet, which
	// cannot carry Changes.
	ResultSet, EOF bool
	// CursorOpen is set if the command's prepared statement has an open cursor after this result.
	// Use it instead of the status flags, which the cursors of stored programs also set.
	CursorOpen bool
	// Failure, if not nil, is an error that the client receives instead of this result. An Observer
	// may set it, but only on the last result of a response.
	Failure *wire.Error
}

func (r *Result) parse(payload []byte) bool {
	c := wire.Cursor{Rest: payload}
	*r = Result{ResultSet: c.U8() == wire.MarkEOF}
	if r.EOF = r.ResultSet && len(payload) == 5; r.EOF {
		r.Warnings, r.Status = c.U16(), c.U16()
		return true
	}
	r.AffectedRows = c.Lenenc()
	r.InsertID = c.Lenenc()
	r.Status = c.U16()
	r.Warnings = c.U16()
	if len(c.Rest) > 0 {
		r.Info = c.LenencBytes()
	}
	if len(c.Rest) > 0 && r.Status&wire.StatusStateChanged != 0 {
		r.Changes = c.LenencBytes()
	}
	return !c.Bad
}

// Append appends the encoded OK or EOF payload to b. The slice b may share memory with the payload
// that r was parsed from.
func (r *Result) Append(b []byte) []byte {
	le, mark := binary.LittleEndian, byte(wire.MarkOK)
	if r.ResultSet {
		mark = wire.MarkEOF
	}
	b = append(b, mark)
	if r.EOF {
		return le.AppendUint16(le.AppendUint16(b, r.Warnings), r.Status)
	}
	b = wire.AppendLenenc(wire.AppendLenenc(b, r.AffectedRows), r.InsertID)
	b = le.AppendUint16(le.AppendUint16(b, r.Status), r.Warnings)
	switch {
	case r.Changes != nil:
		return wire.AppendString(wire.AppendString(b, r.Info), r.Changes)
	case len(r.Info) > 0:
		return wire.AppendString(b, r.Info)
	}
	return b
}

// WithWarnings returns a copy of an OK or EOF packet with another warning count.
func WithWarnings(payload []byte, count uint16) []byte {
	var r Result
	if !r.parse(payload) {
		return payload
	}
	r.Warnings = count
	return r.Append(nil)
}

// WithStatus returns a copy of an OK or EOF packet in which the flags that mask selects have been
// replaced. It returns other packets unchanged.
func WithStatus(payload []byte, mask, status uint16) []byte {
	var r Result
	if !r.parse(payload) {
		return payload
	}
	r.Status = r.Status&^mask | status
	return r.Append(nil)
}

// Tracker identifies a session tracker (enum_session_state_type).
type Tracker byte

// The trackers that the proxy uses.
const (
	TrackVariable        Tracker = 0
	TrackSchema          Tracker = 1
	TrackCharacteristics Tracker = 4
	TrackTransaction     Tracker = 5
)

// Change is one state change that a session tracker reports. Name is set only for TrackVariable.
type Change struct {
	Tracker     Tracker
	Name, Value []byte
}

// FilterChanges calls the given function for each state change in r. It removes the change if the
// function returns false.
func (r *Result) FilterChanges(keep func(Change) bool) {
	kept := r.Changes[:0]
	r.eachChange(func(change Change, encoded []byte) {
		if keep(change) {
			kept = append(kept, encoded...)
		}
	})
	r.Changes = kept
	if len(kept) == 0 {
		r.Changes, r.Status = nil, r.Status&^wire.StatusStateChanged
	}
}

// eachChange calls visit with each state change in r, and with the bytes that encode it.
func (r *Result) eachChange(visit func(change Change, encoded []byte)) {
	for c := (wire.Cursor{Rest: r.Changes}); len(c.Rest) > 0 && !c.Bad; {
		entry := c.Rest
		change := Change{Tracker: Tracker(c.U8())}
		data := wire.Cursor{Rest: c.LenencBytes()}
		if change.Tracker == TrackVariable {
			change.Name = data.LenencBytes()
		}
		change.Value = data.LenencBytes()
		visit(change, entry[:len(entry)-len(c.Rest)])
	}
}

// AddChanges adds to r the session state changes that the server reported in an earlier OK packet.
// It skips each change for which r already has a newer value.
func (r *Result) AddChanges(earlier []byte) {
	old := Result{Changes: bytes.Clone(earlier)}
	r.FilterChanges(func(newer Change) bool {
		old.FilterChanges(func(c Change) bool { return c.Tracker != newer.Tracker || !bytes.Equal(c.Name, newer.Name) })
		return true
	})
	if len(old.Changes) > 0 {
		r.Changes, r.Status = append(old.Changes, r.Changes...), r.Status|wire.StatusStateChanged
	}
}

// Response is a complete response to a command that the proxy itself issued.
type Response struct {
	Payloads [][]byte
	Columns  []Column // if the server omits the metadata, each Column is the zero value
	Rows     [][]byte // the payload of each row; see Fields
	Result   Result   // the last result of the response
	// Statement is the ID of a prepared statement.
	Statement uint32
	// Err is the server's error, if the command failed.
	Err *wire.Error
}

// PrepareWarnings returns the warning count of a successful response to COM_STMT_PREPARE.
func (r *Response) PrepareWarnings() uint16 {
	const offset = 10
	if len(r.Payloads) == 0 || len(r.Payloads[0]) < offset+2 {
		return 0
	}
	return binary.LittleEndian.Uint16(r.Payloads[0][offset:])
}

// Packets encodes the response for a client. Each payload must fit into one packet.
func (r *Response) Packets() (b []byte) {
	for i, p := range r.Payloads {
		b = wire.AppendPacket(b, byte(i+1), p)
	}
	return b
}

// Column is the part of a column definition that the proxy needs.
type Column struct {
	Name     string
	Type     byte
	Unsigned bool
	// Collation is 0 if the server has omitted the column definitions from the result.
	Collation uint16
}

func parseColumn(payload []byte) Column {
	const unsignedFlag = 0x20
	c := wire.Cursor{Rest: payload}
	for range 4 { // catalog, schema, table, original table
		c.LenencBytes()
	}
	name := string(c.LenencBytes())
	c.LenencBytes() // original name
	c.U8()          // length of the rest
	collation := c.U16()
	c.U32() // column length
	return Column{Name: name, Collation: collation, Type: c.U8(), Unsigned: c.U16()&unsignedFlag != 0}
}

// Fields splits a row of the text protocol into its values. A NULL value is returned as nil.
func Fields(row []byte) [][]byte {
	var fields [][]byte
	for c := (wire.Cursor{Rest: row}); len(c.Rest) > 0 && !c.Bad; {
		field, _ := c.Field()
		fields = append(fields, field)
	}
	return fields
}

// EditFields applies edit to each non-NULL value in a row of the text protocol, and returns the new
// row.
func EditFields(row []byte, edit func(string) string) (edited []byte) {
	const null = 0xfb
	for _, field := range Fields(row) {
		if field == nil {
			edited = append(edited, null)
		} else {
			edited = wire.AppendString(edited, edit(string(field)))
		}
	}
	return edited
}

// UsesTables reports whether the value of a TrackTransaction report shows a read or a write of a table.
func UsesTables(flags []byte) bool { return bytes.ContainsAny(flags, "rRwW") }
