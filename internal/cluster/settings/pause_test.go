package settings

import (
	"testing"
	"time"

	"github.com/phxsql/phxsql/internal/replication/journal"
)

// A failover pause always expires. A pause is ignored if its stored value is unreadable, or if it
// would last longer than maxPause, for example because a clock was wrong.
func TestFailoverPauseExpires(t *testing.T) {
	now := time.Date(2026, 12, 22, 12, 0, 0, 0, time.UTC)
	for text, want := range map[string]bool{
		`{"master":1,"until":"2026-12-22T12:00:01Z"}`: true,
		`{"master":1,"until":"2026-12-22T12:00:00Z"}`: false,
		`{"master":1,"until":"2026-12-23T12:00:00Z"}`: false,
		`soon`: false,
	} {
		s := &journal.Settings{Values: map[string]journal.Setting{string(pauseKey): {Value: text, Instance: 7}}}
		p, at, ok := pauseOf(s, now)
		if ok != want || (ok && (p.Master != 1 || at != 7)) {
			t.Errorf("%s: %+v at %d, %v", text, p, at, ok)
		}
	}
	if _, _, ok := pauseOf(&journal.Settings{}, now); ok {
		t.Error("empty settings contain a pause")
	}
}
