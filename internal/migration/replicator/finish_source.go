package replicator

import (
	"context"
	"encoding/json"
	"slices"
	"time"

	"github.com/phxsql/phxsql/internal/migration/filter"
	"github.com/phxsql/phxsql/internal/mysql/table"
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

// lastAnswer returns when the source last reported its GTID set to this node, or zero.
func (p *progress) lastAnswer() time.Time {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.knownAt
}
