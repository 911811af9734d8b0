package agent

import (
	"context"
	"testing"

	"github.com/phxsql/phxsql/internal/replication/entry"
	"github.com/phxsql/phxsql/internal/replication/journal"
)

// A file begins once for all members that do not know the files.
func TestFileBeginsOnceForAll(t *testing.T) {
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
		wish fileWish
		want string
	}{{fileWish{50}, "1000000"}, {fileWish{60}, "1000000"}, {fileWish{100}, "2000000"}, {fileWish{120}, "2000000"}} {
		if _, err := change.beginFile(t.Context(), 2, c.wish); err != nil || now.Values[journal.FilesKey].Value != c.want {
			t.Errorf("for a member at %d: %+v, %v, want %s", c.wish.Through, now.Values, err, c.want)
		}
	}
}
