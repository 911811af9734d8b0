package clientlog

import (
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/harness/keytest"
	"github.com/phxsql/phxsql/internal/platform/keystore"
)

// oldRecord is an entry of the slow query log as 1.4 stores and sends it.
func oldRecord() api.ClientRecord {
	return api.ClientRecord{Time: time.Now(), Event: api.RecordQuery, Statement: "SELECT SHA2('s3cret', 256)", Normalized: "SELECT SHA2(?, ?)"}
}

func TestValuesOfEarlierReleaseAreRemovedFromFiles(t *testing.T) {
	for _, keys := range []*keystore.Store{nil, keytest.Open(t, t.TempDir())} {
		dir := t.TempDir()
		f := newFile(filepath.Join(dir, "slow.log"), keys, 1, slog.New(slog.DiscardHandler))
		put(f, oldRecord())
		if err := os.Rename(f.path, f.path+".1"); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(f.path, []byte(`{"time":"2026-01-01T00:00:00Z","statement":"SELECT 's3cret`), 0o600); err != nil { // a torn write
			t.Fatal(err)
		}
		put(f, oldRecord())
		for range 2 {
			if err := RemoveValues(dir, keys); err != nil {
				t.Fatal(err)
			}
		}
		for _, path := range []string{f.path, f.path + ".1"} {
			stored, err := os.ReadFile(path)
			plain, _ := keys.UnsealAll(stored)
			if err != nil || strings.Contains(string(plain), "s3cret") || strings.Contains(string(stored), "SHA2") != (keys == nil) {
				t.Errorf("%s has %s: %v", path, plain, err)
			}
		}
		if records, gaps := readAll(t, api.ClientLogQuery{Search: "sha2"}, f); len(records) != 2 || len(gaps) > 0 {
			t.Errorf("%+v, %q", records, gaps)
		}
	}
}

func TestValuesFromMemberOfEarlierReleaseAreNeitherShownNorSearched(t *testing.T) {
	f := testFile(t, 1)
	put(f, oldRecord())
	if records, _ := readAll(t, api.ClientLogQuery{}, f); len(records) != 1 || strings.Contains(fmt.Sprint(records), "s3cret") {
		t.Errorf("%+v", records)
	}
	if records, _ := readAll(t, api.ClientLogQuery{Search: "s3cret"}, f); len(records) > 0 {
		t.Errorf("a search has found %+v", records)
	}
}
