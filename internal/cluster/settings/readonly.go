package settings

import (
	"context"
	"fmt"
	"time"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/replication/entry"
	"github.com/phxsql/phxsql/internal/replication/journal"
	"github.com/phxsql/phxsql/paxos"
)

// ReadOnlyKey is present in the settings while the cluster is in read-only mode. It is not a
// configuration key: no node's file can set it, and a restored cluster does not inherit it.
const ReadOnlyKey journal.Key[bool] = "read_only"

// ReadOnly reports whether the cluster is in read-only mode. It reads the journal directly, so that
// a new leader knows the mode as soon as the leader has read its epoch from the log.
func (sh *Shared) ReadOnly() bool {
	s, _ := sh.o.Journal.Settings()
	return ReadOnlyKey.IsSet(s)
}

// ChangeReadOnly turns the cluster's read-only mode on or off by storing it in the log. It works
// only on the leader.
func (sh *Shared) ChangeReadOnly(ctx context.Context, on bool, by string) error {
	_, err := sh.Change(ctx, func(now *journal.Settings) (entry.Change, error) {
		c := entry.Change{By: by}
		switch {
		case !on:
			ReadOnlyKey.Unset(&c, now)
		case !ReadOnlyKey.IsSet(now):
			if err := sh.checkReadOnly(); err != nil {
				return c, err
			}
			return ReadOnlyKey.Change(by, true)
		}
		return c, nil
	})
	return err
}

// checkReadOnly returns an error unless every member that could become the master is known to
// support read-only mode. For a member that is down, its last announcement is used.
func (sh *Shared) checkReadOnly() error {
	for _, m := range sh.o.Group.Leader().Members.List {
		if m.ID == sh.o.Self || m.Role == paxos.Witness {
			continue
		}
		switch an, _, heard := sh.o.Peers.Get(m.ID, time.Now()); {
		case !heard:
			return api.Refused("old_release",
				fmt.Sprintf("member %d is down, and may run a release without read-only mode", m.ID), "start or remove it first")
		case !an.ReadOnlyMode:
			return api.Refused("old_release", fmt.Sprintf("member %d runs a release without read-only mode", m.ID), "upgrade it first")
		}
	}
	return nil
}
