package table

import (
	"bytes"
	"errors"
	"fmt"
	"strings"

	"github.com/phxsql/phxsql/internal/sql/sqltext"
)

// The text of a JSON document does not distinguish a DECIMAL from a DOUBLE, or a DATE from a string. A Row
// therefore holds one type code per value after the text:
//
//	+------+------+----------+--------------------+---------------------+
//	| text | 0x00 | the root | all object members | all array elements  |
//	+------+------+----------+--------------------+---------------------+
//
// Object members and array elements are in the order of the paths $**.* and $**[*]: containers in
// preorder, and all children of one container together. If there are no codes, the text determines
// all types.
var typesSeparator = []byte{0}

// These lists define the type codes. A value's code is the position of its JSON_TYPE in the list,
// as a hexadecimal digit.
const (
	scalarTypes  = "'DOUBLE', 'DECIMAL', 'DATE', 'TIME', 'DATETIME', 'TIMESTAMP', 'BLOB', 'BIT', 'OPAQUE'"
	integerTypes = ", 'INTEGER', 'UNSIGNED INTEGER'"
)

const (
	jsonAsText    = '0'
	jsonDouble    = '1'
	jsonDecimal   = '2'
	jsonDate      = '3'
	jsonTime      = '4'
	jsonDateTime  = '5'
	jsonTimestamp = '6'
	jsonBlob      = '7'
	jsonBit       = '8'
	jsonOpaque    = '9'
	jsonSigned    = 'A'
	jsonUnsigned  = 'B'
)

// maxJSONDepth is MySQL's limit on the nesting depth of a JSON document.
const maxJSONDepth = 100

var descendantPaths = []string{"'$**.*'", "'$**[*]'"}

func typeCode(value, types string) string {
	return "HEX(FIELD(JSON_TYPE(" + value + "), " + types + "))"
}

// jsonTypes returns the expression for the type codes of a JSON column.
func (d Definition) jsonTypes(c Column) string {
	name := sqltext.Name(c.Name)
	if strings.HasPrefix(d.Version, "5.") {
		return jsonTypes57(name, sqltext.ParseVersion(d.Version))
	}
	const types = scalarTypes + integerTypes
	parts := []string{typeCode(name, types)}
	for _, path := range descendantPaths {
		parts = append(parts, "(SELECT GROUP_CONCAT("+typeCode("phxsql_value", types)+" SEPARATOR '') FROM JSON_TABLE("+
			name+", "+path+" COLUMNS (phxsql_value JSON PATH '$')) phxsql_values)")
	}
	return "CONCAT_WS('', " + strings.Join(parts, ", ") + ")"
}

// jsonValue is a node in the tree of a parsed JSON document.
type jsonValue struct {
	key      []byte // the member name, including its quotes; nil unless the value is an object member
	text     []byte // the value's JSON text; never empty
	code     byte
	children []jsonValue
}

var errJSONSyntax = errors.New("malformed JSON text")

// parseDocument parses a JSON value in the format of a Row: the text, followed by the type codes.
func parseDocument(v []byte) (*jsonValue, error) {
	text, codes, _ := bytes.Cut(v, typesSeparator)
	p := jsonParser{rest: text}
	root, ok := p.value(0)
	if !ok || len(p.rest) > 0 {
		return nil, errJSONSyntax
	}
	if len(codes) == 0 {
		return &root, nil
	}
	if len(codes) != p.values {
		return nil, fmt.Errorf("the server reported the types of %d of the %d values in a JSON document", len(codes), p.values)
	}
	root.code = codes[0]
	root.assignCodes('[', root.assignCodes('{', codes[1:]))
	return &root, nil
}

// assignCodes gives type codes to the document's object members, at every depth, if the parameter
// "container" is '{'. If it is '[', assignCodes gives them to the array elements. It takes the
// codes from the start of the given list, and returns the unused ones.
func (v *jsonValue) assignCodes(container byte, codes []byte) []byte {
	if v.text[0] == container {
		for i := range v.children {
			v.children[i].code, codes = codes[0], codes[1:]
		}
	}
	for i := range v.children {
		codes = v.children[i].assignCodes(container, codes)
	}
	return codes
}

// jsonParser splits JSON as the server prints it. Unlike encoding/json, it keeps the order of
// members and the bytes of every value.
type jsonParser struct {
	rest   []byte
	values int
}

func (p *jsonParser) skip(prefix string) (found bool) {
	p.rest, found = bytes.CutPrefix(p.rest, []byte(prefix))
	return found
}

func (p *jsonParser) value(depth int) (v jsonValue, ok bool) {
	start := p.rest
	switch {
	case depth > maxJSONDepth:
	case p.skip("{"):
		v.children, ok = p.children("}", depth+1)
	case p.skip("["):
		v.children, ok = p.children("]", depth+1)
	case p.quoted() != nil:
		ok = true
	default:
		p.rest = bytes.TrimLeft(p.rest, "0123456789+-.aeflnrstu") // a number, true, false or null
		ok = len(p.rest) < len(start)
	}
	p.values++
	v.text, v.code = start[:len(start)-len(p.rest)], jsonAsText
	return v, ok
}

func (p *jsonParser) children(end string, depth int) (list []jsonValue, ok bool) {
	for !p.skip(end) {
		if len(list) > 0 && !p.skip(", ") {
			return nil, false
		}
		var key []byte
		if end == "}" {
			if key = p.quoted(); key == nil || !p.skip(": ") {
				return nil, false
			}
		}
		child, ok := p.value(depth)
		if !ok {
			return nil, false
		}
		child.key = key
		list = append(list, child)
	}
	return list, true
}

// quoted consumes a JSON string and returns it with its quotes. It returns nil if no complete
// string comes next.
func (p *jsonParser) quoted() []byte {
	text := p.rest
	for i := 1; i < len(text) && text[0] == '"'; i++ {
		switch text[i] {
		case '\\':
			i++
		case '"':
			p.rest = text[i+1:]
			return text[:i+1]
		}
	}
	return nil
}
