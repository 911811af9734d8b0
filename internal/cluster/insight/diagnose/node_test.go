package diagnose

import (
	"context"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/phxsql/phxsql/internal/admin/config"
	"github.com/phxsql/phxsql/internal/mysql/mysqld"
)

func TestHungOrOversizedPartIsReportedAsMissing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		disk := make(chan struct{})
		defer close(disk)
		d := gather(t.Context(), []part{
			{"hung", func(context.Context) ([]byte, error) { <-disk; return nil, nil }},
			{"large", func(context.Context) ([]byte, error) { return make([]byte, maxFile+1), nil }},
			{"fine", func(context.Context) ([]byte, error) { return []byte("x"), nil }},
		}, partTimeout)
		if len(d.Files) != 1 || d.Files[0].Name != "fine" || len(d.Missing) != 2 {
			t.Errorf("got %d files, and missing: %v", len(d.Files), d.Missing)
		}
	})
}

func TestEndOfRotatedServerLogIsCollected(t *testing.T) {
	c := config.Default()
	c.Node.DataDir = t.TempDir()
	path := mysqld.ErrorLog(filepath.Dir(c.SocketPath()))
	if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
		t.Fatal(err)
	}
	for file, text := range map[string]string{
		path + ".1": recordHeader + "first\n" + strings.Repeat("x", maxLog) + "\n" + recordHeader + "earlier\n",
		path:        recordHeader + "last\n",
	} {
		if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	if got, err := serverLog(&c); err != nil || string(got) != recordHeader+"earlier\n"+recordHeader+"last\n" {
		t.Errorf("got %q, %v", got, err)
	}
}
