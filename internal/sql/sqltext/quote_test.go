package sqltext

import "testing"

func TestIdentifiersAndStringsAreQuoted(t *testing.T) {
	if got, want := Name("a`b"), "`a``b`"; got != want {
		t.Errorf("the name is %s, want %s", got, want)
	}
	if got, want := Text(`it's \n`), `'it''s \\n'`; got != want {
		t.Errorf("the text is %s, want %s", got, want)
	}
}
