package datadir

import (
	"strings"
	"testing"

	"github.com/phxsql/phxsql/internal/platform/hint"
)

func TestInsufficientFreeSpaceIsReportedWithHint(t *testing.T) {
	if err := CheckFreeSpace(t.TempDir(), 1<<60, "look elsewhere"); err == nil || !strings.Contains(err.Error(), "not have enough space") ||
		hint.Of(err) != "look elsewhere" {
		t.Errorf("an exbibyte: %v", err)
	}
	if err := CheckFreeSpace(t.TempDir(), -1<<40, ""); err != nil { // a negative size passes on any disk
		t.Error(err)
	}
}
