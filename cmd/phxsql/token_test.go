package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/admin/config"
	"github.com/phxsql/phxsql/internal/platform/identity"
)

// Bearer accepts every well-formed token, and grants it the read-only role "look".
func (*fakeNode) Bearer(token string) (api.Caller, error) {
	if _, err := identity.ParseAccess(token); err != nil {
		return api.Caller{}, api.Unauthenticated("bad_token", err.Error(), "make one")
	}
	return api.Caller{Name: "token watcher", Role: api.AccessLook}, nil
}

// A command can use a token instead of the node's configuration and the cluster secret. The token
// permits only what its role allows, and is sent only to nodes of the cluster that issued it.
func TestCommandsAcceptTokenInsteadOfSecret(t *testing.T) {
	n := &fakeNode{status: healthy()}
	cfg, err := config.Load(node(t, n))
	if err != nil {
		t.Fatal(err)
	}
	secret, err := identity.LoadSecret(cfg.Cluster.SecretFile)
	if err != nil {
		t.Fatal(err)
	}
	other, err := identity.NewSecret([]byte(strings.Repeat("z", identity.MinSecret)))
	if err != nil {
		t.Fatal(err)
	}
	dir := t.TempDir()
	file := func(name, text string) string {
		path := filepath.Join(dir, name)
		if err := os.WriteFile(path, []byte(text+"\n"), 0o600); err != nil {
			t.Fatal(err)
		}
		return path
	}
	good := file("good", identity.Access{Secret: "S", Authority: secret.AuthorityKey()}.String())
	foreign := file("foreign", identity.Access{Secret: "S", Authority: other.AuthorityKey()}.String())
	join := file("join", identity.Token{Maker: 1, Secret: "S", Authority: secret.AuthorityKey()}.String())
	at := " --addr " + cfg.Listen.Admin
	for _, c := range []struct {
		args string
		code int
		says string
	}{
		{"status --token-file " + good + at, 0, "node2"},
		{"switchover --token-file " + good + at, exitFailed, "requires the role operate, but token watcher has look"},
		{"status --token-file " + foreign + at, exitUnreachable, "not belong to the token's cluster"},
		{"status --token-file " + join + at, exitUsage, "not a token for the admin API"},
		{"status --token-file " + good, exitUsage, "--addr"},
		{"status --config x --token-file " + good + at, exitUsage, "mutually exclusive"},
		{"status --token-file " + filepath.Join(dir, "absent") + at, exitUsage, "no such file"},
	} {
		code, out, errOut := phxsql(t, "", strings.Fields(c.args)...)
		if code != c.code || !strings.Contains(out+errOut, c.says) {
			t.Errorf("%s: exit %d: %s%s", c.args, code, out, errOut)
		}
	}
	if n.to != "" {
		t.Errorf("the master was moved to %q", n.to)
	}
}
