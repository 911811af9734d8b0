package sqltext

import (
	"math/rand/v2"
	"testing"
)

// GBK reads ASCII text like any other encoding, but byte by byte.
func TestLongStringsEndAtTheSameByteInAllEncodings(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 1))
	pieces := []string{`'`, `''`, `\`, `\\`, `\'`, `"`, "a", "several words"}
	for n := range 50_000 {
		text := "'"
		for range random.IntN(14) {
			text += pieces[random.IntN(len(pieces))]
		}
		got, want := Lexer{text: text}, Lexer{text: text, Mode: Mode{Encoding: GBK}}
		escapes := n%2 == 0
		got.quoted('\'', escapes)
		want.quoted('\'', escapes)
		if got.at != want.at || got.unterminated != want.unterminated {
			t.Fatalf("%s, escapes %t: got %+v, want %+v", text, escapes, got, want)
		}
	}
}
