package libraries

import (
	"fmt"
	"math"
	"strings"
	"unicode"

	"github.com/phxsql/phxsql/internal/mysql/wire"
)

var commandNames = map[byte]string{
	wire.ComInitDB:       "COM_INIT_DB",
	wire.ComFieldList:    "COM_FIELD_LIST",
	wire.ComStatistics:   "COM_STATISTICS",
	wire.ComPing:         "COM_PING",
	wire.ComChangeUser:   "COM_CHANGE_USER",
	wire.ComStmtPrepare:  "COM_STMT_PREPARE",
	wire.ComStmtExecute:  "COM_STMT_EXECUTE",
	wire.ComStmtLongData: "COM_STMT_SEND_LONG_DATA",
	wire.ComStmtClose:    "COM_STMT_CLOSE",
	wire.ComStmtReset:    "COM_STMT_RESET",
	wire.ComSetOption:    "COM_SET_OPTION",
	wire.ComStmtFetch:    "COM_STMT_FETCH",
	wire.ComReset:        "COM_RESET_CONNECTION",
}

// latestStatement is the ID by which MariaDB's drivers refer to the statement that they have just prepared.
const latestStatement = math.MaxUint32

// errorMark precedes the code of a command's error in its description.
const errorMark = " -> error "

// decoder describes the commands of one connection. It serves only messages, so it does not follow the whole protocol.
type decoder struct {
	statements map[uint32]string // the prepared statements, by ID
	preparing  bool              // the latest statement has no ID yet
}

// describe returns a command's name and its statement on one line. A query has only its text.
func (d *decoder) describe(payload []byte) string {
	code, body := payload[0], payload[1:]
	name, known := commandNames[code]
	switch code {
	case wire.ComQuery:
		return oneLine(body)
	case wire.ComInitDB:
		return name + " " + oneLine(body)
	case wire.ComStmtPrepare:
		d.statements[latestStatement] = oneLine(body)
		d.preparing = true
		return name + " " + oneLine(body)
	case wire.ComStmtExecute, wire.ComStmtLongData, wire.ComStmtClose, wire.ComStmtReset, wire.ComStmtFetch:
		return name + " " + d.statements[(&wire.Cursor{Rest: body}).U32()]
	}
	if !known {
		return fmt.Sprintf("command %#x", code)
	}
	return name
}

// response takes the first packet of a response.
func (d *decoder) response(payload []byte) {
	if d.preparing && payload[0] == wire.MarkOK {
		d.statements[(&wire.Cursor{Rest: payload[1:]}).U32()] = d.statements[latestStatement]
	}
	d.preparing = false
}

// oneLine joins the words of a statement. It drops control characters, such as those of an empty list of query attributes.
func oneLine(text []byte) string {
	words := strings.FieldsFunc(string(text), func(r rune) bool { return unicode.IsSpace(r) || unicode.IsControl(r) })
	return strings.ToValidUTF8(strings.Join(words, " "), "?")
}

// abbreviate shortens the description of a command, and keeps the code of its error.
func abbreviate(command string, length int) string {
	text, code, failed := strings.Cut(command, errorMark)
	text = fmt.Sprintf("%.*s", length, text)
	if failed {
		return text + errorMark + code
	}
	return text
}
