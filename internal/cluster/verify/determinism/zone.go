package determinism

// noteZoneChange records whether a connection may change its time zone within a transaction. MySQL
// may then log the transaction's BEGIN event with the zone from before the change, so the Amender
// replaces that with the session's zone at the commit.
func (m *Master) noteZoneChange(connection uint32, changes bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if len(m.changedTimeZone) == maxCached {
		clear(m.changedTimeZone)
	}
	m.changedTimeZone[connection] = changes
}

// hasChangedTimeZone reports whether a connection may have changed its time zone within a
// transaction.
func (m *Master) hasChangedTimeZone(connection uint32) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.changedTimeZone[connection]
}
