package replicator

import (
	"strings"
	"testing"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/platform/rowdata"
	"github.com/phxsql/phxsql/internal/replication/entry"
	"github.com/phxsql/phxsql/internal/replication/journal"
)

// The statement at which an import pauses is stored in a replicated setting. A long statement is
// truncated, because a settings change has a size limit.
func TestLongStatementThatPausesImportIsStoredTruncated(t *testing.T) {
	var c entry.Change
	c.Assign(string(journal.VoidKey), strings.Repeat("1", maxVoidedText))
	if err := addPause(&c, api.FollowPause{Statement: rowdata.Value(strings.Repeat(`"é`, 1<<20))}); err != nil {
		t.Fatal(err)
	}
	if _, err := c.Encode(); err != nil {
		t.Error(err)
	}
	if p, err := pausedKey.Decode(c.Set[string(pausedKey)]); err != nil || !p.Truncated || len(p.Statement) < 1<<10 {
		t.Errorf("a statement of %d bytes, truncated: %t, %v", len(p.Statement), p.Truncated, err)
	}
}
