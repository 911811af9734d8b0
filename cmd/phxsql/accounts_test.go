package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestAccountCommands(t *testing.T) {
	cfg := node(t, &fakeNode{})
	file := filepath.Join(t.TempDir(), "password")
	if err := os.WriteFile(file, []byte("secret-123\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct {
		args, want string
		code       int
	}{
		{"list", "app   %          administrator", exitDone},
		{"list -o json", `"host": "localhost"`, exitDone},
		{"reset app@10.0.0.%", "account app@10.0.0.% has a new password\nthe password is shown only once: drawn", exitDone},
		{"reset app --admin -o json --password-file " + file, `"admin": true`, exitDone},
		{"reset app --password-file " + file + " --password-stdin", "mutually exclusive", exitUsage},
		{"reset", "NAME", exitUsage},
		{"reset phxsql_agent", "phxsql account rotate", exitFailed},
	} {
		args := append([]string{"accounts"}, strings.Fields(c.args)...)
		code, out, errOut := phxsql(t, "", append(args, "--config", cfg)...)
		if code != c.code || !strings.Contains(out+errOut, c.want) {
			t.Errorf("accounts %s: exit %d: %s%s", c.args, code, out, errOut)
		}
	}
}
