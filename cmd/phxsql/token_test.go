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

// Bearer accepts every well-formed token, and grants it the read-only role "viewer".
func (*fakeNode) Bearer(token string) (api.Caller, error) {
	if _, err := identity.ParseAccess(token); err != nil {
		return api.Caller{}, api.Unauthenticated("bad_token", err.Error(), "make one")
	}
	return api.Caller{Name: "token watcher", Role: api.AccessViewer}, nil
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
		{"switchover --token-file " + good + at, exitFailed, "requires the role operator, but token watcher has viewer"},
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

// Each token role has a display name ("viewer") and an older, stored name ("look"), and commands
// accept both. Text output shows the display name. Requests and JSON output use the stored name,
// because earlier releases and existing programs depend on it.
func TestTokenRolesAreAcceptedByOldAndNewName(t *testing.T) {
	n := &fakeNode{}
	cfg := node(t, n)
	for name, stored := range map[string]string{"viewer": "look", "operator": "operate", "admin": "members"} {
		for _, typed := range []string{name, stored} {
			code, _, errOut := phxsql(t, "", "token", "create", "--role", typed, "--name", "n", "--config", cfg)
			if want := (api.TokenRequest{Role: stored, Name: "n", By: operatorName()}); code != exitDone || n.request != want {
				t.Errorf("%s: exit %d, request %+v: %s", typed, code, n.request, errOut)
			}
			if !strings.Contains(errOut, "has the role "+name+",") {
				t.Errorf("%s: %s", typed, errOut)
			}
			if _, out, _ := phxsql(t, "", "token", "create", "--role", typed, "-o", "json", "--config", cfg); !strings.Contains(out, `"role": "`+stored+`"`) {
				t.Errorf("%s: %s", typed, out)
			}
		}
		var list strings.Builder
		if err := renderTokens(&list, api.TokenList{Tokens: []api.TokenInfo{{Role: stored}}}); err != nil || !strings.Contains(list.String(), " "+name+" ") {
			t.Errorf("%s is listed as: %s%v", stored, &list, err)
		}
	}
}
