package changes

import (
	"slices"
	"strconv"

	"github.com/phxsql/phxsql/internal/mysql/rowevent"
	"github.com/phxsql/phxsql/internal/proxy/statement"
	"github.com/phxsql/phxsql/internal/sql/charset"
)

// valueSet holds the constants of a condition. It compares more coarsely than the server does, so
// that it can tell with certainty that a stored value equals none of them.
type valueSet struct {
	// numbers is nil unless all constants are integers. The server may compare those as DOUBLE.
	numbers map[float64]bool
	// texts is nil unless all constants are strings. The server would compare a number with the
	// leading digits of a string.
	texts map[string]bool
}

func newValueSet(constants []statement.Constant) valueSet {
	s := valueSet{numbers: map[float64]bool{}, texts: map[string]bool{}}
	for _, c := range constants {
		if n, err := strconv.ParseFloat(c.Text, 64); err != nil || !c.IsInteger() {
			s.numbers = nil
		} else if s.numbers != nil {
			s.numbers[n] = true
		}
		if !c.IsString {
			s.texts = nil
		} else if s.texts != nil {
			s.texts[skeleton([]byte(c.Text))] = true
		}
	}
	return s
}

// mayContain reports whether a stored value may equal one of the constants.
func (s valueSet) mayContain(column *rowevent.Column, cell rowevent.Cell) bool {
	if cell.State != rowevent.Present {
		return cell.State != rowevent.Null
	}
	if text, ok := column.Integer(cell); ok && s.numbers != nil {
		n, err := strconv.ParseFloat(text, 64)
		return err != nil || s.numbers[n]
	}
	if column.IsString() && s.texts != nil && charset.IsASCII(cell.Bytes) && slices.Contains(plainCollations, column.Collation()) {
		return s.texts[skeleton(cell.Bytes)]
	}
	return true
}

// plainCollations store ASCII as it is, and find two ASCII strings equal only if their skeletons
// are. The collation of a language can equate other letters, such as I and J in Latin.
var plainCollations = []uint16{
	255, 278, 305, 309, // utf8mb4_0900_ai_ci, _as_cs, _as_ci and _bin
	45, 46, 224, 246, // utf8mb4_general_ci, _bin, _unicode_ci and _unicode_520_ci
	33, 83, 192, // utf8mb3_general_ci, _bin and _unicode_ci
	8, 47, 11, 65, // latin1_swedish_ci, latin1_bin, ascii_general_ci and ascii_bin
	63, // binary
}

// skeleton returns the digits and the lowercase letters of an ASCII string. A collation may ignore
// case, trailing spaces and control characters.
func skeleton(text []byte) string {
	kept := make([]byte, 0, len(text))
	for _, b := range text {
		if lower := b | 0x20; (b >= '0' && b <= '9') || (lower >= 'a' && lower <= 'z') {
			kept = append(kept, lower)
		}
	}
	return string(kept)
}
