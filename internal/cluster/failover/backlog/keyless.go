package backlog

import (
	"context"
	"log/slog"
	"sync/atomic"
	"time"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/mysql/diagnostics"
	"github.com/phxsql/phxsql/internal/platform/retry"
	"github.com/phxsql/phxsql/internal/platform/telemetry"
)

const (
	// largeTable is the reporting threshold, in rows, for tables without a key. Smaller tables are
	// not reported.
	largeTable = 10_000
	maxNamed   = 10
	// keylessPeriod is the minimum pause between two runs of the query that finds tables without a
	// key. If the query is slow, the pause grows, to limit the load on the server. The pause is
	// then the shorter of the last two query durations, multiplied by keylessDuty, and at most
	// maxKeylessPause.
	keylessPeriod   = 5 * time.Second
	keylessDuty     = 500
	maxKeylessPause = time.Minute
)

// Keyless caches the list of large tables without a usable key. The zero value is ready to use.
type Keyless struct {
	tables atomic.Pointer[api.KeylessTables]
}

// Tables returns the latest list, or nil if it is empty.
func (k *Keyless) Tables() *api.KeylessTables { return k.tables.Load() }

// Run refreshes the list of tables without a key until ctx ends. If the server does not respond,
// the previous list is kept.
func (k *Keyless) Run(ctx context.Context, server *diagnostics.Tables, log *slog.Logger) {
	var due time.Time
	var before time.Duration
	for now := range retry.Every(ctx, keylessPeriod) {
		if now.Before(due) {
			continue
		}
		list, err := server.Keyless(ctx, largeTable)
		took := time.Since(now)
		due, before = now.Add(min(keylessDuty*min(took, before), maxKeylessPause)), took
		if err != nil {
			log.Debug("tables without a key not listed", telemetry.KeyError, err)
			continue
		}
		k.tables.Store(summarize(list))
	}
}

func summarize(list []diagnostics.TableRows) *api.KeylessTables {
	if len(list) == 0 {
		return nil
	}
	k := &api.KeylessTables{Count: len(list)}
	for _, t := range list[:min(len(list), maxNamed)] {
		k.Largest = append(k.Largest, api.TableRows{Table: tableText(t.Table.Schema, t.Table.Name), Rows: t.Rows})
	}
	return k
}
