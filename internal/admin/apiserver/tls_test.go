package apiserver

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/platform/identity"
)

// phxsql commands must keep working during a rotation of the cluster secret. A command reads the
// secret files each time it runs, so its secrets may be one rotation step newer or older than the
// secrets that the running node has loaded. In this test, "o" is the old secret and "n" is the new
// one.
func TestCommandsWorkDuringSecretRotation(t *testing.T) {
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
	addr := serveAs(t, cred, &fakeNode{}, Options{})
	for at, now := range steps {
		secret.Replace(now, now.Second())
		for i, files := range steps {
			own, err := files.Credentials(1)
			if err != nil {
				t.Fatal(err)
			}
			c := api.NewClient([]string{addr}, api.ClientTLS(own))
			_, err = c.Status(t.Context())
			c.Close()
			// A command may have two secrets. It must succeed if either one is the secret from
			// which the node's current certificate is derived, and must fail otherwise.
			mustFail := (at < 2 && i == 3) || (at > 1 && i == 0)
			if (err == nil) == mustFail {
				t.Errorf("the node is at step %d, the files are at step %d: %v", at, i, err)
			}
		}
	}
}
