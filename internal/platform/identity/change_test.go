package identity

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// An online rotation of the cluster secret has three steps. First, a node accepts the new secret in
// addition to the old one. Second, it authenticates itself with the new secret. Third, it drops the
// old secret. Nodes that are one step apart must accept each other.
func TestNodesOneRotationStepApartAcceptEachOther(t *testing.T) {
	dir := t.TempDir()
	file := func(name, first, second string) *Secret {
		path := filepath.Join(dir, name)
		for at, fill := range map[string]string{path: first, path + SecondSuffix: second} {
			if fill == "" {
				continue
			}
			if err := os.WriteFile(at, []byte(strings.Repeat(fill, MinSecret)), 0o600); err != nil {
				t.Fatal(err)
			}
		}
		s, err := LoadSecret(path)
		if err != nil {
			t.Fatal(err)
		}
		return s
	}
	steps := []*Secret{file("before", "o", ""), file("one", "o", "n"), file("two", "n", "o"), file("after", "n", "")}
	talk := func(from, to *Secret) bool {
		one, err := from.Credentials(1)
		if err != nil {
			t.Fatal(err)
		}
		two, err := to.Credentials(2)
		if err != nil {
			t.Fatal(err)
		}
		_, _, cerr, serr := handshake(one.ClientConfig(2), two.ServerConfig())
		return cerr == nil && serr == nil
	}
	for i, a := range steps {
		for j, b := range steps {
			if got, want := talk(a, b), i-j < 2 && j-i < 2; got != want {
				t.Errorf("a node at step %d is accepted by one at step %d: %v", i, j, got)
			}
		}
	}
	sealed, err := steps[1].Seal("passwords", []byte("text"))
	if err != nil {
		t.Fatal(err)
	}
	if text, err := steps[2].Open("passwords", sealed); err != nil || string(text) != "text" {
		t.Errorf("the node's own file is lost: %q, %v", text, err)
	}
	if _, err := steps[3].Open("passwords", sealed); err == nil {
		t.Error("the old secret opens a file after the last step")
	}
	if old := steps[0].AuthorityKey(); !steps[2].HasAuthority(old) || steps[3].HasAuthority(old) {
		t.Error("old tokens must be valid until the last step, and invalid after it")
	}
}

// During a rotation of the cluster secret, a node has a second secret file. If that file is
// invalid, LoadSecret must fail. Ignoring the file would disconnect the node from the peers that
// use the second secret.
func TestSecondSecretIsRejectedIfInvalid(t *testing.T) {
	path := filepath.Join(t.TempDir(), "secret")
	if _, err := CreateSecret(path); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(path+SecondSuffix, []byte(strings.Repeat("x", MinSecret)), 0o644); err != nil {
		t.Fatal(err)
	}
	if _, err := LoadSecret(path); !errors.Is(err, ErrSecretMode) || !strings.Contains(err.Error(), SecondSuffix) {
		t.Errorf("open to others: %v", err)
	}
	if err := os.WriteFile(path+SecondSuffix, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	if err := os.Chmod(path+SecondSuffix, 0o600); err != nil {
		t.Fatal(err)
	}
	if _, err := LoadSecret(path); !errors.Is(err, ErrSecretSize) {
		t.Errorf("empty: %v", err)
	}
}
