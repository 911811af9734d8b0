package table

import (
	"strings"
	"testing"

	"github.com/phxsql/phxsql/internal/sql/sqltext"
)

// FuzzValue checks that an arbitrary value from another server cannot inject SQL: the value is
// either rejected, or encoded as one self-contained expression.
func FuzzValue(f *testing.F) {
	for _, seed := range []string{"", "1) -- ", "'", "--1", "NaN", "[1.50, {\"a\": \"2026-01-02\"}]\x000320", "[\"'\"]\x0003", "[1]\x000",
		"\"base64:type16:AAU=\"\x008", strings.Repeat("[", 200)} {
		f.Add([]byte(seed))
	}
	f.Fuzz(func(t *testing.T, value []byte) {
		for _, dataType := range []string{"int", "float", "timestamp", "char", "json"} {
			var b statement
			if err := b.value(Column{DataType: dataType}, value); err != nil {
				continue
			}
			parts := sqltext.Tokenize(string(b.text)+", end", sqltext.Mode{}).Split(",")
			if len(parts) != 2 || !parts[1].Is(0, "end") {
				t.Errorf("%s %q became %s", dataType, value, b.text)
			}
		}
	})
}
