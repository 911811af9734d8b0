package state_test

import (
	"cmp"
	"encoding/binary"
	"fmt"
	"strconv"
	"strings"

	"github.com/phxsql/phxsql/internal/mysql/wire"
	"github.com/phxsql/phxsql/internal/proxy/protocol"
)

// commandOf returns the payload for a step that is a client's command, and nil for any other step.
//
//	query SQL, prepare SQL, use SCHEMA, ping, reset, multi-statements on|off
//	execute ID VALUE...     with string parameters; the value "-" was sent as long data
//	reexecute ID VALUE...   without the parameter types
//	long-data ID TEXT       for the first parameter
//	open-cursor ID, fetch ID, reset-statement ID, close ID
func commandOf(verb, argument string) []byte {
	first, rest, _ := strings.Cut(argument, " ")
	id, _ := strconv.ParseUint(first, 10, 32) // 0 if the command has no statement ID
	withID := func(code byte, tail ...byte) []byte {
		return append(binary.LittleEndian.AppendUint32([]byte{code}, uint32(id)), tail...)
	}
	return map[string][]byte{
		"query":            append([]byte{wire.ComQuery}, argument...),
		"prepare":          append([]byte{wire.ComStmtPrepare}, argument...),
		"use":              append([]byte{wire.ComInitDB}, argument...),
		"ping":             {wire.ComPing},
		"reset":            {wire.ComReset},
		"multi-statements": {wire.ComSetOption, map[string]byte{"on": 0, "off": 1}[argument], 0},
		"execute":          appendParameters(withID(wire.ComStmtExecute, 0, 1, 0, 0, 0), strings.Fields(rest), true),
		"reexecute":        appendParameters(withID(wire.ComStmtExecute, 0, 1, 0, 0, 0), strings.Fields(rest), false),
		"long-data":        append(withID(wire.ComStmtLongData, 0, 0), rest...),
		"open-cursor":      withID(wire.ComStmtExecute, 1, 1, 0, 0, 0),
		"fetch":            withID(wire.ComStmtFetch, 100, 0, 0, 0),
		"reset-statement":  withID(wire.ComStmtReset),
		"close":            withID(wire.ComStmtClose),
	}[verb]
}

func appendParameters(b []byte, values []string, withTypes bool) []byte {
	const stringType = "\xfe\x00"
	if len(values) == 0 {
		return b
	}
	b = append(b, make([]byte, (len(values)+7)/8)...) // no value is NULL
	if withTypes {
		b = append(b, "\x01"+strings.Repeat(stringType, len(values))...)
	} else {
		b = append(b, 0)
	}
	for _, value := range values {
		if value != "-" {
			b = wire.AppendString(b, value)
		}
	}
	return b
}

// describeResponse returns what a client sees in the packets of a response: an error code, the ID of a
// prepared statement, the rows as "a|b; c|d", or "ok". Notable parts of the last result follow in brackets.
func (s *session) describeResponse(command, packets []byte) string {
	r, conversation := new(protocol.Response), protocol.NewConversation(s.caps, 0, false)
	conversation.Begin(wire.AppendPacket(nil, 0, command), nil, r)
	_, _, err := conversation.FromServer(packets)
	s.recording.check(err)
	switch {
	case conversation.Pending():
		return "error in the response: it is incomplete"
	case r.Err != nil:
		return fmt.Sprintf("error %d", r.Err.Code)
	case command[0] == wire.ComStmtPrepare:
		return fmt.Sprintf("statement %d", r.Statement)
	}
	var rows []string
	for _, row := range r.Rows {
		if command[0] != wire.ComQuery { // stories select at most six strings, so the NULL bitmap of a binary row is one byte
			row = row[2:]
		}
		rows = append(rows, describeRow(row))
	}
	return cmp.Or(strings.Join(rows, "; "), "ok") + describeResult(&r.Result)
}

func describeRow(row []byte) string {
	var values []string
	for _, field := range protocol.Fields(row) {
		if field == nil {
			field = []byte("NULL")
		}
		values = append(values, string(field))
	}
	return strings.Join(values, "|")
}

func describeResult(r *protocol.Result) (text string) {
	if r.AffectedRows > 0 {
		text += fmt.Sprintf(" [affected %d]", r.AffectedRows)
	}
	if r.Warnings > 0 {
		text += fmt.Sprintf(" [warnings %d]", r.Warnings)
	}
	if r.Status&wire.StatusInTransaction != 0 {
		text += " [in transaction]"
	}
	r.FilterChanges(func(c protocol.Change) bool {
		name := map[protocol.Tracker]string{
			protocol.TrackSchema: "schema", protocol.TrackTransaction: "transaction", protocol.TrackCharacteristics: "characteristics",
		}[c.Tracker]
		text += fmt.Sprintf(" [%s=%s]", cmp.Or(name, string(c.Name)), c.Value)
		return true
	})
	return text
}
