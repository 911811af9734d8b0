package importer

import (
	"context"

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
	c.scheduledEvents(events)
	return nil
}
