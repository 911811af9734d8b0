package queryevent

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"fmt"
	"hash/crc32"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/phxsql/phxsql/internal/mysql/binlog"
	"github.com/phxsql/phxsql/internal/mysql/gtid"
	"github.com/phxsql/phxsql/internal/sql/sqltext"
)

// Execution describes one execution of a DDL statement: the SQL text, and the session state that a
// query event passes to a replica.
type Execution struct {
	Text    []byte `json:"text"` // in the client's character set
	Schema  string `json:"schema,omitempty"`
	Session uint32 `json:"session"` // pseudo_thread_id
	Started int64  `json:"started"` // microseconds since 1970

	SQLMode  uint64 `json:"sql_mode"`
	TimeZone string `json:"time_zone"`
	// Collations are the IDs for character_set_client, collation_connection, collation_server and
	// default_collation_for_utf8mb4.
	Collations [4]uint16 `json:"collations"`
	// ClientCollations lists all collations of character_set_client. A query event identifies the
	// client's character set by a collation ID, which can be any of these. The Difference method
	// accepts all of them, because only the character set affects the statement.
	ClientCollations []uint16 `json:"client_collations,omitempty"`
	// AutoIncrement is auto_increment_increment and auto_increment_offset.
	AutoIncrement [2]uint16 `json:"auto_increment"`

	AutoIsNull        bool `json:"sql_auto_is_null,omitempty"`
	ForeignKeyChecks  bool `json:"foreign_key_checks,omitempty"`
	UniqueChecks      bool `json:"unique_checks,omitempty"`
	ExplicitDefaults  bool `json:"explicit_defaults_for_timestamp,omitempty"`
	RequirePrimaryKey bool `json:"sql_require_primary_key,omitempty"`
	DefaultEncryption bool `json:"default_table_encryption,omitempty"`
}

// sqlModeBits maps each SQL mode to its bit position in the sql_mode field of a query event.
var sqlModeBits = map[string]int{
	"REAL_AS_FLOAT": 0, "PIPES_AS_CONCAT": 1, "ANSI_QUOTES": 2, "IGNORE_SPACE": 3, "ONLY_FULL_GROUP_BY": 5,
	"NO_UNSIGNED_SUBTRACTION": 6, "NO_DIR_IN_CREATE": 7, "ANSI": 18, "NO_AUTO_VALUE_ON_ZERO": 19,
	"NO_BACKSLASH_ESCAPES": 20, "STRICT_TRANS_TABLES": 21, "STRICT_ALL_TABLES": 22, "NO_ZERO_IN_DATE": 23,
	"NO_ZERO_DATE": 24, "ALLOW_INVALID_DATES": 25, "ERROR_FOR_DIVISION_BY_ZERO": 26, "TRADITIONAL": 27,
	"HIGH_NOT_PRECEDENCE": 29, "NO_ENGINE_SUBSTITUTION": 30, "PAD_CHAR_TO_FULL_LENGTH": 31,
	"TIME_TRUNCATE_FRACTIONAL": 32, "INTERPRET_UTF8_AS_UTF8MB4": 33,
}

// ParseSQLMode converts the text of sql_mode, as the server prints it, to the bit mask for
// Execution.SQLMode.
func ParseSQLMode(value string) (uint64, error) {
	var bits uint64
	for name := range strings.FieldsFuncSeq(value, func(r rune) bool { return r == ',' }) {
		bit, known := sqlModeBits[name]
		if !known {
			return 0, fmt.Errorf("parse sql_mode: unknown mode %q", name)
		}
		bits |= 1 << bit
	}
	return bits, nil
}

// Mode returns the mode in which the server reads Text.
func (e *Execution) Mode() sqltext.Mode {
	st := queryStatus{sqlMode: e.SQLMode, client: binary.LittleEndian.AppendUint16(nil, e.Collations[0])}
	return st.mode()
}

// Validate returns an error if the execution cannot be encoded in a query event.
func (e *Execution) Validate() error {
	if len(e.Schema) > math.MaxUint8 || len(e.TimeZone) > math.MaxUint8 || e.Started < 0 || e.Started/1e6 > math.MaxUint32 {
		return fmt.Errorf("build query event: schema, time zone or start time is out of range: %w", binlog.ErrMalformed)
	}
	return nil
}

// setting is a status variable of a query event.
type setting struct {
	kind  byte
	value []byte
	// onUse means that the server logs the variable only if the statement depends on it.
	onUse bool
}

func (e *Execution) settings() []setting {
	le := binary.LittleEndian
	bit := func(set bool, n int) uint32 {
		if set {
			return 1 << n
		}
		return 0
	}
	flag := func(set bool) []byte { return []byte{byte(bit(set, 0))} }
	numbers := func(list ...uint16) (b []byte) {
		for _, n := range list {
			b = le.AppendUint16(b, n)
		}
		return b
	}
	list := []setting{
		{kind: statusOptions, value: le.AppendUint32(nil, bit(e.AutoIsNull, 14)|bit(!e.ForeignKeyChecks, 26)|bit(!e.UniqueChecks, 27))},
		{kind: statusSQLMode, value: le.AppendUint64(nil, e.SQLMode)},
		{kind: statusCatalog, value: []byte("\x03std")},
		{kind: statusCharset, value: numbers(e.Collations[:3]...)},
		{kind: statusTimeZone, value: append([]byte{byte(len(e.TimeZone))}, e.TimeZone...), onUse: true},
		{kind: statusMicroseconds, value: le.AppendUint32(nil, uint32(e.Started%1e6))[:3], onUse: true},
		{kind: statusExplicitDefaults, value: flag(e.ExplicitDefaults), onUse: true},
		{kind: statusUTF8MB4Collation, value: numbers(e.Collations[3])},
		{kind: statusRequirePrimaryKey, value: flag(e.RequirePrimaryKey), onUse: true},
		{kind: statusDefaultEncryption, value: flag(e.DefaultEncryption), onUse: true},
	}
	if e.AutoIncrement != [2]uint16{1, 1} {
		list = append(list, setting{kind: statusAutoIncrement, value: numbers(e.AutoIncrement[:]...)})
	}
	return list
}

// Transaction builds the binary log events that make a replica execute the statement. The GTID g
// must have no tag, and e must have passed Validate.
func (e *Execution) Transaction(g gtid.GTID, serverID uint32) []byte {
	le := binary.LittleEndian
	var status []byte
	for _, s := range e.settings() {
		status = append(append(status, s.kind), s.value...)
	}
	status = le.AppendUint64(append(status, statusXID), 1) // marks atomic DDL; the number is not used
	body := make([]byte, queryFixed)
	le.PutUint32(body, e.Session)
	body[8] = byte(len(e.Schema))
	le.PutUint16(body[11:], uint16(len(status)))
	body = append(append(append(append(body, status...), e.Schema...), 0), e.Text...)

	header := binlog.Header{Timestamp: uint32(e.Started / 1e6), Type: binlog.Query, ServerID: serverID}
	t := binlog.Transaction{GTID: g, SequenceNumber: 1}
	for { // repeat until the transaction length is stable, because the length includes its own variable-size field
		at := uint32(binlog.MagicSize)
		b := binlog.AppendGTID(nil, t, serverID, time.UnixMicro(e.Started), at)
		b = binlog.AppendEvent(b, header, body, at+uint32(len(b)))
		if t.Length == uint64(len(b)) {
			return b
		}
		t.Length = uint64(len(b))
	}
}

// Origin identifies a statement by its session, the second in which it started, and a checksum of
// its text.
type Origin struct{ Session, Second, Text uint32 }

// Origin returns the Origin that this execution's statement has when it appears in the binary log.
func (e *Execution) Origin() Origin {
	return Origin{e.Session, uint32(e.Started / 1e6), crc32.ChecksumIEEE(e.Text)}
}

// Logged is a transaction of the binary log that consists of one statement.
type Logged struct {
	Origin Origin
	query  Query
	body   []byte
}

// ParseLogged parses a transaction that consists of one statement. The result shares memory with
// events.
func ParseLogged(events []byte) (Logged, bool) {
	event, rest, err := binlog.Cut(binlog.AfterGTID(events))
	query, ok := Parse(event)
	if err != nil || !ok || len(rest) > 0 {
		return Logged{}, false
	}
	origin := Origin{Connection(event), event.Header().Timestamp, crc32.ChecksumIEEE([]byte(query.Text))}
	return Logged{Origin: origin, query: query, body: event.Body()}, true
}

// Difference compares a statement in the binary log with e, which describes the same statement as
// it was observed while it ran. It returns the name of the first property that differs, such as
// "sql_mode".
//
// The result is "" if no property differs. Executing e on a replica then has the same effect as
// applying the query event, provided that the replica also sets the session variables that
// WithVariables has attached to the event.
func (l Logged) Difference(e *Execution) string {
	switch {
	case l.query.Text != string(e.Text):
		return "text"
	case l.Origin != e.Origin():
		return "session or start time"
	case l.query.Schema != e.Schema:
		return "default schema"
	case binary.LittleEndian.Uint16(l.body[9:]) != 0:
		return "error code"
	}
	logged := map[byte][]byte{}
	own, _ := cutVariables(l.body[queryFixed:][:binary.LittleEndian.Uint16(l.body[11:])])
	for b := own; len(b) > 0; {
		n := statusSize(b)
		if n == 0 || n > len(b) {
			return statusName(b[0])
		}
		logged[b[0]], b = b[1:n], b[n:]
	}
	if logged[statusXID] == nil {
		return "atomicity"
	}
	if v := logged[statusCharset]; v != nil && slices.Contains(e.ClientCollations, binary.LittleEndian.Uint16(v)) {
		logged[statusCharset] = append(binary.LittleEndian.AppendUint16(nil, e.Collations[0]), v[2:]...)
	}
	// Ignore NO_AUTO_VALUE_ON_ZERO if it was observed in the running session but is absent from the
	// logged sql_mode. The server temporarily adds that mode while ALTER TABLE copies an
	// AUTO_INCREMENT column, and removes it before it logs the statement. The mode affects only how
	// the rows are copied.
	if bytes.Equal(logged[statusSQLMode], binary.LittleEndian.AppendUint64(nil, e.SQLMode&^(1<<sqlModeBits["NO_AUTO_VALUE_ON_ZERO"]))) {
		logged[statusSQLMode] = binary.LittleEndian.AppendUint64(nil, e.SQLMode)
	}
	delete(logged, statusXID)
	delete(logged, statusDatabases) // ignore the list of updated databases: it is only a scheduling hint, and does not affect the result
	for _, s := range e.settings() {
		value, present := logged[s.kind]
		if (present || !s.onUse) && !bytes.Equal(value, s.value) {
			return statusName(s.kind)
		}
		delete(logged, s.kind)
	}
	for kind := range logged {
		return statusName(kind)
	}
	return ""
}

var statusNames = map[byte]string{
	statusOptions: "foreign_key_checks, unique_checks or sql_auto_is_null", statusSQLMode: "sql_mode", statusCharset: "character set",
	statusTimeZone: "time_zone", statusMicroseconds: "start time", statusExplicitDefaults: "explicit_defaults_for_timestamp",
	statusUTF8MB4Collation: "default_collation_for_utf8mb4", statusRequirePrimaryKey: "sql_require_primary_key",
	statusDefaultEncryption: "default_table_encryption", statusAutoIncrement: "auto_increment_increment or auto_increment_offset",
}

func statusName(kind byte) string {
	return cmp.Or(statusNames[kind], fmt.Sprintf("status variable %d", kind))
}
