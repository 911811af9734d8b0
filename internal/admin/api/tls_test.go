package api

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/phxsql/phxsql/internal/platform/identity"
)

// Commands read the secret files when they are called. While the files are exchanged, that may be
// before or after the nodes have gone on to the new secret: they are answered all the same.
func TestCommandsGoOnWhileTheSecretChanges(t *testing.T) {
	dir := t.TempDir()
	file := func(name, first, second string) *identity.Secret {
		t.Helper()
		path := filepath.Join(dir, name)
		for at, fill := range map[string]string{path: first, path + identity.SecondSuffix: second} {
			if fill == "" {
				continue
			}
			if err := os.WriteFile(at, []byte(strings.Repeat(fill, identity.MinSecret)), 0o600); err != nil {
				t.Fatal(err)
			}
		}
		s, err := identity.LoadSecret(path)
		if err != nil {
			t.Fatal(err)
		}
		return s
	}
	steps := []*identity.Secret{file("before", "o", ""), file("one", "o", "n"), file("two", "n", "o"), file("after", "n", "")}
	secret := file("node", "o", "")
	cred, err := secret.Credentials(2)
	if err != nil {
		t.Fatal(err)
	}
	addr := serveAs(t, cred, ServerOptions{Node: &fakeNode{}})
	for at, now := range steps {
		secret.Become(now, now.Second())
		for i, files := range steps {
			own, err := files.Credentials(1)
			if err != nil {
				t.Fatal(err)
			}
			c := NewClient([]string{addr}, ClientTLS(own))
			_, err = c.Status(t.Context())
			c.Close()
			// Only files that do not have the secret which the node shows are too far away.
			far := at < 2 && i == 3 || at > 1 && i == 0
			if (err == nil) == far {
				t.Errorf("the node is at step %d, the files are at step %d: %v", at, i, err)
			}
		}
	}
}
