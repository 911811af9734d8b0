package protocol

import (
	"encoding/binary"
	"slices"

	"github.com/phxsql/phxsql/internal/mysql/wire"
)

// ComInspect is a command code that only proxies use; MySQL does not know it. It asks the master's
// proxy which resources a forwarded session holds. The response is one packet.
const ComInspect = 0xf0

// ComRead is a command code that only proxies use. It precedes a query that the splitting port runs
// on a follower (hop version header.Reads), and gets two OK packets: one before the query's result,
// when the follower has caught up, and one after it, when the master has committed everything that
// the query can have seen. It can carry a log position that covers all acknowledged writes, so that
// the follower need not ask the master for one. See docs/internals/proxy.md.
const ComRead = 0xf5

// ComConfirm is the command that a follower submits to itself if the second response to ComRead
// must wait for the master.
const ComConfirm = 0xf3

// ComPermit is a command code that only proxies use. It asks the master's proxy for the permits
// that a forwarded session's next command needs under the statement rules. It also releases the
// permits of the previous command; see docs/internals/proxy.md.
const ComPermit = 0xf4

// ComClaim is a command code that only proxies use. It begins or finishes a forwarded session's claim in the
// master's recovery phase.
//
//	f6 | finishes u8 | log position of the master's epoch u64, big-endian
//
// In the OK packet, the insert ID is 1 if the change of master is a planned one. The number of rows
// identifies the global values that the session has copied, or is 0 if they are unknown.
const ComClaim = 0xf6

// HasResponse reports whether the server responds to a command.
func HasResponse(code byte) bool {
	return code != wire.ComQuit && code != wire.ComStmtLongData && code != wire.ComStmtClose
}

// IsStream reports whether the response to a command is a binary log stream.
func IsStream(code byte) bool { return code == wire.ComBinlogDump || code == wire.ComBinlogDumpGTID }

// Query returns the payload of a COM_QUERY without attributes.
func Query(text string, caps uint32) []byte {
	if caps&wire.CapQueryAttributes != 0 {
		return append([]byte{wire.ComQuery, 0, 1}, text...)
	}
	return append([]byte{wire.ComQuery}, text...)
}

// ArgumentOffset returns where a command's argument begins. In COM_QUERY, the query attributes come
// first:
//
//	03 | count lenenc | 01 | NULL bitmap | 01 | (type u16, name lenenc)... | values | text
//
// It reports false for malformed attributes.
func ArgumentOffset(payload []byte, caps uint32) (int, bool) {
	if len(payload) == 0 || payload[0] != wire.ComQuery || caps&wire.CapQueryAttributes == 0 {
		return min(1, len(payload)), true
	}
	c := wire.Cursor{Rest: payload[1:]}
	count := int(min(c.Lenenc(), uint64(len(payload))))
	c.Lenenc()
	if count > 0 {
		nulls := c.Bytes((count + 7) / 8)
		c.U8()
		types := wire.Cursor{Rest: readTypes(&c, count, true)}
		for i := 0; i < count && !c.Bad; i++ {
			kind := byte(types.U16())
			types.LenencBytes()
			if nulls[i/8]&(1<<(i%8)) == 0 {
				skipValue(&c, kind)
			}
		}
	}
	return len(payload) - len(c.Rest), !c.Bad
}

func readTypes(c *wire.Cursor, count int, named bool) []byte {
	all := c.Rest
	for i := 0; i < count && !c.Bad; i++ {
		c.U16()
		if named {
			c.LenencBytes()
		}
	}
	return all[:len(all)-len(c.Rest)]
}

// skipValue skips a value in the binary protocol.
func skipValue(c *wire.Cursor, kind byte) {
	switch kind {
	case wire.TypeNull:
	case wire.TypeTiny:
		c.Bytes(1)
	case wire.TypeShort:
		c.Bytes(2)
	case wire.TypeLong, wire.TypeFloat:
		c.Bytes(4)
	case wire.TypeLongLong, wire.TypeDouble:
		c.Bytes(8)
	default:
		c.LenencBytes()
	}
}

// StatementID returns the ID of the prepared statement that a command refers to.
func StatementID(payload []byte) (id uint32, ok bool) {
	if len(payload) < 5 {
		return 0, false
	}
	switch payload[0] {
	case wire.ComStmtExecute, wire.ComStmtLongData, wire.ComStmtClose, wire.ComStmtReset, wire.ComStmtFetch:
		return binary.LittleEndian.Uint32(payload[1:]), true
	}
	return 0, false
}

// WithStatementID returns a copy of a command's payload in which the prepared statement ID is
// replaced by id.
func WithStatementID(payload []byte, id uint32) []byte {
	payload = slices.Clone(payload)
	binary.LittleEndian.PutUint32(payload[1:], id)
	return payload
}

// ResetStatement returns the payload of a COM_STMT_RESET.
func ResetStatement(id uint32) []byte {
	return binary.LittleEndian.AppendUint32([]byte{wire.ComStmtReset}, id)
}

// RequestsCursor reports whether a command is a COM_STMT_EXECUTE with CURSOR_TYPE_READ_ONLY.
func RequestsCursor(payload []byte) bool {
	const flagsOffset, readOnlyCursor = 5, 0x01
	return len(payload) > flagsOffset && payload[0] == wire.ComStmtExecute && payload[flagsOffset]&readOnlyCursor != 0
}

// Binding describes the parameter types in a COM_STMT_EXECUTE:
//
//	17 | statement u32 | flags u8 | 1 u32 | with query attributes: count lenenc | NULL bitmap
//	| types follow u8 | (type u16, with query attributes: name lenenc)... | values
type Binding struct {
	// Types holds the encoded parameter types. It is nil if the command relies on the types from an
	// earlier execution.
	Types []byte
	flag  int // offset of the "types follow" byte in the payload
}

// ParseBinding reads a COM_STMT_EXECUTE for a statement that has parameters.
func ParseBinding(payload []byte, parameters int, caps uint32) (b Binding, ok bool) {
	c := wire.Cursor{Rest: payload}
	c.Bytes(10)
	named, count := caps&wire.CapQueryAttributes != 0, parameters
	if named {
		count = int(min(c.Lenenc(), wire.MaxPayload))
	}
	c.Bytes((count + 7) / 8)
	b.flag = len(payload) - len(c.Rest)
	if c.U8() != 0 {
		b.Types = readTypes(&c, parameters, named)
	}
	return b, !c.Bad && (count == parameters || (count > parameters && b.Types != nil))
}

// WithTypes inserts parameter types into a COM_STMT_EXECUTE payload that lacks them, and returns
// the result as a copy.
func (b Binding) WithTypes(payload, types []byte) []byte {
	return slices.Concat(payload[:b.flag], []byte{1}, types, payload[b.flag+1:])
}

// ParseParameters reads the parameters of a COM_STMT_EXECUTE, which follows the given COM_STMT_SEND_LONG_DATA payloads.
// It uses the earlier types (see Binding.Types) if the command has none. The values can share the payload's memory.
func ParseParameters(payload []byte, parameters int, earlier []byte, caps uint32, longData ...[]byte) ([]wire.Parameter, bool) {
	const unsignedFlag = 0x80
	c := wire.Cursor{Rest: payload}
	c.Bytes(10)
	named, count := caps&wire.CapQueryAttributes != 0, parameters
	if named {
		count = int(min(c.Lenenc(), wire.MaxPayload))
	}
	nulls := c.Bytes((count + 7) / 8)
	types := wire.Cursor{Rest: earlier}
	if c.U8() != 0 {
		types.Rest = readTypes(&c, count, named)
	}
	if c.Bad || count < parameters {
		return nil, false
	}
	list := make([]wire.Parameter, parameters)
	for i := range list {
		p := &list[i]
		p.Type = types.U8()
		p.Unsigned = types.U8()&unsignedFlag != 0
		if named {
			types.LenencBytes()
		}
		p.Null = nulls[i/8]&(1<<(i%8)) != 0
		data, isLong := longDataOf(longData, i)
		switch {
		case isLong && (p.Null || p.Type < firstStringType):
			return nil, false
		case isLong:
			p.Value = wire.AppendString(nil, data)
		case !p.Null:
			rest := c.Rest
			skipValue(&c, p.Type)
			p.Value = rest[:len(rest)-len(c.Rest)]
		}
	}
	if c.Bad || types.Bad {
		return nil, false
	}
	return list, true
}

// firstStringType is MYSQL_TYPE_TINY_BLOB. The server accepts long data only for this type and the following ones.
const firstStringType = 0xf9

// longDataOf joins the long data of one parameter:
//
//	18 | statement u32 | parameter u16 | data
func longDataOf(payloads [][]byte, parameter int) (data []byte, found bool) {
	for _, payload := range payloads {
		c := wire.Cursor{Rest: payload}
		c.Bytes(5)
		if int(c.U16()) == parameter && !c.Bad {
			data, found = append(data, c.Rest...), true
		}
	}
	return data, found
}
