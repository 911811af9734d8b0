package tablegen

import (
	"fmt"
	"math"
	"math/rand/v2"
	"strconv"
	"strings"
)

// dataType is a column type with its test values, which are SQL expressions. A test value may be
// out of range for the type. The server then stores the nearest valid value, or a special value
// such as the zero date.
type dataType struct {
	sqlType   string
	value     func(*rand.Rand) string
	similar   [][2]string // pairs of values that are easily confused
	defaults  string
	derived   string // the type and expression of a generated column derived from this column; %s stands for this column's name
	indexable bool
	prefix    string // the length of an index prefix, in parentheses
	spatial   bool
}

var dataTypes = []func(*rand.Rand) dataType{
	integerType, decimalType, floatType, floatType, bitType, temporalType, temporalType, stringType, stringType, stringType,
	enumType, setType, jsonType, jsonType, spatialType, vectorType,
}

func oneOf(values ...string) func(*rand.Rand) string {
	return func(r *rand.Rand) string { return pick(r, values...) }
}

func integer(r *rand.Rand) string {
	return pick(r, "0", "-1", "-9223372036854775808", "18446744073709551615", strconv.Itoa(r.IntN(128)), strconv.FormatUint(r.Uint64()>>r.IntN(64), 10))
}

func integerType(r *rand.Rand) dataType {
	return dataType{
		sqlType: pick(r, "TINYINT", "SMALLINT", "MEDIUMINT", "INT", "BIGINT") + pick(r, "", " UNSIGNED", "(9) ZEROFILL"),
		value:   integer, defaults: "7", derived: "DECIMAL(30,1) AS (%s * 0.5)", indexable: true,
		similar: [][2]string{{"9007199254740992", "9007199254740993"}, {"0", "1"}},
	}
}

func digits(r *rand.Rand, n int) string {
	b := make([]byte, n)
	for i := range b {
		b[i] = byte('0' + r.IntN(10))
	}
	return string(b)
}

func decimalType(r *rand.Rand) dataType {
	whole, scale := pick(r, 1, 9, 20, 35), pick(r, 0, 2, 9, 30)
	return dataType{
		sqlType: fmt.Sprintf("DECIMAL(%d,%d)%s", whole+scale, scale, pick(r, "", "", " ZEROFILL")), defaults: "1", indexable: true,
		value: func(r *rand.Rand) string {
			return pick(r, "", "-") + pick(r, "0", "1e60", digits(r, whole)+"."+digits(r, scale), "0."+digits(r, scale))
		},
		similar: [][2]string{{"1", "1." + strings.Repeat("0", max(scale-1, 0)) + "1"}},
	}
}

func double(r *rand.Rand) string {
	f := pick(r, 0, 1, 0.1, 1e15, 16777217, math.MaxFloat64, math.SmallestNonzeroFloat64, math.SmallestNonzeroFloat32,
		r.Float64(), r.Float64()*1e6, float64(r.IntN(1e9))/1e4, math.Ldexp(r.Float64(), r.IntN(200)-100), math.Ldexp(r.Float64(), r.IntN(2000)-1000))
	return pick(r, "", "-") + strconv.FormatFloat(f, 'e', -1, 64)
}

func floatType(r *rand.Rand) dataType {
	return dataType{
		sqlType: pick(r, "FLOAT", "DOUBLE") + pick(r, "", "", "", " UNSIGNED", "(12,3)", " ZEROFILL"),
		value:   double, defaults: "0.5", derived: "DOUBLE AS (%s * 0.5)", indexable: true,
		similar: [][2]string{{"2026026", "2026027"}, {"0e0", "-0e0"}, {"-1.2345678901234567e-300", "-1.2345678901234569e-300"}, {"1", "1.0000001"}},
	}
}

func bitType(r *rand.Rand) dataType {
	return dataType{sqlType: fmt.Sprintf("BIT(%d)", pick(r, 1, 7, 8, 33, 64)), value: integer, defaults: "b'1'", indexable: true}
}

func temporalType(r *rand.Rand) dataType {
	precision := fmt.Sprintf("(%d)", r.IntN(7))
	t := dataType{sqlType: pick(r, "YEAR", "TIME", "DATE", "DATETIME", "TIMESTAMP", "TIMESTAMP"), indexable: true}
	t.value = oneOf("'0000-00-00'", "'2026-02-31'", "'2026-00-00'", "'0001-01-01'", "'9999-12-31 23:59:59'", "'1970-01-01 00:00:01'",
		"'2038-01-19 03:14:07.499999'", "'2026-10-25 00:30:00.000001'", "'2024-02-29 12:34:56.123456'")
	switch t.sqlType {
	case "YEAR":
		t.value, t.similar = oneOf("0", "1901", "2000", "2155"), [][2]string{{"0", "2000"}}
	case "TIME":
		t.sqlType += precision
		t.value = oneOf("'-838:59:59'", "'838:59:59'", "'00:00:00'", "'-00:00:00.5'", "'-00:00:01.000001'", "'12:34:56.123456'")
	case "DATETIME", "TIMESTAMP":
		t.sqlType += precision
		t.defaults = "CURRENT_TIMESTAMP" + precision + " ON UPDATE CURRENT_TIMESTAMP" + precision
		t.similar = [][2]string{{"'2026-01-01 00:00:00'", "'2026-01-01 00:00:00.000001'"}}
	}
	return t
}

var charsets = strings.Fields(`armscii8 ascii big5 binary cp1250 cp1251 cp1256 cp1257 cp850 cp852 cp866 cp932 dec8 eucjpms euckr gb18030
	gb2312 gbk geostd8 greek hebrew hp8 keybcs2 koi8r koi8u latin1 latin2 latin5 latin7 macce macroman sjis swe7 tis620 ucs2 ujis utf16
	utf16le utf32 utf8mb3 utf8mb4`)

func randomBytes(r *rand.Rand) string { return fmt.Sprintf("x'%016x'", r.Uint64()) }

func stringType(r *rand.Rand) dataType {
	t := dataType{sqlType: pick(r, "CHAR(12)", "CHAR(100)", "VARCHAR(12)", "VARCHAR(150)", "TINYTEXT", "TEXT", "MEDIUMTEXT", "LONGTEXT"), indexable: true}
	t.defaults = "'a''b'"
	if strings.HasSuffix(t.sqlType, "TEXT") {
		t.prefix, t.defaults = "(5)", "('a')"
	}
	t.sqlType += " CHARACTER SET " + pick(r, "binary", "utf8mb4", "utf8mb4 COLLATE utf8mb4_bin",
		pick(r, charsets...), pick(r, charsets...), pick(r, charsets...))
	t.value = func(r *rand.Rand) string {
		return pick(r, "''", "' '", "'a '", "'A'", "'NULL'", `'\\N'`, `'\0\t\n\r\Z\\''"#?'`, "'éßж中表👍'", "x'815C'", "x'8790'", "x'00'",
			randomBytes(r), randomBytes(r), "'"+digits(r, 5)+"'", fmt.Sprintf("REPEAT('é\\\\', %d)", pick(r, 100, 100, 25000)))
	}
	t.derived = "BIGINT AS (CRC32(%s))"
	t.similar = [][2]string{{"'a'", "'A'"}, {"'a'", "'a '"}, {"''", "NULL"}, {"'NULL'", "NULL"}, {"'plumless'", "'buckeroo'"}, {"x'8790'", "x'81E0'"}}
	return t
}

func memberList(r *rand.Rand, maxMembers int) string {
	many := make([]string, maxMembers)
	for i := range many {
		many[i] = fmt.Sprintf("'m%d'", i)
	}
	return pick(r, "('2','1','0')", `('','a''b','c\\d','?')`, "('👍','👎','no') CHARSET utf8mb4 COLLATE utf8mb4_bin", "('é','ß') CHARSET latin1",
		"('👍','ж') CHARSET utf16", "(x'ff','a') CHARSET binary", "(x'8790','a') CHARSET cp932", "("+strings.Join(many, ",")+")")
}

func enumType(r *rand.Rand) dataType {
	return dataType{sqlType: "ENUM" + memberList(r, 260), value: oneOf("'invalid'", "1", "2", "3", "260"), indexable: true,
		similar: [][2]string{{"0", "1"}, {"1", "2"}}}
}

func setType(r *rand.Rand) dataType {
	members := strings.Replace(memberList(r, 64), "x'ff'", "x'7f'", 1) // the data dictionary rejects x'ff' as a SET member
	return dataType{sqlType: "SET" + members, value: integer, indexable: true, similar: [][2]string{{"0", "1"}, {"2", "3"}}}
}

func spatialType(r *rand.Rand) dataType {
	shape := pick(r, "POINT(%v 2)", "LINESTRING(0 0,%v 1)", "POLYGON((0 0,0 1,%v 1,0 0))", "MULTIPOINT((%v 1),(2 2))",
		"MULTILINESTRING((0 0,%v 1))", "MULTIPOLYGON(((0 0,0 1,%v 1,0 0)))", "GEOMETRYCOLLECTION(POINT(%v 1))")
	name, _, _ := strings.Cut(shape, "(")
	srid := pick(r, "0", "4326")
	at := func(x float64) string { return fmt.Sprintf("ST_GeomFromText('"+shape+"', %s)", x, srid) }
	return dataType{
		sqlType: pick(r, name, "GEOMETRY") + pick(r, "", " SRID "+srid), spatial: true,
		value: func(r *rand.Rand) string { return at(r.Float64()) }, similar: [][2]string{{at(1), at(math.Nextafter(1, 2))}},
	}
}

func vectorType(*rand.Rand) dataType {
	return dataType{
		sqlType: "VECTOR(3)", similar: [][2]string{{"TO_VECTOR('[1]')", "TO_VECTOR('[1.0000001]')"}},
		value: func(r *rand.Rand) string { return fmt.Sprintf("TO_VECTOR('[%v,-3e38]')", r.Float32()) },
	}
}
