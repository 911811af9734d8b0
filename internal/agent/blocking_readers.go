package agent

import (
	"context"
	"time"

	"github.com/phxsql/phxsql/internal/mysql/applier"
)

// endBlockingReaders enforces replication.max_reader_delay until ctx ends.
func (a *Agent) endBlockingReaders(ctx context.Context) {
	a.db.Replica.EndBlockingReaders(ctx, applier.ReaderPolicy{
		MaxDelay:   func() time.Duration { return a.settings.Now().Replication.MaxReaderDelay.D() },
		Disconnect: a.proxy.DisconnectReader,
	})
}
