package agent

import (
	"log/slog"
	"os"
	"path/filepath"
	"testing"

	"github.com/phxsql/phxsql/internal/platform/identity"
)

func TestFailedWriteOfPasswordCacheIsRetried(t *testing.T) {
	secret, err := identity.CreateSecret(filepath.Join(t.TempDir(), "secret"))
	if err != nil {
		t.Fatal(err)
	}
	dir := filepath.Join(t.TempDir(), "missing")
	p := &sharedPasswords{path: filepath.Join(dir, passwordsFile), secret: secret, log: slog.New(slog.DiscardHandler)}
	p.storeIfChanged(nil, digestOf(nil))
	if err := os.Mkdir(dir, 0o700); err != nil {
		t.Fatal(err)
	}
	p.storeIfChanged(nil, digestOf(nil))
	if _, err := p.load(); err != nil {
		t.Error(err)
	}
}
