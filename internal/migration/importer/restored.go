package importer

import (
	"context"
	"fmt"

	"github.com/phxsql/phxsql/internal/mysql/gtid"
	"github.com/phxsql/phxsql/internal/platform/hint"
)

// Restored returns the position at which replication starts if the target cluster was restored from
// backups of the source cluster, instead of being copied. The position is the target's
// gtid_executed. The second result holds the target's transactions that the source lacks. Restored
// fails if the two clusters have no transaction in common.
func Restored(ctx context.Context, source *Source, to *Cluster) (at Position, own *gtid.Set, err error) {
	var text string
	if err := to.db.QueryRowContext(ctx, "SELECT @@GLOBAL.gtid_executed").Scan(&text); err != nil {
		return at, nil, fmt.Errorf("read the GTID set of the cluster: %w", err)
	}
	targetSet, err := gtid.ParseSet(text)
	if err != nil {
		return at, nil, fmt.Errorf("read the GTID set of the cluster: %w", err)
	}
	sourceSet, err := gtid.ParseSet(source.executed())
	if err != nil {
		return at, nil, fmt.Errorf("read the GTID set of %s: %w", source.address, err)
	}
	own = targetSet.Minus(sourceSet)
	if own.Count() == targetSet.Count() {
		return at, nil, hint.Add(fmt.Errorf("the cluster has no transaction of %s", source.address),
			"restore it from the backups of that cluster, or omit --no-copy to copy the data")
	}
	return Position{GTIDs: targetSet.String()}, own, nil
}
