package importer

import (
	"context"

	"github.com/phxsql/phxsql/internal/admin/config"
)

// events reports which scheduled events will run in the cluster.
func (c *checker) events(ctx context.Context) error {
	rows, err := c.list(ctx,
		"SELECT event_schema, event_name, status FROM information_schema.events WHERE status <> 'DISABLED' AND event_schema NOT IN ("+systemSchemas+") ORDER BY 1, 2")
	if err != nil {
		return err
	}
	var enabled, replicated []string
	for _, r := range rows {
		switch name := r[0] + "." + r[1]; {
		case !c.source.selects(r[0], ""):
		case r[2] == "ENABLED":
			enabled = append(enabled, name)
		case !c.member:
			replicated = append(replicated, name)
		}
	}
	const enable = "to run them in the cluster: ALTER EVENT ... ENABLE"
	f := Finding{Name: "events", Severity: Note, What: "enabled events: they run on the source until the cut-over, and then in the cluster", Do: "nothing"}
	switch running := c.source.on("event_scheduler"); {
	case !running && c.facts.CopyOnly:
		f = Finding{Name: "scheduler_off", Severity: Warning, What: "the source's event scheduler is off, so its events are disabled in the cluster", Do: enable}
	case !running:
		f = Finding{
			Name: "scheduler_off", Severity: Warning, What: "the source's event scheduler is off; if it is at the cut-over, these events do not run in the cluster either",
			Do: "to start the scheduler after the cut-over: phxsql config set " + config.RunEventsKey + " true",
		}
	case c.facts.CopyOnly:
		f.Severity, f.What = Warning, "enabled events: after the copy they run on both servers"
		f.Do = "to prevent that, run SET GLOBAL event_scheduler = OFF on the source before the copy"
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
