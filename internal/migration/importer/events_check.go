package importer

import (
	"context"

	"github.com/phxsql/phxsql/internal/admin/config"
	"github.com/phxsql/phxsql/internal/mysql/catalog"
)

// AcceptEvents is the name of the finding that lists the source's enabled scheduled events. If the
// operator passes it to --accept, an import with --copy-only enables these events in the cluster.
const AcceptEvents = "events"

// events reports which scheduled events will run in the cluster.
func (c *checker) events(ctx context.Context) error {
	events, err := catalog.Events(ctx, c.conn, migrated)
	if err != nil {
		return err
	}
	var enabled, replicated []string
	for _, e := range events {
		name := e.Schema + "." + e.Name
		switch {
		case !c.source.selects(e.Schema, ""), e.Status == "DISABLED":
		case e.Status == "ENABLED":
			enabled = append(enabled, name)
		case !c.member:
			replicated = append(replicated, name)
		}
	}
	const enable = "to run them in the cluster: ALTER EVENT ... ENABLE"
	f := Finding{Name: AcceptEvents, Severity: Note, What: "enabled events: they run on the source until the cut-over, and then in the cluster",
		Do: "no action is needed"}
	switch running := c.source.on("event_scheduler"); {
	case !running && c.facts.CopyOnly:
		f = Finding{
			Name: "scheduler_off", Severity: Warning,
			What: "the source's event scheduler is off, so its events are disabled in the cluster", Do: enable,
		}
	case !running:
		f = Finding{
			Name: "scheduler_off", Severity: Warning,
			What: "the source's event scheduler is off; if it is at the cut-over, these events do not run in the cluster either",
			Do:   "to start the scheduler after the cut-over: phxsql config set " + config.RunEventsKey + " true",
		}
	case c.facts.CopyOnly:
		f.Severity, f.What = Warning, "enabled events: the source goes on running them, so they stay disabled in the cluster unless you accept this finding"
		f.Do = "stop them on the source, then run ALTER EVENT ... ENABLE in the cluster; with --accept " + AcceptEvents + " they run on both servers"
	}
	if len(enabled) > 0 {
		c.report.add(f.withObjects(enabled))
	}
	if len(replicated) > 0 {
		c.report.add(Finding{Name: "replica_events", Severity: Warning, What: "events that are disabled because the source is a replica; they stay disabled",
			Do: enable}.withObjects(replicated))
	}
	return nil
}
