package replicator

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"time"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/migration/filter"
	"github.com/phxsql/phxsql/internal/mysql/table"
	"github.com/phxsql/phxsql/internal/mysql/wire"
	"github.com/phxsql/phxsql/internal/platform/hint"
	"github.com/phxsql/phxsql/internal/replication/binlogserver"
)

// This file implements what a cut-over records and reports about the former source server.

// maxNarrowed limits the encoded size of the filter in sourceAtCutover.Migrated, because the filter
// must fit into a change of the replicated settings.
const maxNarrowed = 6 << 10

// sourceAtCutover describes the source server at the end of a cut-over. A later failback needs this
// information.
type sourceAtCutover struct {
	// File and Position are the end of the source's binary log. File is empty if that is unknown.
	File     string `json:"file,omitempty"`
	Position uint64 `json:"position,omitempty"`
	// Migrated is a filter that selects the migrated objects. Normally, it lists by exact name the
	// objects that the import has excluded. If they could not be listed, or the list is too long,
	// Migrated is the filter that the operator gave. That filter is less exact, because a pattern
	// such as shop.tmp* also matches objects that are created later.
	Migrated filter.Filter `json:"migrated,omitzero"`
}

// sourceAtCutover reads from the source what a later failback needs to know. It ignores errors:
// after a failed query, the result has no binary log position, or has f as its filter.
func (s *source) sourceAtCutover(ctx context.Context, f filter.Filter) sourceAtCutover {
	r := sourceAtCutover{Migrated: f}
	if end, err := s.end(ctx); err == nil {
		r.File, r.Position = end.file, end.position
	}
	if f.Empty() {
		return r
	}
	ctx, cancel := context.WithTimeout(ctx, queryTimeout)
	defer cancel()
	objects, err := table.Strings(ctx, s.db,
		"SELECT schema_name, '' FROM information_schema.schemata UNION ALL SELECT table_schema, table_name FROM information_schema.tables")
	if err != nil {
		return r
	}
	exact := f.Narrow(slices.DeleteFunc(objects, func(o []string) bool { return isSystem(f, o[0]) }))
	if text, err := json.Marshal(exact); err == nil && len(text) <= maxNarrowed {
		r.Migrated = exact
	}
	return r
}

// supersede tells a source that is a PhxSQL cluster that this cluster has replaced it as the
// primary, so that it must stay in read-only mode. The request is idempotent.
func (s *source) supersede(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, queryTimeout)
	defer cancel()
	_, err := s.db.ExecContext(ctx, binlogserver.SupersedeStatement)
	return err
}

// supersedeOutcome takes the result of source.supersede, and returns an error if the cut-over must
// fail. Only a successful supersede request proves that the primary cluster stays read-only. Seeing
// super_read_only there is no proof, because a master also sets it temporarily, for example while
// its log volume is full. A failed request causes only a notice if the cut-over is forced, or if
// the primary runs a release that does not support the request.
func supersedeOutcome(err error, force bool) ([]api.Problem, error) {
	switch {
	case err == nil:
		return nil, nil
	case force, wire.HasCode(err, wire.CodeUnknownVariable):
		return []api.Problem{{
			Name: "source_not_told", Reason: "the former primary cluster has not recorded the cut-over: " + err.Error(),
			Hint: "run 'phxsql read-only on' there, and never 'phxsql read-only off', because both clusters would accept writes",
		}}, nil
	}
	return nil, hint.Add(fmt.Errorf("record the cut-over in the primary cluster: %w", err), "run 'phxsql read-only on' there, then repeat the command")
}

// forcedNotices returns the warnings about a cut-over that has not stopped the source's writes.
func (c *cutover) forcedNotices(st State) []api.Problem {
	notices := []api.Problem{{
		Name:   "source_writable",
		Reason: "the source was not made read-only; while it runs, and when it returns, it accepts writes that never reach the cluster",
		Hint:   "keep applications away from it; then run 'phxsql read-only on' there if it is a cluster, or else SET GLOBAL super_read_only = ON",
	}}
	if st.byPosition() {
		// If the source has no GTIDs, the result of the cut-over already says that everything after
		// a given binary log position may be missing. No further warning is needed.
		return notices
	}
	c.progress.mu.Lock()
	defer c.progress.mu.Unlock()
	when := "it last answered"
	if at := c.progress.knownAt; !at.IsZero() {
		when = at.UTC().Format(time.DateTime) + " UTC"
	}
	return append(notices, api.Problem{
		Name: "loss_unknown", Reason: "transactions that the source committed after " + when + " may be missing too, and cannot be named",
		Hint: "when the source is available, compare its gtid_executed with the GTIDs of the cut-over in 'phxsql import status'",
	})
}
