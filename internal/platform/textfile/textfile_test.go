package textfile

import (
	"os"
	"path/filepath"
	"testing"
)

func TestDecodingNormalizesEncodingsAndLineEndings(t *testing.T) {
	for _, saved := range []string{
		"a é", "a é\n", "a é\r\n", "a é\r", "a é \t\n\n", "\n  a é\n", "\ufeffa é\r\n", "\ufeff\ufeffa é", "a é\u00a0\u200b\n",
		"\xff\xfea\x00 \x00\xe9\x00\r\x00\n\x00", "\xfe\xff\x00a\x00 \x00\xe9\x00\n",
	} {
		if got := Trim(Decode([]byte(saved))); got != "a é" {
			t.Errorf("%q is read as %q", saved, got)
		}
	}
}

func TestExactDecodingChangesNoCharacter(t *testing.T) {
	for saved, want := range map[string]string{
		"a\r\n\r": "a\r\n\r", "\ufeff\xe9\ufffd": "\xe9\ufffd", "\xfe\xff\x00\r\xd8\x3d\xde\x00": "\r\U0001F600",
		"\xff\xfea\x00b": "", "\xff\xfe\x3d\xd8": "", "\xff\xfe\x3d\xd8a\x00": "", "\xfe\xff\xde\x00\x00a": "",
	} {
		if got, err := DecodeExactly([]byte(saved)); got != want || (err != nil) != (want == "") {
			t.Errorf("%q is read as %q, %v", saved, got, err)
		}
	}
}

func TestOversizedFileIsRejected(t *testing.T) {
	path := filepath.Join(t.TempDir(), "large")
	if err := os.WriteFile(path, make([]byte, maxSize+1), 0o600); err != nil {
		t.Fatal(err)
	}
	if _, err := Read(path); err == nil {
		t.Error("a file above the limit is read")
	}
}
