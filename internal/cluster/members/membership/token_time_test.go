package membership

import (
	"errors"
	"testing"
	"time"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/replication/entry"
	"github.com/phxsql/phxsql/internal/replication/journal"
)

func TestTokenDoesNotExpireWithoutAnAgreedTime(t *testing.T) {
	created := time.Date(2030, 1, 1, 0, 0, 0, 0, time.UTC)
	old := tokenRecord{Hash: hashToken("old"), Created: created, Expires: created.Add(time.Hour)}
	c, err := old.set(entry.Change{})
	if err != nil {
		t.Fatal(err)
	}
	s := &journal.Settings{Values: map[string]journal.Setting{}}
	for key, value := range c.Set {
		s.Values[key] = journal.Setting{Value: value}
	}
	for agreed, want := range map[bool]string{true: "token_expired", false: "time_unconfirmed"} {
		now := tokenTime{created.AddDate(0, 1, 0), agreed}
		_, err := useToken(s, "old", now.Time)
		if refusal, ok := errors.AsType[*api.Error](now.confirm(err)); !ok || refusal.Name != want {
			t.Errorf("agreed %v: %v", agreed, now.confirm(err))
		}
		if c, err := now.add(s, tokenRecord{Hash: hashToken("new")}); err != nil || (len(c.Unset) > 0) != agreed {
			t.Errorf("agreed %v: deleted %v (%v)", agreed, c.Unset, err)
		}
		if _, c, err := now.revoke(s, api.RevokeRequest{ID: tokenID(old.Hash)}); err != nil || (len(c.Set) > 0) == agreed {
			t.Errorf("agreed %v: revoked %v (%v)", agreed, c.Set, err)
		}
	}
}
