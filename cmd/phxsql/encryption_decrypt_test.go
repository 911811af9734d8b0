package main

import (
	"strings"
	"testing"

	"github.com/phxsql/phxsql/internal/harness/keytest"
)

func TestDecryptPrintsWhatItCanAndReportsTheRest(t *testing.T) {
	dir := t.TempDir()
	keys := keytest.Open(t, dir)
	own := string(keys.SealLines([]byte("row\n")))
	foreign := string(keytest.Open(t, t.TempDir()).SealLines([]byte("row\n")))
	const binary = "\xfebin\x00\x0f\r\u200f\n\x1b"
	for name, c := range map[string]struct {
		in, out, message string
		flags            []string
		code             int
	}{
		"own":     {in: "text " + own + "end", out: "text row\nend"},
		"binary":  {in: string(keys.SealLines([]byte(binary))), out: binary},
		"foreign": {in: own + foreign + own, out: "row\n" + foreign + "row\n", message: "line 2", code: exitFailed},
		"no key":  {in: own, flags: []string{"--key-dir", t.TempDir()}, message: "key is not available", code: exitFailed},
		"no node": {in: own, flags: []string{"--data-dir", t.TempDir()}, message: "not an encrypted", code: exitUsage},
	} {
		code, out, errOut := phxsql(t, c.in, append([]string{"encryption", "decrypt", "--data-dir", dir}, c.flags...)...)
		if code != c.code || out != c.out || !strings.Contains(errOut, c.message) {
			t.Errorf("%s: exit code %d, %q, %q", name, code, out, errOut)
		}
	}
}
