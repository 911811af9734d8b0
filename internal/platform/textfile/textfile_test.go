package textfile

import (
	"os"
	"path/filepath"
	"testing"
)

func TestDecodingNormalizesEncodingsAndLineEndings(t *testing.T) {
	for _, saved := range []string{
		"a é", "a é\n", "a é\r\n", "a é\r", "a é \t\n\n", "\n  a é\n", "\ufeffa é\r\n", "\ufeff\ufeffa é", "a é\u00a0\u200b\n", "a é\r\n\x1a",
		"\xff\xfea\x00 \x00\xe9\x00\r\x00\n\x00", "\xfe\xff\x00a\x00 \x00\xe9\x00\n",
	} {
		if got := Trim(Decode([]byte(saved))); got != "a é" {
			t.Errorf("%q is read as %q", saved, got)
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
