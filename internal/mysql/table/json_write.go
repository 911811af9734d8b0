package table

import (
	"bytes"
	"encoding/base64"
	"fmt"
	"math"
	"math/big"
	"strconv"
	"strings"
)

// parsedCode returns the type code that the value would have if the server parsed it from JSON
// text.
func (v *jsonValue) parsedCode() byte {
	if first := v.text[0]; first != '-' && (first < '0' || first > '9') {
		return jsonAsText
	}
	if bytes.ContainsAny(v.text, ".e") {
		return jsonDouble
	}
	if v.text[0] != '-' {
		if n, _ := strconv.ParseUint(string(v.text), 10, 64); n > math.MaxUint32 {
			return jsonUnsigned
		}
	}
	return jsonSigned
}

func (v *jsonValue) typeCode() byte {
	if v.code == jsonAsText {
		return v.parsedCode()
	}
	return v.code
}

// roundTripsAsText reports whether the server gets exactly the same value by parsing the value's
// text. The server's JSON parser rounds correctly only for numbers with up to 15 digits and no
// exponent.
func (v *jsonValue) roundTripsAsText() bool {
	for i := range v.children {
		if !v.children[i].roundTripsAsText() {
			return false
		}
	}
	code := v.typeCode()
	if code == jsonDouble && (len(v.text) > 16 || bytes.ContainsRune(v.text, 'e')) {
		return false
	}
	return code == v.parsedCode()
}

// document appends an SQL expression that recreates a JSON value from a Row exactly.
func (b *statement) document(v []byte) error {
	root, err := parseDocument(v)
	if err != nil {
		return err
	}
	b.add("CAST(")
	defer b.add(" AS JSON)")
	return b.jsonValue(root)
}

func (b *statement) jsonValue(v *jsonValue) error {
	plain := len(v.children) == 0 && v.typeCode() == jsonAsText
	switch {
	case plain || (!b.canonical && v.roundTripsAsText()):
		b.add("CAST(")
		b.utf8(v.text)
		b.add(" AS JSON)")
		return nil
	case v.text[0] == '{':
		return b.jsonContainer("JSON_OBJECT(", v.children)
	case v.text[0] == '[':
		return b.jsonContainer("JSON_ARRAY(", v.children)
	}
	return b.jsonScalar(v.typeCode(), bytes.Trim(v.text, `"`))
}

func (b *statement) jsonContainer(function string, children []jsonValue) error {
	b.add(function)
	for i := range children {
		if i > 0 {
			b.add(",")
		}
		if key := children[i].key; key != nil {
			b.add("JSON_UNQUOTE(")
			b.utf8(key)
			b.add("),")
		}
		if err := b.jsonValue(&children[i]); err != nil {
			return err
		}
	}
	b.add(")")
	return nil
}

var castTypes = map[byte]string{jsonDate: "DATE", jsonTime: "TIME(6)", jsonDateTime: "DATETIME(6)", jsonSigned: "SIGNED", jsonUnsigned: "UNSIGNED"}

func (b *statement) jsonScalar(code byte, text []byte) error {
	switch code {
	case jsonDouble:
		return b.double(text)
	case jsonDecimal:
		if !bytes.ContainsRune(text, '.') {
			defer b.add(".") // makes the literal a DECIMAL
		}
		return b.number(text)
	case jsonSigned, jsonUnsigned:
		b.add("CAST(")
		defer b.add(" AS ", castTypes[code], ")")
		return b.number(text)
	case jsonDate, jsonTime, jsonDateTime:
		b.add("CAST(")
		defer b.add(" AS ", castTypes[code], ")")
		return b.temporal(text, "")
	case jsonTimestamp:
		b.throughColumn("TIMESTAMP(6)", func() { b.utf8(text) })
		return nil
	case jsonBlob, jsonBit, jsonOpaque:
		return b.jsonBinary(string(text))
	}
	return fmt.Errorf("unknown JSON type code %q", code)
}

// throughColumn appends an expression that converts a value to columnType by way of a JSON_TABLE
// column. It is used for types that CAST does not support.
func (b *statement) throughColumn(columnType string, value func()) {
	b.add("(SELECT CAST(v AS JSON) FROM JSON_TABLE(JSON_ARRAY(")
	value()
	b.add("), '$[0]' COLUMNS (v ", columnType, " PATH '$' ERROR ON ERROR)) t)")
}

var blobTypes = map[string]string{"249": "TINYBLOB", "250": "MEDIUMBLOB", "251": "LONGBLOB", "252": "BLOB"}

// jsonBinary appends an expression for a binary value inside a JSON document. The server prints
// such a value as base64:typeN:DATA, where N is the protocol's type code for the column that the
// value came from.
func (b *statement) jsonBinary(text string) error {
	fieldType, encoded, _ := strings.Cut(strings.TrimPrefix(text, "base64:type"), ":")
	data, err := base64.StdEncoding.DecodeString(strings.ReplaceAll(encoded, `\n`, ""))
	switch {
	case err != nil:
		return fmt.Errorf("decode a binary string in a JSON document: %w", err)
	case fieldType == "15":
		b.add("x'", fmt.Sprintf("%x", data), "'") // use a literal, because a statement parameter would get a different JSON type
	case fieldType == "16" && (len(data) == 0 || len(data) > 8): // reject a BIT value of invalid length, which MySQL 5.7 can create from a hexadecimal literal
		return fmt.Errorf("a JSON document holds a BIT value of %d bytes", len(data))
	case fieldType == "16":
		b.throughColumn(fmt.Sprintf("BIT(%d)", 8*len(data)), func() { b.add(new(big.Int).SetBytes(data).String()) })
	case fieldType == "254":
		b.throughColumn(fmt.Sprintf("BINARY(%d)", len(data)), func() { b.binary(data) })
	case blobTypes[fieldType] != "":
		b.throughColumn(blobTypes[fieldType], func() { b.binary(data) })
	default:
		return fmt.Errorf("a JSON document holds an opaque value of type %.10q", fieldType)
	}
	return nil
}
