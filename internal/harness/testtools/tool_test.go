package testtools

import (
	"context"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/phxsql/phxsql/internal/harness/testenv"
	"github.com/phxsql/phxsql/internal/mysql/install"
)

func TestFetchedToolRuns(t *testing.T) {
	testenv.OnlyFull(t)
	testenv.NotShort(t) // downloads packages
	ctx, cancel := context.WithTimeout(t.Context(), 5*time.Minute)
	defer cancel()
	tool, err := EnsureTool(ctx, "sysbench", install.Options{PrivateOnly: true, Progress: func(l string) { t.Log(l) }})
	if err != nil {
		t.Fatal(err)
	}
	// The bundled scripts are found by name, wherever the tool is run.
	cmd := tool.Command(ctx, "oltp_insert", "help")
	cmd.Dir = t.TempDir()
	out, err := cmd.CombinedOutput()
	if err != nil || (!strings.Contains(string(out), "--table_size") && !strings.Contains(string(out), "--table-size")) {
		t.Fatalf("oltp_insert help: %v: %s", err, out)
	}
}

func TestUnknownToolIsRefused(t *testing.T) {
	if _, err := EnsureTool(t.Context(), "no-such-tool", install.Options{PrivateOnly: true}); err == nil {
		t.Fatal("fetched a tool that does not exist")
	}
}

func TestRegressionSuiteIsDownloaded(t *testing.T) {
	testenv.OnlyLong(t) // downloads packages
	ctx, cancel := context.WithTimeout(t.Context(), 5*time.Minute)
	defer cancel()
	r, err := FetchRegression(ctx, install.Options{Progress: func(l string) { t.Log(l) }})
	if err != nil {
		t.Fatal(err)
	}
	for _, file := range []string{"t/func_math.test", "include/count_sessions.inc", "std_data/words.dat", "suite/json/t/array_index.test"} {
		if _, err := os.Stat(filepath.Join(r.Dir, file)); err != nil {
			t.Error(err)
		}
	}
}
