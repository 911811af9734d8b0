package membership

import (
	"errors"
	"time"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/replication/entry"
	"github.com/phxsql/phxsql/internal/replication/journal"
)

// tokenTime is the time by which tokens expire. Unless a majority agrees on it, a token that seems to
// have expired is neither accepted nor treated as expired for good.
type tokenTime struct {
	time.Time
	agreed bool
}

func (t *TokenService) now() tokenTime {
	now, agreed := time.Now(), true
	if t.o.Now != nil {
		now, agreed = t.o.Now()
	}
	return tokenTime{now.UTC().Truncate(time.Second), agreed}
}

// add is like addToken, but deletes no records without an agreed time.
func (now tokenTime) add(s *journal.Settings, r tokenRecord) (entry.Change, error) {
	c, err := addToken(s, r, now.Time)
	if !now.agreed {
		c.Unset = nil
	}
	return c, err
}

// revoke is like revokeToken, but also revokes a token whose expiry is in doubt.
func (now tokenTime) revoke(s *journal.Settings, req api.RevokeRequest) (tokenRecord, entry.Change, error) {
	r, c, err := revokeToken(s, req, now.Time)
	if err == nil && !now.agreed && r.state(now.Time) == api.TokenExpired {
		r.Revoked = now.Time
		c, err = r.set(entry.Change{By: req.By})
	}
	return r, c, err
}

// confirm turns the refusal of an expired token into a temporary error if the time is in doubt.
func (now tokenTime) confirm(err error) error {
	if refusal, ok := errors.AsType[*api.Error](err); ok && refusal.Name == "token_expired" && !now.agreed {
		return api.Unavailable("time_unconfirmed", "the token seems to have expired, but no majority of the members confirms the time",
			"try again when a majority is running with synchronized clocks, or use another node")
	}
	return err
}
