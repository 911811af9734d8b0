package determinism

import (
	"context"
	"fmt"

	"github.com/phxsql/phxsql/internal/mysql/table"
	"github.com/phxsql/phxsql/internal/proxy"
)

// admitZone checks a command that may change the session's time zone. The binary log records only
// one time zone per transaction. The change is therefore refused if the transaction has already
// written to a table whose expressions depend on the zone.
//
// Otherwise the change is allowed. MySQL may then log the transaction's BEGIN event with the zone
// from before the change. admitZone therefore records the connection in Master.changedTimeZone, so
// that the Amender puts the session's current zone in the event.
func (m *Master) admitZone(ctx context.Context, c *proxy.GuardedCommand, s script) error {
	if s.zone == "" || !m.o.Server.Enabled() {
		return nil
	}
	var written []table.Name
	if c.InTransaction {
		var err error
		if written, err = m.o.Server.Written(ctx, c.Connection); err != nil {
			return refusal("read definitions: " + err.Error())
		}
	}
	for _, t := range written {
		definition, err := m.o.Server.CreateStatement(ctx, t)
		if _, depends := table.ZoneDependence(definition); err != nil || !depends { // an error is ignored, because t may be a view
			continue
		}
		same, err := c.Query(fmt.Sprintf("SELECT 1 FROM DUAL WHERE LOWER(@@SESSION.time_zone) = CONVERT(X'%x' USING utf8mb4) LIMIT 1", s.zone))
		if same > 0 || err != nil {
			return err
		}
		return refusal(fmt.Sprintf("time_zone cannot change in a transaction that has written to %v, whose expressions depend on it; commit first", t))
	}
	if len(written) > 0 || !s.onlySets {
		m.mu.Lock()
		defer m.mu.Unlock()
		if len(m.changedTimeZone) == maxCached {
			clear(m.changedTimeZone)
		}
		m.changedTimeZone[c.Connection] = true
	}
	return nil
}

// hasChangedTimeZone reports whether a connection may have changed its time zone within a
// transaction.
func (m *Master) hasChangedTimeZone(connection uint32) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.changedTimeZone[connection]
}
