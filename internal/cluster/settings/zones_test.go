package settings

import (
	"context"
	"errors"
	"slices"
	"testing"

	"github.com/phxsql/phxsql/internal/replication/entry"
	"github.com/phxsql/phxsql/internal/replication/journal"
)

// The release of the time zone data is recorded only after the tables are loaded. A failure to
// record it does not cause another load.
func TestTimeZoneDataVersionIsRecordedAfterLoading(t *testing.T) {
	var steps []string
	failOnce := func(step string) error {
		again := slices.Contains(steps, step)
		steps = append(steps, step)
		if again {
			return nil
		}
		return errors.New(step + " failed")
	}
	load := func() error { return failOnce("load") }
	record := func(context.Context, func(*journal.Settings) (entry.Change, error)) (*journal.Settings, error) {
		return nil, failOnce("record")
	}
	var k zoneKeeper
	for try := 1; try <= 3; try++ {
		if err := k.update(t.Context(), "2026a", load, record); (err == nil) != (try == 3) {
			t.Errorf("attempt %d: %v", try, err)
		}
	}
	if want := []string{"load", "load", "record", "record"}; !slices.Equal(steps, want) {
		t.Errorf("steps %q, want %q", steps, want)
	}
}
