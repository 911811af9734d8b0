package queryevent

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"strings"
	"time"

	"github.com/phxsql/phxsql/internal/mysql/binlog"
	"github.com/phxsql/phxsql/internal/sql/charset"
	"github.com/phxsql/phxsql/internal/sql/sqltext"
)

// utf8mb4General is the ID of utf8mb4_general_ci, which every supported server has.
const utf8mb4General = 45

// Session holds the settings with which a replica executes a statement.
type Session struct {
	Schema   string
	SQLMode  uint64
	TimeZone string
	// Client and Collation are collation IDs; 0 stands for utf8mb4.
	Client, Collation uint16
	// Effective marks the statement as one that has changed something, by adding the status
	// variable Q_DDL_LOGGED_WITH_XID. A server logs this variable if atomic DDL has committed in
	// the storage engine. It omits the variable if a statement has changed nothing, such as CREATE
	// EVENT IF NOT EXISTS for an existing scheduled event. ReadEventChange therefore ignores
	// statements without the variable.
	Effective bool
}

// AppendIn appends a query event for a statement that runs in the given session. Schema and
// TimeZone must be shorter than 256 bytes.
func AppendIn(b []byte, s Session, sql string, serverID uint32, now time.Time) []byte {
	le := binary.LittleEndian
	status := le.AppendUint32([]byte{statusOptions}, 0)
	status = le.AppendUint64(append(status, statusSQLMode), s.SQLMode)
	status = le.AppendUint16(append(status, statusCharset), cmp.Or(s.Client, utf8mb4General))
	status = le.AppendUint16(le.AppendUint16(status, cmp.Or(s.Collation, utf8mb4General)), utf8mb4General)
	if s.TimeZone != "" {
		status = append(append(status, statusTimeZone, byte(len(s.TimeZone))), s.TimeZone...)
	}
	if s.Effective {
		status = le.AppendUint64(append(status, statusXID), 1)
	}
	body := make([]byte, queryFixed)
	body[8] = byte(len(s.Schema))
	le.PutUint16(body[11:], uint16(len(status)))
	body = append(append(append(append(body, status...), s.Schema...), 0), sql...)
	return binlog.AppendEvent(b, binlog.Header{Timestamp: uint32(now.Unix()), Type: binlog.Query, ServerID: serverID}, body, 0)
}

// The functions below take a complete query event that Parse accepts.

// ErrorCode returns the error with which the statement ended on the server that logged it, or 0.
func ErrorCode(event []byte) uint16 { return binary.LittleEndian.Uint16(event[binlog.HeaderSize+9:]) }

// WithText returns a copy of the event with its statement replaced by text, which must be in the
// same character set. The copy has error code 0, so the statement is expected to succeed.
func WithText(event []byte, text string) []byte { return replaceText(event, text, false) }

// WithUTF8Text is like WithText, but the new statement is in UTF-8, regardless of the client's
// original character set.
func WithUTF8Text(event []byte, text string) []byte { return replaceText(event, text, true) }

func replaceText(event binlog.Event, text string, utf8 bool) []byte {
	old := event.Body()
	body := append(append([]byte(nil), old[:len(old)-len(queryBytes(old))]...), text...)
	binary.LittleEndian.PutUint16(body[9:], 0)
	if st := readStatus(body); utf8 && st.client != nil && !charset.IsASCII(text) {
		binary.LittleEndian.PutUint16(st.client, utf8mb4General)
	}
	return binlog.AppendEvent(nil, event.Header(), body, 0)
}

// WithZeroDatesAllowed returns a copy of the event, with NO_ZERO_DATE and NO_ZERO_IN_DATE removed
// from its sql_mode.
func WithZeroDatesAllowed(event binlog.Event) []byte {
	const noZeroDates = 3 << 23
	body := bytes.Clone(event.Body())
	if st := readStatus(body); st.sqlModeAt != nil {
		binary.LittleEndian.PutUint64(st.sqlModeAt, st.sqlMode&^noZeroDates)
	}
	return binlog.AppendEvent(nil, event.Header(), body, 0)
}

// ToUTF8 converts a part of the statement from the client's character set to UTF-8. Bytes that it
// cannot convert become U+FFFD.
func (q Query) ToUTF8(text string) string {
	var st queryStatus
	if q.Collation != 0 {
		st.client = binary.LittleEndian.AppendUint16(nil, q.Collation)
	}
	if s, ok := st.utf8Of(text); ok {
		return s
	}
	return strings.ToValidUTF8(text, "\uFFFD")
}

// InUTF8 returns the whole text in UTF-8, and the mode in which to read it. If the text cannot be
// converted, it returns the statement's own text and mode. That includes swe7, which has letters in
// place of characters of SQL's syntax.
func (q Query) InUTF8() (string, sqltext.Mode) {
	if set := charset.ByCollation(q.Collation); set != nil && set.ExtendsASCII() && !charset.IsUTF8(q.Collation) {
		if text, ok := set.Decode(q.Text); ok {
			q.Text, q.Mode.Encoding = text, sqltext.UTF8
		}
	}
	return q.Text, q.Mode
}
