package main

import (
	"strings"
	"testing"
	"time"

	"github.com/phxsql/phxsql/internal/admin/api"
)

func TestPartialTestRestoreIsNotReportedAsComplete(t *testing.T) {
	for _, partial := range []bool{false, true} {
		text := trialText(&api.BackupTrial{Partial: partial}, func(time.Time) string { return "today" })
		if strings.Contains(text, "all rows") == partial {
			t.Errorf("partial %v: %s", partial, text)
		}
	}
}
