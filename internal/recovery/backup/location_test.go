package backup

import (
	"errors"
	"os"
	"path/filepath"
	"testing"
)

func TestVariablesDoNotMoveBackups(t *testing.T) {
	const target = "s3://vault/shop"
	const first, second = target + "?endpoint=http://127.0.0.1:1", target + "?endpoint=http://127.0.0.1:2"
	for _, name := range []string{"AWS_ENDPOINT_URL_S3", "AWS_REGION", "AWS_DEFAULT_REGION", "AWS_IGNORE_CONFIGURED_ENDPOINT_URLS"} {
		t.Setenv(name, "")
	}
	start := func(dir string) *Backup { return newSender(dir, target, &fakeLog{}, true) }
	expect := func(what string, b *Backup, want string) {
		t.Helper()
		s, err := b.open(b.o.Config(), "C") // contacts no store
		if err != nil || s.location != want {
			t.Fatalf("%s: got %+v, %v; want %s", what, s, err, want)
		}
	}
	t.Setenv("AWS_ACCESS_KEY_ID", "id")
	t.Setenv("AWS_SECRET_ACCESS_KEY", "secret")
	t.Setenv("AWS_ENDPOINT_URL", "http://127.0.0.1:1")

	earlier := t.TempDir()
	if err := os.WriteFile(filepath.Join(earlier, usedTargetName), []byte(target), 0o600); err != nil {
		t.Fatal(err)
	}
	expect("a target that an earlier release has used", start(earlier), target)

	dir := t.TempDir()
	b := start(dir)
	expect("a new target", b, first)
	b.trackTarget("", target)
	t.Setenv("AWS_ENDPOINT_URL", "http://127.0.0.1:2")
	expect("a restart with another variable", start(dir), first)

	joined := t.TempDir()
	other := start(joined)
	other.o.LocatedByOthers = func(string) []string { return []string{b.Used().Store} }
	expect("a new member with another variable", other, first)
	other.trackTarget("", target)
	expect("that member after a restart", start(joined), first)

	other.o.LocatedByOthers = func(string) []string { return []string{first, target} }
	if _, err := (AccessCheck{Backup: other}).check(t.Context(), target); !errors.Is(err, errNotShared) {
		t.Errorf("a sender of an earlier release writes to another store: %v", err)
	}

	b.trackTarget(target, "")
	expect("a target that is set again", start(dir), second)
}
