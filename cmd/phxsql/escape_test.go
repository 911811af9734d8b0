package main

import (
	"encoding/json"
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

func TestEscapedJSONKeepsItsValues(t *testing.T) {
	var out strings.Builder
	want, got := strings.ToValidUTF8(hostile, ""), ""
	if err := printJSON(escaper{&out}, want); err != nil {
		t.Fatal(err)
	}
	if err := json.Unmarshal([]byte(out.String()), &got); err != nil || got != want {
		t.Errorf("%s is read as %q, %v", &out, got, err)
	}
}
