package settings

import (
	"context"
	"errors"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/replication/entry"
	"github.com/phxsql/phxsql/internal/replication/journal"
)

// ReadOnlyKey is present in the settings while the cluster is in read-only mode. It is not a
// configuration key: no node's file can set it, and a restored cluster does not inherit it.
const ReadOnlyKey journal.Key[bool] = "read_only"

// StandbysKey names the setting that lists the standby clusters of this cluster; see package standbys.
const StandbysKey = "standbys"

// supersededKey records that a server outside this cluster has taken over the writes. The key
// applies only to the period of read-only mode in which it was set. It is ignored after that mode
// has been turned off, even if the mode is later turned on again.
const supersededKey journal.Key[bool] = "read_only.superseded"

// IsSuperseded reports whether a server outside this cluster has taken over the writes.
func IsSuperseded(s *journal.Settings) bool {
	return ReadOnlyKey.IsSet(s) && supersededKey.ChangedAt(s) >= ReadOnlyKey.ChangedAt(s)
}

// MarkSuperseded extends the settings change c to turn read-only mode on, and to record that a
// server outside this cluster has taken over the writes. Afterward, only the cut-over of an
// import or a request with --accept split_brain turns that mode off.
func MarkSuperseded(c *entry.Change, now *journal.Settings) error {
	switch {
	case !ReadOnlyKey.IsSet(now):
		return errors.Join(ReadOnlyKey.Set(c, true), supersededKey.Set(c, true))
	case IsSuperseded(now):
		return nil
	}
	return supersededKey.Set(c, true)
}

// Supersede records in the replicated log that a server outside this cluster has taken over the
// writes; see MarkSuperseded. It works only on the leader, and in read-only mode.
func (sh *Shared) Supersede(ctx context.Context, by string) error {
	_, err := sh.Change(ctx, func(now *journal.Settings) (entry.Change, error) {
		c := entry.Change{By: by}
		if !ReadOnlyKey.IsSet(now) {
			return c, api.Refused("not_read_only", "the cluster is not in read-only mode", "run 'phxsql read-only on' first")
		}
		err := MarkSuperseded(&c, now)
		return c, err
	})
	return err
}

// Superseded reports whether a server outside this cluster has taken over the writes.
func (sh *Shared) Superseded() bool {
	s, _ := sh.o.Journal.Settings()
	return IsSuperseded(s)
}

// ReadOnly reports whether the cluster is in read-only mode. It reads the latest settings from the
// replicated log, and not the cached configuration, which can lag. On a new leader, the result is
// thus correct as soon as the leader has read all log entries from before its own epoch.
func (sh *Shared) ReadOnly() bool {
	s, _ := sh.o.Journal.Settings()
	return ReadOnlyKey.IsSet(s)
}

// ChangeReadOnly turns the cluster's read-only mode on or off by storing it in the log. It works
// only on the leader.
func (sh *Shared) ChangeReadOnly(ctx context.Context, req api.ReadOnlyRequest) error {
	on := req.Enabled == nil || *req.Enabled
	_, err := sh.Change(ctx, func(now *journal.Settings) (entry.Change, error) {
		c := entry.Change{By: req.By}
		switch {
		case !on && IsSuperseded(now) && !req.Force:
			return c, api.Refused("superseded", "another server has taken over from this cluster, and both would accept writes",
				"'phxsql standby rejoin' makes this cluster its standby; if the other server accepts no writes, use --accept split_brain")
		case !on:
			supersededKey.Unset(&c, now)
			ReadOnlyKey.Unset(&c, now)
		case !ReadOnlyKey.IsSet(now):
			return ReadOnlyKey.Change(req.By, true)
		}
		return c, nil
	})
	return err
}
