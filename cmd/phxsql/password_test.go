package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestPasswordFileIsDecodedAndTrimmed(t *testing.T) {
	path := filepath.Join(t.TempDir(), "password")
	for saved, want := range map[string]string{
		"\ufeffa b\r\n": "a b", "a b \t\n\n": "a b", "\xff\xfea\x00 \x00b\x00": "a b",
		"\xff\xfea\x00\x00\xd8b\x00": "", "a\rb\r": "",
		"a\x00b\x00": "", "caf\xe9\n": "", "a\nb\n": "", " \n": "", "a" + strings.Repeat(" ", 5000) + "b": "",
	} {
		if err := os.WriteFile(path, []byte(saved), 0o600); err != nil {
			t.Fatal(err)
		}
		redirected, err := os.Open(path)
		if err != nil {
			t.Fatal(err)
		}
		for _, source := range []passwordSource{{file: path}, {stdin: true}} {
			if got, err := source.read(redirected); got != want || (err != nil) != (want == "") {
				t.Errorf("%+v reads %q as %q, %v", source, saved, got, err)
			}
		}
		redirected.Close()
	}
	if got, err := (&passwordSource{stdin: true}).read(strings.NewReader(" a b \r\n")); got != " a b " {
		t.Errorf("a pipe yields %q, %v", got, err)
	}
}
