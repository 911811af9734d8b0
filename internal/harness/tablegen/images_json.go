package tablegen

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"strings"
)

// jsonSizes are the sizes of literals, integers and doubles in MySQL's binary JSON, by type.
var jsonSizes = map[byte]int{4: 1, 5: 2, 6: 2, 7: 4, 8: 4, 9: 8, 10: 8, 11: 8}

const (
	jsonLastContainer = 3
	jsonOpaque        = 15
	opaqueDecimal     = 246
)

// jsonImage returns the type and bytes of each value in a binary JSON document, as text. It omits
// only details that do not affect the content: offsets, unused space and the leading zeros of
// decimals.
func jsonImage(kind byte, data cursor) string {
	if kind <= jsonLastContainer {
		return containerImage(kind, data)
	}
	if size, fixed := jsonSizes[kind]; fixed {
		return fmt.Sprintf("%d:%x", kind, data[:size])
	}
	fieldType := 0
	if kind == jsonOpaque {
		fieldType = data.number(1)
	}
	length, n := binary.Uvarint(data)
	value := data[n : n+int(length)]
	if fieldType == opaqueDecimal {
		return decimalImage(value)
	}
	return fmt.Sprintf("%d/%d:%x", kind, fieldType, value)
}

func containerImage(kind byte, data cursor) string {
	word := 2 + 2*int(kind&1)
	isObject := kind < 2
	header := data
	items := make([]string, header.number(word))
	header.take(word) // total size
	for i := 0; isObject && i < len(items); i++ {
		offset, length := header.number(word), header.number(2)
		items[i] = fmt.Sprintf("%x=", data[offset:offset+length])
	}
	for i := range items {
		itemKind, value := byte(header.number(1)), header.take(word)
		if size, fixed := jsonSizes[itemKind]; !fixed || size > word {
			value = data[value.number(word):]
		}
		items[i] += jsonImage(itemKind, value)
	}
	if isObject {
		return "{" + strings.Join(items, ",") + "}"
	}
	return "[" + strings.Join(items, ",") + "]"
}

func decimalImage(value cursor) string {
	scale, packed := value[1], bytes.Clone(value[2:])
	packed[0] ^= 0x80
	sign, padding := "+", byte(0)
	if packed[0]&0x80 != 0 { // all bits of a negative number are inverted
		sign, padding = "-", 0xff
	}
	for len(packed) > 0 && packed[0] == padding {
		packed = packed[1:]
	}
	return fmt.Sprintf("decimal/%d:%s%x", scale, sign, packed)
}
