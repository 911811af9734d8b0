package replicator

import (
	"slices"
	"strings"

	"github.com/phxsql/phxsql/internal/mysql/sqladmin"
)

// eventState is the replicated state of scheduled events during an import.
//
// No scheduled event runs during an import, because the cluster has no master. The next master
// enables all events, except those that the replicated log lists as disabled
// (journal.DisabledEvents). The leader therefore keeps that list in sync with the source. As a
// result, the right events are enabled after a cut-over, even if the source or the operator's
// command is no longer running. If an import ends without a cut-over, the imported events must be
// disabled again; see holdEvents.
type eventState struct {
	// Own lists the enabled events that the cluster had before the import.
	Own []eventName `json:"own,omitempty"`
	// SchedulerOff is true if the source's event scheduler was off when it was last checked.
	SchedulerOff bool `json:"scheduler_off,omitempty"`
	// Held is true while the event scheduler is kept off after an import has ended, because the
	// master has not disabled the imported events yet. Every event that is not listed in the field
	// Own counts as imported.
	Held bool `json:"held,omitempty"`
	// RunEvents is the value that engine.run_events had before the import turned the event
	// scheduler off. The master restores it after it has disabled the imported events. It is empty
	// if the setting had no value.
	RunEvents string `json:"run_events,omitempty"`
}

// eventName identifies a scheduled event by its schema and its lowercase name.
type eventName = [2]string

func nameOf(e sqladmin.Event) eventName { return eventName{e.Schema, strings.ToLower(e.Name)} }

func (es eventState) owns(e sqladmin.Event) bool { return slices.Contains(es.Own, nameOf(e)) }
