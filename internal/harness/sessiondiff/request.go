package sessiondiff

import (
	"cmp"
	"strconv"
	"strings"
)

const (
	typeLongLong = 0x08
	typeBlob     = 0xfc
	typeString   = 0xfe

	unknownStatement = 9999999
)

// prepared is the client's state of a prepared statement, which has at most one parameter.
type prepared struct {
	id           uint32
	hasParameter bool
	wanted, sent byte // the parameter type to use next, and the type last sent to the server
	longData     bool
}

func (c *conn) statement(slot int) *prepared {
	return cmp.Or(c.prepared[slot], &prepared{id: unknownStatement})
}

// appendText appends a length-encoded string of at most 250 bytes.
func appendText(p []byte, s string) []byte { return append(append(p, byte(len(s))), s...) }

func (c *conn) do(cmd command) response {
	c.send(cmd)
	return c.receive(cmd)
}

func (c *conn) send(cmd command) {
	c.sequence = 0
	p := []byte{byte(cmd.op)}
	switch cmd.op {
	case comConnect:
		return // at login the server sends the first packet, so there is nothing to send yet
	case comChangeUser:
		p = appendText(append(p, cmd.user+"\x00"...), string(c.scramble()))
		c.write(append(append(append(p, cmd.text...), 0, loginCollation, 0), authPlugin...))
		return
	case comQuery:
		p = append(p, c.queryAttributes(cmd)...)
	case comSetOption:
		p = le.AppendUint16(p, uint16(cmd.number))
	case comExecute, comLongData, comClose, comResetStmt, comFetch:
		p = c.appendStatementCommand(p, cmd)
	}
	c.write(append(p, strings.ReplaceAll(cmd.text, "$s", strconv.Itoa(c.key))...))
}

func (c *conn) queryAttributes(cmd command) []byte {
	switch {
	case !c.has(capQueryAttributes):
		return nil
	case cmd.attribute:
		return appendText(appendText([]byte{1, 1, 0, 1, typeString, 0}, "trace"), "'; COMMIT /*")
	}
	return []byte{0, 1}
}

func (c *conn) appendStatementCommand(p []byte, cmd command) []byte {
	s := c.statement(cmd.slot)
	p = le.AppendUint32(p, s.id)
	switch cmd.op {
	case comExecute:
		p = c.appendExecute(p, cmd, s)
		s.longData = false
	case comLongData:
		p, s.longData = append(p, 0, 0), true
	case comFetch:
		p = le.AppendUint32(p, uint32(cmd.number))
	case comClose:
		delete(c.prepared, cmd.slot)
	}
	return p
}

// choose selects the parameter type for the next execution of the prepared statement.
func (s *prepared) choose(cmd command) {
	s.wanted = cmp.Or(cmd.bind, s.wanted, typeString)
	if s.longData {
		s.wanted = typeBlob
	}
}

func (c *conn) appendExecute(p []byte, cmd command, s *prepared) []byte {
	s.choose(cmd)
	named := c.has(capQueryAttributes)
	attribute := named && cmd.attribute
	bind := cmd.bind != 0 || s.wanted != s.sent || attribute
	s.sent = s.wanted
	count := bit(s.hasParameter) + bit(attribute)
	p = append(p, bit(cmd.cursor)|bit(named)<<3, 1, 0, 0, 0)
	if named {
		p = append(p, count)
	}
	if count == 0 {
		return p
	}
	var types, values []byte
	if s.hasParameter {
		types, values = []byte{s.wanted, 0, 0}[:2+bit(named)], s.value(cmd.number)
	}
	p = append(p, bit(s.hasParameter && values == nil && !s.longData), bit(bind))
	if attribute {
		types, values = appendText(append(types, typeString, 0), "trace"), appendText(values, "7")
	}
	if bind {
		p = append(p, types...)
	}
	return append(p, values...)
}

func (s *prepared) value(n int) []byte {
	switch {
	case s.longData || n == 0:
		return nil
	case s.wanted == typeLongLong:
		return le.AppendUint64(nil, uint64(n))
	}
	return appendText(nil, strconv.Itoa(n))
}

func bit(b bool) byte {
	if b {
		return 1
	}
	return 0
}
