package queryevent

import (
	"bytes"
	"encoding/binary"
	"math"
	"unicode/utf8"

	"github.com/phxsql/phxsql/internal/sql/charset"
	"github.com/phxsql/phxsql/internal/sql/sqltext"
)

// Each status variable of a query event starts with its type, which determines the length of its
// value. With a few exceptions, the variables appear in ascending order of type. Source:
// Query_event in MySQL's libs/mysql/binlog/event/statement_events.h.
const (
	statusSQLMode   = 1  // u64
	statusCharset   = 4  // u16 collations of the client, connection and server
	statusTimeZone  = 5  // length u8, text
	statusCatalog   = 6  // length u8, text
	statusInvoker   = 11 // length u8 and text, for the user and then the host
	statusDatabases = 12 // count u8, NUL-terminated names; no names if the count is above 16
	statusXID       = 17 // u64: the statement is a transaction in the storage engine

	statusOptions           = 0  // u32 option bits
	statusAutoIncrement     = 3  // u16 increment, u16 offset
	statusUpdatedTables     = 9  // u64: which tables of an UPDATE statement are changed
	statusMicroseconds      = 13 // u24: microseconds of the start time
	statusExplicitDefaults  = 16 // u8
	statusUTF8MB4Collation  = 18 // u16
	statusRequirePrimaryKey = 19 // u8
	statusDefaultEncryption = 20 // u8
)

// statusSizes holds the value sizes of the fixed-length status variables.
var statusSizes = map[byte]int{
	statusOptions: 4, statusSQLMode: 8, statusAutoIncrement: 4, statusCharset: 6, 7: 2, 8: 2, statusUpdatedTables: 8, 10: 4, statusMicroseconds: 3,
	statusExplicitDefaults: 1, statusXID: 8, statusUTF8MB4Collation: 2, statusRequirePrimaryKey: 1, statusDefaultEncryption: 1,
}

const maxStatusDatabases = 16

// optionAutoIsNull is the bit of statusOptions for sql_auto_is_null.
const optionAutoIsNull = 1 << 14

// queryStatus holds the status variables that this package needs.
type queryStatus struct {
	sqlMode   uint64
	sqlModeAt []byte // the bytes of sql_mode within the event; nil if absent
	effective bool   // the statement was committed in the storage engine (atomic DDL), so it was not a no-op
	client    []byte // the client's u16 collation ID within the event; nil if absent
	// connection is like client, for collation_connection.
	connection []byte
	options    uint32
	invoker    []byte // the value of statusInvoker, which is the account that CURRENT_USER stands for; nil if absent
}

// readStatus reads the status variables of a query event. The body must be complete up to the start
// of the SQL text. Reading stops at the first unknown variable.
func readStatus(body []byte) queryStatus {
	var st queryStatus
	b := body[queryFixed : queryFixed+int(binary.LittleEndian.Uint16(body[11:]))]
	for len(b) > 0 {
		kind := b[0]
		n := statusSize(b)
		if n == 0 || n > len(b) {
			return st
		}
		switch kind {
		case statusSQLMode:
			st.sqlMode, st.sqlModeAt = binary.LittleEndian.Uint64(b[1:]), b[1:n]
		case statusCharset:
			st.client, st.connection = b[1:3], b[3:5]
		case statusOptions:
			st.options = binary.LittleEndian.Uint32(b[1:])
		case statusInvoker:
			st.invoker = b[1:n]
		case statusXID:
			st.effective = true
		}
		b = b[n:]
	}
	return st
}

// statusSize returns the size of the first variable in b, including its type byte, or 0 if the size
// is unknown.
func statusSize(b []byte) int {
	text := func(at int) int { // returns the end of a length-prefixed string
		if at == 0 || at >= len(b) {
			return 0
		}
		return at + 1 + int(b[at])
	}
	switch b[0] {
	case statusTimeZone, statusCatalog:
		return text(1)
	case statusInvoker:
		return text(text(1))
	case statusDatabases:
		if len(b) < 2 {
			return 0
		}
		if b[1] > maxStatusDatabases {
			return 2
		}
		at := 2
		for range b[1] {
			end := bytes.IndexByte(b[at:], 0)
			if end < 0 {
				return 0
			}
			at += end + 1
		}
		return at
	}
	if n, ok := statusSizes[b[0]]; ok {
		return 1 + n
	}
	return 0
}

// The bits of sql_mode that affect the lexer.
const (
	modeANSIQuotes         = 1 << 2
	modeNoBackslashEscapes = 1 << 20
)

// mode returns the lexer settings for the logged statement. With these settings, the lexer reads
// the content of every executable comment (/*!80000 ... */), regardless of the version number. That
// is correct, because the logged text contains only executable comments that the server has
// executed. The server turns the ones that it has skipped into ordinary comments.
func (st queryStatus) mode() sqltext.Mode {
	m := sqltext.Mode{ANSIQuotes: st.sqlMode&modeANSIQuotes != 0, NoBackslashEscapes: st.sqlMode&modeNoBackslashEscapes != 0, Version: math.MaxInt32}
	if st.client != nil {
		m.Encoding = sqltext.EncodingOfCollation(binary.LittleEndian.Uint16(st.client))
	}
	return m
}

// readable reports whether a name can be used as UTF-8 without conversion. That is the case if the
// name is ASCII, or if it is valid UTF-8 from a client whose character set is UTF-8.
func (st queryStatus) readable(name string) bool {
	return charset.IsASCII(name) || (utf8.ValidString(name) && st.isUTF8())
}

// isUTF8 reports whether the client's character set is utf8mb3 or utf8mb4, according to the logged
// collation ID.
func (st queryStatus) isUTF8() bool {
	return st.client != nil && charset.IsUTF8(binary.LittleEndian.Uint16(st.client))
}
