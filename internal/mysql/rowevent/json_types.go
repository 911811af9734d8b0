package rowevent

import "slices"

// These tables give the type code that table.Row uses for each JSON value. Scalars are looked up by
// binary JSON type, and opaque values by MySQL column type.
var (
	scalarCodes = map[byte]byte{jsonDouble: '1', jsonInt16: 'A', jsonInt32: 'A', jsonInt64: 'A', jsonUint16: 'B', jsonUint32: 'B',
		jsonUint64: 'B', jsonOpaque: '9'}
	opaqueCodes = map[byte]byte{
		typeDecimal: '2', typeDate: '3', typeTime: '4', typeDateTime: '5', typeTimestamp: '6', typeBit: '8',
		typeVarchar: '7', typeVarString: '7', typeString: '7', typeTinyBlob: '7', typeBlob: '7', typeMediumBlob: '7', typeLongBlob: '7',
	}
)

func typeCode(kind byte, b []byte) byte {
	if kind == jsonOpaque && len(b) > 0 && opaqueCodes[b[0]] != 0 {
		return opaqueCodes[b[0]]
	}
	return max(scalarCodes[kind], '0')
}

// typedJSON converts a binary JSON document to the encoding that table.Row uses: its text, a zero
// byte and the type codes.
func typedJSON(b []byte) []byte {
	if len(b) == 0 {
		return []byte(formatJSON(b))
	}
	j := jsonText{budget: 32*len(b) + 64}
	j.value(b[0], b[1:], 0)
	if j.bad {
		return b
	}
	return slices.Concat([]byte(j.out.String()), []byte{0, typeCode(b[0], b[1:])}, j.memberCodes, j.elementCodes)
}
