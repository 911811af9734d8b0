package main

import (
	"encoding/json"
	"io"
	"strings"
	"testing"
	"unicode"
)

const hostile = "a\x1b]0;title\a\r\u009b2J\x7f\t\u202e\u2066\u2028表\xff"

func TestOutputHasNoControlCharacters(t *testing.T) {
	var out strings.Builder
	run(t.Context(), []string{"server", "--config", t.TempDir() + "/" + hostile}, stdio{strings.NewReader(""), &out, &out})
	control := func(r rune) bool { return unicode.IsControl(r) && r != '\n' && r != '\t' }
	if text := out.String(); strings.ContainsFunc(text, control) ||
		strings.ContainsAny(text, "\u202e\u2066\u2028") || !strings.Contains(text, `a\u001b]0;title`) {
		t.Errorf("the output is %q", text)
	}
}

func TestEscapedJSONDecodesToOriginalValue(t *testing.T) {
	var out strings.Builder
	want, got := strings.ToValidUTF8(hostile, ""), ""
	if err := printJSON(escaper{&out}, want); err != nil {
		t.Fatal(err)
	}
	if err := json.Unmarshal([]byte(out.String()), &got); err != nil || got != want {
		t.Errorf("%s is read as %q, %v", &out, got, err)
	}
}

// printStream must write each item at once, and must escape the item's control characters.
func TestStreamedOutputIsNotBuffered(t *testing.T) {
	const items = 3000 // the output is longer than a typical buffer
	var out strings.Builder
	text := func(w io.Writer, s string) error { _, err := io.WriteString(w, s); return err }
	err := printStream(escaper{&out}, formatText, text, func(emit func(string) error) error {
		for range items {
			if err := emit("\u202e"); err != nil {
				return err
			}
		}
		if n := strings.Count(out.String(), `\u202e`); n != items {
			t.Errorf("%d of %d items are escaped and printed", n, items)
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
}
