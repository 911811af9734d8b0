package importer

import (
	"context"
	"fmt"

	"github.com/phxsql/phxsql/internal/mysql/gtid"
	"github.com/phxsql/phxsql/internal/platform/hint"
)

// Restored returns the moment of data that no import has brought: the cluster was restored from the
// backups of another one, which is old. It refuses a cluster that has nothing from there.
func Restored(ctx context.Context, old *Old, to *Cluster) (Position, error) {
	var text string
	if err := to.db.QueryRowContext(ctx, "SELECT @@GLOBAL.gtid_executed").Scan(&text); err != nil {
		return Position{}, fmt.Errorf("ask the cluster what it has: %w", err)
	}
	here, err := gtid.ParseSet(text)
	if err != nil {
		return Position{}, fmt.Errorf("ask the cluster what it has: %w", err)
	}
	there, err := gtid.ParseSet(old.executed())
	if err != nil {
		return Position{}, fmt.Errorf("ask %s what it has: %w", old.address, err)
	}
	own := here.Clone()
	own.Subtract(there)
	if own.Count() == here.Count() {
		return Position{}, hint.Add(fmt.Errorf("the cluster has no transaction of %s", old.address), "restore it from the backups of that one, or copy the data: leave out --no-copy")
	}
	return Position{GTIDs: here.String()}, nil
}
