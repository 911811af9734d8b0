package queryevent

import (
	"bytes"
	"encoding/binary"
	"errors"

	"github.com/phxsql/phxsql/internal/mysql/binlog"
	"github.com/phxsql/phxsql/internal/sql/charset"
)

// ErrUnconvertible means that no query event makes a replica store what a statement has stored.
var ErrUnconvertible = errors.New("the statement cannot be replicated in the client's character set")

// RepairText returns a copy of a query event with which a replica stores exactly what the server
// that logged it has stored. It returns nil if the event needs no repair, or is not an intact query
// event. The copy of an event inside a transaction, such as SAVEPOINT, has the original's size.
//
// A server logs most statements as the client sent them. It generates others, wholly or partly,
// and the generated text has two defects. It is in UTF-8, although the event declares the client's
// character set (MySQL bug 59124). And it can have backslash escapes, although sql_mode disables
// them. There are two repairs:
//
//   - A wholly generated statement is declared as what it is; see generated.go.
//   - A view or stored program keeps the client's character set as a part of its definition. Its
//     generated parts are therefore converted to that character set; see definition.go.
func RepairText(b []byte) (binlog.Event, error) {
	event, ok := First(b)
	if !ok || len(event) != len(b) || !mayBeGenerated(queryBytes(event.Body())) || !binlog.Verify(event) {
		return nil, nil
	}
	body := bytes.Clone(event.Body())
	st, text := readStatus(body), string(queryBytes(body))
	if st.client == nil {
		return nil, nil
	}
	var err error
	repaired, generated := repairGenerated(text, st)
	if !generated {
		repaired, err = repairDefinition(text, st)
	}
	body = append(body[:len(body)-len(text)], repaired...)
	if err != nil || bytes.Equal(body, event.Body()) {
		return nil, err
	}
	if len(repaired) != len(text) {
		return binlog.AppendEvent(nil, event.Header(), body, 0), nil
	}
	event = bytes.Clone(event) // keeps the position
	copy(event.Body(), body)
	event.UpdateChecksum()
	return event, nil
}

// mayBeGenerated reports whether a text begins like one that the server has generated.
func mayBeGenerated(text []byte) bool {
	for _, verb := range [...]string{"CREATE ", "ALTER ", "GRANT ", "DROP EVENT ", "SAVEPOINT ", "ROLLBACK TO "} {
		if len(text) > len(verb) && string(text[:len(verb)]) == verb {
			return true
		}
	}
	return false
}

// utf8Of converts a name from the client's character set to UTF-8. It reports false if the name
// cannot be converted.
func (st queryStatus) utf8Of(name string) (string, bool) {
	if set := setOf(st.client); set != nil && !st.isUTF8() {
		return set.Decode(name)
	}
	return name, st.readable(name)
}

// setOf returns the character set of a collation ID within an event, or nil if it is absent or
// unknown.
func setOf(collation []byte) *charset.Set {
	if collation == nil {
		return nil
	}
	return charset.ByCollation(binary.LittleEndian.Uint16(collation))
}
