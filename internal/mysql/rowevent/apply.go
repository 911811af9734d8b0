package rowevent

import (
	"encoding/binary"
	"encoding/hex"
	"encoding/json"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/phxsql/phxsql/internal/mysql/binlog"
	"github.com/phxsql/phxsql/internal/mysql/sqltext"
	"github.com/phxsql/phxsql/internal/mysql/wire"
)

// The flags of a row event.
const (
	rowsEnd           = 0x01 // the statement ends here
	rowsNoForeignKeys = 0x02 // neither checks nor cascades
	rowsCascades      = 0x10 // what foreign keys did has events of its own
)

// Image is one side of a Change, with what it takes to ask a server for it and to write it again.
type Image struct {
	Row   Row
	bytes []byte
	table *table
}

// Images returns what the row was before the change and after it; nil where there was none.
func (c *Change) Images() (before, after *Image) {
	if c.Before != nil {
		before = &Image{c.Before, c.before, c.table}
	}
	if c.After != nil {
		after = &Image{c.After, c.after, c.table}
	}
	return before, after
}

// Events returns the events that find a row in a server and make another one of it: a table map
// and one row. Find is nil for a row to insert, put for one to delete; both have all columns. The
// server finds a row by its primary key alone if there is one. It checks no foreign keys.
func Events(find, put *Image, serverID uint32, now time.Time) []byte {
	kind, t := binlog.UpdateRows, (*table)(nil)
	switch {
	case find == nil:
		kind, t = binlog.WriteRows, put.table
	case put == nil:
		kind, t = binlog.DeleteRows, find.table
	default:
		t = find.table
	}
	b := append([]byte(nil), t.body[:6]...)
	b = binary.LittleEndian.AppendUint16(b, rowsEnd|rowsNoForeignKeys)
	b = binary.LittleEndian.AppendUint16(b, 2) // no extra data
	b = wire.AppendLenenc(b, uint64(len(t.columns)))
	for _, side := range []*Image{find, put} {
		for i := 0; side != nil && i < len(t.columns); i += 8 {
			b = append(b, 0xff)
		}
	}
	for _, side := range []*Image{find, put} {
		if side != nil {
			b = append(b, side.bytes...)
		}
	}
	h := binlog.Header{Timestamp: uint32(now.Unix()), ServerID: serverID, Type: binlog.TableMap}
	events := binlog.AppendEvent(nil, h, t.body, 0)
	h.Type = kind
	return binlog.AppendEvent(events, h, b, 0)
}

// Column is a column as its table was when the row was written.
type Column struct {
	Name     string
	Unsigned bool
	// Collation is that of text, by its id in information_schema; 0 for other types.
	Collation uint16
	// Members are those of ENUM and SET.
	Members []string
	// Select is the expression that a server is asked for; see Same.
	Select string
}

// Columns returns the columns of the image's table.
func (m *Image) Columns() []Column {
	list := make([]Column, len(m.table.columns))
	for i := range m.table.columns {
		col := &m.table.columns[i]
		list[i] = Column{Name: col.name, Unsigned: col.unsigned && col.kind != typeYear, Select: col.selected()}
		if (col.text() || col.listed()) && col.kind != typeVector && col.collation != binaryCollation {
			list[i].Collation = col.collation
		}
		if col.listed() {
			for k := range col.members {
				list[i].Members = append(list[i].Members, col.member(k))
			}
		}
	}
	return list
}

func (col *column) selected() string {
	switch name := sqltext.Name(col.name); col.kind {
	case typeFloat:
		return "CAST(" + name + " AS DOUBLE)"
	case typeBit, typeEnum, typeSet:
		return "CAST(" + name + " AS UNSIGNED)"
	default:
		return name
	}
}

// Same reports whether a server's answer to Select of all columns is this image. Its session has
// the time zone +00:00, and character_set_results is NULL.
func (m *Image) Same(answer [][]byte) bool {
	for i := range m.Row {
		if (answer[i] == nil) != m.Row[i].Null || !m.Row[i].Null && !m.table.columns[i].same(m.Row[i], answer[i]) {
			return false
		}
	}
	return len(answer) == len(m.Row)
}

func (col *column) same(v Value, answer []byte) bool {
	switch col.kind {
	case typeFloat, typeDouble:
		got, err := strconv.ParseFloat(string(answer), 64)
		return err == nil && got == col.float(v.raw)
	case typeEnum, typeSet:
		return string(answer) == strconv.FormatUint(littleEndian(v.raw), 10)
	case typeJSON:
		return sameJSON(v.Text, string(answer))
	case typeVarchar, typeString, typeVarString, typeBlob, typeTinyBlob, typeMediumBlob, typeLongBlob, typeGeometry, typeVector:
		return string(col.padded(v.raw)) == string(answer)
	}
	return v.Text == string(answer)
}

func (col *column) float(raw []byte) float64 {
	if col.kind == typeFloat {
		return float64(math.Float32frombits(binary.LittleEndian.Uint32(raw)))
	}
	return math.Float64frombits(binary.LittleEndian.Uint64(raw))
}

// sameJSON compares documents whose numbers may be written in several ways.
func sameJSON(a, b string) bool {
	return a == b || sameTree(parseJSON(a), parseJSON(b))
}

// parseJSON returns something that equals nothing if the text is no JSON.
func parseJSON(text string) any {
	d := json.NewDecoder(strings.NewReader(text))
	d.UseNumber()
	var v any
	if d.Decode(&v) != nil {
		return math.NaN()
	}
	return v
}

func sameTree(a, b any) bool {
	switch a := a.(type) {
	case map[string]any:
		b, ok := b.(map[string]any)
		for k, v := range a {
			w, there := b[k]
			ok = ok && there && sameTree(v, w)
		}
		return ok && len(a) == len(b)
	case []any:
		b, ok := b.([]any)
		return ok && slices.EqualFunc(a, b, sameTree)
	case json.Number:
		b, ok := b.(json.Number)
		if !ok || !strings.ContainsAny(a.String(), ".e") || !strings.ContainsAny(b.String(), ".e") {
			return ok && a == b
		}
		x, err := a.Float64()
		y, err2 := b.Float64()
		return err == nil && err2 == nil && x == y
	}
	return a == b
}

// Literal returns column i as it stands in a statement to be compared with. Charset names the
// character set of a collation. It reports false for NULL, and for types that cannot be compared
// this way.
func (m *Image) Literal(i int, charset func(collation uint16) string) (string, bool) {
	col, v := &m.table.columns[i], &m.Row[i]
	if v.Null || v.Partial {
		return "", false
	}
	switch col.kind {
	case typeJSON, typeGeometry, typeVector:
		return "", false
	case typeFloat, typeDouble:
		return strconv.FormatFloat(col.float(v.raw), 'e', -1, 64), true
	case typeEnum, typeSet:
		return strconv.FormatUint(littleEndian(v.raw), 10), true
	case typeDate, typeTime, typeDateTime, typeTimestamp, typeTimestamp2, typeDateTime2, typeTime2:
		return "'" + v.Text + "'", true
	case typeVarchar, typeString, typeVarString, typeBlob, typeTinyBlob, typeMediumBlob, typeLongBlob:
		text := "x'" + hex.EncodeToString(col.padded(v.raw)) + "'"
		if col.collation == binaryCollation {
			return text, true
		}
		set := charset(col.collation)
		return "_" + set + " " + text, set != ""
	}
	return v.Text, true
}

// Size is how many bytes the images of the row have.
func (c *Change) Size() int { return len(c.before) + len(c.after) }
