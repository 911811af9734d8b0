package upstream

import (
	"slices"
	"strings"

	"github.com/phxsql/phxsql/internal/mysql/sqladmin"
)

// eventState is the replicated state of scheduled events during an import.
//
// No event runs while the cluster replicates, because it has no master. The next master enables all
// events that the log does not list as disabled (journal.DisabledEvents), so the leader keeps that
// list in sync with the source. The cut-over then depends on neither the source nor the command
// that requested it. An import that ends without a cut-over must undo this; see holdEvents.
type eventState struct {
	// Own are the enabled events that the cluster had before the import.
	Own []eventName `json:"own,omitempty"`
	// SchedulerOff is the last known state of the source's scheduler.
	SchedulerOff bool `json:"scheduler_off,omitempty"`
	// Held means that the import has ended and the master must disable all events except Own.
	Held bool `json:"held,omitempty"`
	// RunEvents is the setting that the master restores afterward, or empty for none.
	RunEvents string `json:"run_events,omitempty"`
}

// eventName is a schema and a lowercase name.
type eventName = [2]string

func nameOf(e sqladmin.Event) eventName { return eventName{e.Schema, strings.ToLower(e.Name)} }

func (es eventState) owns(e sqladmin.Event) bool { return slices.Contains(es.Own, nameOf(e)) }
