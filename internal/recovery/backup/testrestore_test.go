package backup

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/phxsql/phxsql/internal/recovery/archive"
	"github.com/phxsql/phxsql/internal/recovery/restore"
)

func TestTestRestoreIsScheduledWhenDue(t *testing.T) {
	now := time.Date(2026, 12, 18, 12, 0, 0, 0, time.UTC)
	ago := func(hours int) time.Time { return now.Add(-time.Duration(hours) * time.Hour) }
	newest := archive.FullBackup{ID: "B"}
	for _, c := range []struct {
		name           string
		last           archive.TestRestore
		decryptable    bool
		try, newBackup bool
	}{
		{"there was none", archive.TestRestore{}, true, true, false},
		{"there was none, and another node made the copy", archive.TestRestore{}, false, true, true},
		{"the copy was tried", archive.TestRestore{At: ago(13), Copy: "B"}, true, false, false},
		{"the copy was tried a day ago", archive.TestRestore{At: ago(24), Copy: "B"}, true, true, false},
		{"a new copy, soon after a test restore", archive.TestRestore{At: ago(1), Copy: "A"}, true, false, false},
		{"a new copy, some time after a test restore", archive.TestRestore{At: ago(23), Copy: "A"}, true, true, false},
		{"the copy is damaged", archive.TestRestore{At: ago(0), Copy: "B", Failure: "x", Failures: 1}, true, true, true},
		{"the next one was, too", archive.TestRestore{At: ago(1), Copy: "B", Failure: "x", Failures: 2}, true, false, false},
		{"the next one was, too, a day ago", archive.TestRestore{At: ago(24), Copy: "B", Failure: "x", Failures: 2}, true, true, true},
		{"a new copy after a damaged one", archive.TestRestore{At: ago(0), Copy: "A", Failure: "x", Failures: 1}, true, true, false},
	} {
		try, newBackup := planTestRestore(c.last, newest, c.decryptable, 24*time.Hour, now)
		if try != c.try || newBackup != c.newBackup {
			t.Errorf("%s: try %v, with a new copy %v", c.name, try, newBackup)
		}
	}
}

// The failure reason, which is stored unencrypted, contains no user data.
func TestStoredRestoreErrorOmitsUserData(t *testing.T) {
	for _, c := range []struct {
		err  error
		want string
	}{
		{fmt.Errorf("read instance 5: %w", archive.ErrDamaged), "read instance 5"},
		{&restore.MismatchError{Where: "shop.orders"}, "differ from the cluster's"},
		{errors.New("duplicate entry 'ann'"), "could not be restored"},
	} {
		got := redactedReason(c.err)
		if !strings.Contains(got, c.want) || strings.Contains(got, "orders") || strings.Contains(got, "ann") {
			t.Errorf("%v: %s", c.err, got)
		}
	}
}
