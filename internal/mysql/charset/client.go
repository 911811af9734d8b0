package charset

import (
	"golang.org/x/text/encoding"
	"golang.org/x/text/encoding/charmap"
	"golang.org/x/text/encoding/japanese"
	"golang.org/x/text/encoding/korean"
	"golang.org/x/text/encoding/simplifiedchinese"
	"golang.org/x/text/encoding/traditionalchinese"
)

// GB18030 is the ID of gb18030_chinese_ci, the default collation of the gb18030 character set.
const GB18030 = 248

// characterSets holds the client character sets other than UTF-8, by collation ID in
// information_schema.collations.
var characterSets = func() map[uint16]encoding.Encoding {
	m := map[uint16]encoding.Encoding{}
	for _, s := range []struct {
		encoding   encoding.Encoding
		collations []uint16
	}{
		{charmap.Windows1252, []uint16{5, 8, 15, 31, 47, 48, 49, 94}}, // MySQL's latin1
		{charmap.ISO8859_2, []uint16{2, 9, 21, 27, 77}},
		{charmap.ISO8859_7, []uint16{25, 70}},
		{charmap.ISO8859_8, []uint16{16, 71}},
		{charmap.ISO8859_9, []uint16{30, 78}},
		{charmap.ISO8859_13, []uint16{20, 41, 42, 79}},
		{charmap.Windows1250, []uint16{26, 34, 44, 66, 99}},
		{charmap.Windows1251, []uint16{14, 23, 50, 51, 52}},
		{charmap.Windows1256, []uint16{57, 67}},
		{charmap.Windows1257, []uint16{29, 58, 59}},
		{charmap.Windows874, []uint16{18, 89}},
		{charmap.CodePage850, []uint16{4, 80}},
		{charmap.CodePage852, []uint16{40, 81}},
		{charmap.CodePage866, []uint16{36, 68}},
		{charmap.KOI8R, []uint16{7, 74}},
		{charmap.KOI8U, []uint16{22, 75}},
		{charmap.Macintosh, []uint16{39, 53}},
		{dec8, []uint16{3, 69}},
		{hp8, []uint16{6, 72}},
		{swe7, []uint16{10, 82}},
		{armscii8, []uint16{32, 64}},
		{geostd8, []uint16{92, 93}},
		{keybcs2, []uint16{37, 73}},
		{macce, []uint16{38, 43}},
		{simplifiedchinese.GBK, []uint16{24, 28, 86, 87}}, // gb2312 is a subset of GBK
		{simplifiedchinese.GB18030, []uint16{GB18030, 249, 250}},
		{traditionalchinese.Big5, []uint16{1, 84}},
		{japanese.ShiftJIS, []uint16{13, 88, 95, 96}},
		{japanese.EUCJP, []uint16{12, 91, 97, 98}},
		{korean.EUCKR, []uint16{19, 85}},
	} {
		for _, id := range s.collations {
			m[id] = s.encoding
		}
	}
	return m
}()

// Client returns the encoding of a client's collation. It returns nil for UTF-8, ascii, binary and
// unknown collations.
func Client(collation uint16) encoding.Encoding { return characterSets[collation] }
