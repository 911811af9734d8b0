package membership

import (
	"errors"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/phxsql/phxsql/internal/platform/identity"
	"github.com/phxsql/phxsql/internal/replication/journal"
)

// A restarted node reads its log again from an earlier position, possibly from before a member was
// removed. Meanwhile, it must use the keys and compromised secrets that it has cached on disk. It
// must ignore a cache that was written for a different log.
func TestFormerMemberStaysRejectedAfterRestart(t *testing.T) {
	dir := t.TempDir()
	key, err := identity.MakeKey(dir)
	if err != nil {
		t.Fatal(err)
	}
	secret, err := identity.NewSecret([]byte(strings.Repeat("x", identity.MinSecret)))
	if err != nil {
		t.Fatal(err)
	}
	now := &journal.Settings{At: 9, Values: map[string]journal.Setting{
		nodeKeyName(1):         {Value: string(keyOf(t, 1)), Instance: 3},
		string(RetiredKey):     {Value: "2", Instance: 7},
		string(CompromisedKey): {Value: `{"secrets":["old"],"former":[2]}`, Instance: 7},
		"log.keep":             {Value: "1GiB", Instance: 9},
	}}
	open := func(log string, read *journal.Settings) *Keys {
		t.Helper()
		k, err := NewKeys(KeysOptions{Dir: dir, Log: log, Key: key, Secret: secret, Logger: slog.New(slog.DiscardHandler),
			Settings: func() (*journal.Settings, <-chan struct{}) { return read, nil }})
		if err != nil {
			t.Fatal(err)
		}
		return k
	}
	// The first attempt to write the trust file fails, because the directory is missing. The next
	// call of Keys.store must retry the write.
	k := open("A", now)
	if err := os.RemoveAll(dir); err != nil {
		t.Fatal(err)
	}
	first := k.store()
	if err := os.Mkdir(dir, 0o700); err != nil {
		t.Fatal(err)
	}
	if second := k.store(); !first || second {
		t.Error("the change was not reported exactly once")
	}
	late := &journal.Settings{At: 5, Values: map[string]journal.Setting{nodeKeyName(1): now.Values[nodeKeyName(1)]}}
	for name, c := range map[string]struct {
		log  string
		read *journal.Settings
		want bool // whether the former member is refused
	}{
		"at the start":                    {"A", &journal.Settings{}, true},
		"while the log is read":           {"A", late, true},
		"when the log says otherwise":     {"A", &journal.Settings{At: 10}, false},
		"with a new log in the old place": {"B", &journal.Settings{}, false},
	} {
		if got := !open(c.log, c.read).current().proves(1, proofOf(2, "old")); got != c.want {
			t.Errorf("%s the former member is refused: %v", name, got)
		}
	}
}

// A node that restarts during a rotation presents the same secret as before, because other nodes
// may not accept the new secret yet.
func TestRestartedNodePresentsSameSecretDuringRotation(t *testing.T) {
	dir := t.TempDir()
	file := filepath.Join(dir, "secret")
	write := func(first, second string) *identity.Secret {
		t.Helper()
		for at, fill := range map[string]string{file: first, file + identity.SecondSuffix: second} {
			err := os.Remove(at)
			if fill != "" {
				err = os.WriteFile(at, []byte(strings.Repeat(fill, identity.MinSecret)), 0o600)
			}
			if err != nil && !errors.Is(err, fs.ErrNotExist) {
				t.Fatal(err)
			}
		}
		s, err := identity.LoadSecret(file)
		if err == nil {
			err = RestoreActiveSecret(dir, s)
		}
		if err != nil {
			t.Fatal(err)
		}
		return s
	}
	old := write("o", "")
	k := &Keys{o: KeysOptions{Dir: dir, Secret: old, SecretFile: file, Logger: slog.New(slog.DiscardHandler),
		Settings: func() (*journal.Settings, <-chan struct{}) { return &journal.Settings{}, nil }}, read: &journal.Settings{}}
	k.store()
	before, after := old.Fingerprint(), write("n", "").Fingerprint()
	if got, want := fingerprintsOf(write("n", "o")), (fingerprints{before, after}); got != want {
		t.Errorf("secrets are %+v, want %+v", got, want)
	}
	k.switchSecrets(fingerprints{after, before}, write("n", "o"))
	k.store()
	if got, want := fingerprintsOf(write("n", "o")), (fingerprints{after, before}); got != want {
		t.Errorf("after the step secrets are %+v, want %+v", got, want)
	}
	if got := fingerprintsOf(write("n", "")); got != (fingerprints{presented: after}) {
		t.Errorf("final secrets are %+v", got)
	}
}
