package replicator

import (
	"github.com/phxsql/phxsql/internal/admin/config"
	"github.com/phxsql/phxsql/internal/replication/journal"
)

// eventsKey is the setting that holds the state of the imported events.
const eventsKey journal.Key[eventState] = "follow.events"

// SchedulerOffAsOnSource reports whether a cut-over left the cluster's event scheduler off because
// the source's scheduler was off. In that case, a new master enables and disables the individual
// events as usual, but does not start the scheduler.
func SchedulerOffAsOnSource(s *journal.Settings) bool {
	run := s.Values[config.RunEventsKey]
	return !eventsKey.IsSet(s) && run.Value == "false" && run.By == systemAuthor
}
