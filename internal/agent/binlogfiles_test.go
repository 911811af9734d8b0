package agent

import (
	"context"
	"testing"

	"github.com/phxsql/phxsql/internal/replication/entry"
	"github.com/phxsql/phxsql/internal/replication/journal"
)

// If several members ask for a new binary log file, only one file must be started.
func TestDuplicateRequestsStartOnlyOneBinlogFile(t *testing.T) {
	now := &journal.Settings{Values: map[string]journal.Setting{}}
	change := changeSettings(func(_ context.Context, f func(*journal.Settings) (entry.Change, error)) (*journal.Settings, error) {
		c, err := f(now)
		for key, v := range c.Set {
			now.At += 100
			now.Values[key] = journal.Setting{Value: v, Instance: now.At}
		}
		return now, err
	})
	for _, c := range []struct {
		req  beginFileRequest
		want string
	}{
		{beginFileRequest{50, 0}, "1000000"}, {beginFileRequest{60, 0}, "1000000"},
		{beginFileRequest{100, 0}, "2000000"}, {beginFileRequest{120, 0}, "2000000"},
		{beginFileRequest{200, 2000003}, "2000003"}, {beginFileRequest{210, 2000003}, "2000003"},
	} {
		if _, err := change.beginFile(t.Context(), 2, c.req); err != nil || journal.FilesKey.Stored(now).Value != c.want {
			t.Errorf("for a member at %d: %+v, %v, want %s", c.req.Through, now.Values, err, c.want)
		}
	}
}
