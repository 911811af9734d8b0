package sqltext

import (
	"fmt"
	"strings"
	"testing"
)

// describe lists tokens as kind:value.
func describe(s Tokens) string {
	var parts []string
	for _, t := range s {
		parts = append(parts, fmt.Sprintf("%c:%s", "ewqsny"[t.Kind], t.Value()))
	}
	return strings.Join(parts, " ")
}

func TestLexerSplitsTextAccordingToMode(t *testing.T) {
	for _, c := range []struct {
		mode       Mode
		text, want string
	}{
		{Mode{}, "1 1.5e-3 .5 0x1F 0b2 1e 1a t.1e3", "n:1 n:1.5e-3 n:.5 n:0x1F w:0b2 w:1e w:1a w:t y:. w:1e3"},
		{Mode{}, "@a.b:=@@a.b", "y:@ w:a.b y::= y:@@ w:a y:. w:b"},
		{Mode{}, "1--1 -- x\n# y\n/*+ z */2--", "n:1 y:- y:- n:1 n:2"},
		{Mode{}, "'a''\\'\\%' \"b\" `c``\\`", "s:a''\\% s:b q:c`\\"},
		{Mode{ANSIQuotes: true, NoBackslashEscapes: true}, `'a\' "b\"`, `s:a\ q:b\`},
		{Mode{Encoding: GBK}, "'\xbf\\' `\xbf`` \xbf@", "s:\xbf\\ q:\xbf` w:\xbf@"},
		{Mode{Version: 80400}, "/*!80400 a*/ /*!80401 b /* c */ d */ /*!12*/ /*!100000 e */", "w:a n:12"},
		{Mode{Encoding: Latin1}, "a\xa0b\x00", "w:a w:b"},
		{Mode{}, "$a$ ' $$ $a$ $b", "s: ' $$  w:$b"},
		{Mode{Version: 50744}, "$a$ b", "w:$a$ w:b"},
	} {
		if got := describe(Tokenize(c.text, c.mode)); got != c.want {
			t.Errorf("%q: %q, want %q", c.text, got, c.want)
		}
	}
}

func TestLexerDetectsUnterminatedText(t *testing.T) {
	for text, want := range map[string]bool{"'a": true, `'a\'`: true, "`a``": true, "/*/": true, "/*! a": true, "$$ a": true, "# '": false, "/**/": false} {
		l := NewLexer(text, Mode{})
		l.Take(10)
		if l.Unterminated() != want {
			t.Errorf("%q: Unterminated is %v", text, !want)
		}
	}
}

func TestObjectTypeIsFoundInDDL(t *testing.T) {
	for text, want := range map[string]string{
		"CREATE OR REPLACE ALGORITHM=MERGE DEFINER=event@10.0.0.1 SQL SECURITY INVOKER VIEW v": "VIEW",
		"CREATE DEFINER=CURRENT_USER() EVENT e":                                                "EVENT",
		"DROP TEMPORARY TABLE event":                                                           "TABLE", "SELECT 1": "", "CREATE DEFINER": "",
		"CREATE DEFINER=u@ PROCEDURE p()": "PROCEDURE",
	} {
		if s := Tokenize(text, Mode{}); s.At(s.Object()).Text != want {
			t.Errorf("%s: index %d, want that of %q", text, s.Object(), want)
		}
	}
}

func TestKeywordSearchSkipsIdentifiersAndParenthesizedText(t *testing.T) {
	s := Tokenize("t.a, @a, (a, a), `a`, A", Mode{})
	if i, parts := s.Find(0, "a"), s.Split(","); i != len(s)-1 || len(parts) != 5 {
		t.Errorf("found token %d of %d, and %d parts", i, len(s), len(parts))
	}
}

func TestEditorPreservesCommentsAndWordBoundaries(t *testing.T) {
	e := Editor{Text: "a'b'c /*! d e */ f g"}
	s := Tokenize(e.Text, Mode{})
	e.Replace(s[4:6], "y")
	e.Remove(s[6:])
	e.InsertAfter(s[5], "z")
	e.Replace(s[1:2], "x")
	if got, want := e.String(), "a x c /*! d y */ z"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}

// Tokens must be nonempty parts of the text, in order. Quoting any text must yield a single token
// whose value is that text.
func FuzzLexer(f *testing.F) {
	f.Add("CREATE /*!50003 DEFINER=`a``b`@c.d*/ 'x\\'' -- y\n1.e5 $a$b$a$ \"\xbf\\\"", uint8(8))
	f.Fuzz(func(t *testing.T, text string, bits uint8) {
		mode := Mode{ANSIQuotes: bits&1 != 0, NoBackslashEscapes: bits&2 != 0, Encoding: Encoding(bits>>2) % (ShiftJIS + 1)}
		end := 0
		for _, token := range Tokenize(text, mode) {
			if token.From < end || token.Text == "" || text[token.From:token.To()] != token.Text || len(token.Lower()) > len(token.Text) {
				t.Fatalf("token %+v after offset %d", token, end)
			}
			end = token.To()
		}
		// Append a letter to the name, because the text may end with the first byte of a multibyte
		// character, and a valid identifier never ends in an incomplete character.
		for quoted, want := range map[string]string{mode.Text(text): text, mode.Name(text + "a"): text + "a"} {
			if s := Tokenize(quoted+";", mode); len(s) != 2 || s[0].Value() != want {
				t.Fatalf("%q is read as %q", quoted, describe(s))
			}
		}
	})
}
