package source

import (
	"context"
	"errors"
	"fmt"

	"github.com/phxsql/phxsql/internal/mysql/gtid"
	"github.com/phxsql/phxsql/internal/mysql/queryevent"
	"github.com/phxsql/phxsql/internal/replication/journal"
)

// ErrSkipped means that a replica lacks a transaction that changed rows, but has later
// transactions. Applying the missing transaction now would overwrite newer rows, so the replica
// must be rebuilt.
var ErrSkipped = errors.New("the server has skipped a transaction that changed rows, and has applied later ones")

// CheckOrder verifies that a replica has applied the log's row changes without skipping any, and
// returns ErrSkipped otherwise. It reads the log from the position at which the replica would
// resume replication.
func (s *Source) CheckOrder(ctx context.Context, executed *gtid.Set) error {
	if s.o.omitsSkipped() {
		return nil
	}
	cursor, err := journal.Resume(s.journal, executed)
	if err != nil {
		return err
	}
	var xa queryevent.XAReader
	defer xa.Close()
	check := func(t *transaction) error {
		if !cursor.InGap() || cursor.Voided(t.GTID) || t.isStatement() || t.isEmpty() {
			return nil
		}
		_, kind, err := xa.Read(t.open())
		if err == nil && (kind == queryevent.XANone || kind == queryevent.XAOnePhase) {
			err = fmt.Errorf("%w: it lacks %v", ErrSkipped, t.GTID)
		}
		return err
	}
	for cursor.InGap() && cursor.Next() <= s.log.Chosen() {
		v, err := cursor.Read()
		if err == nil && v != nil {
			err = eachMissing(cursor, v, check)
		}
		if err = errors.Join(err, ctx.Err()); err != nil {
			return err
		}
	}
	return nil
}

func (o *Options) omitsSkipped() bool { return o.OmitSkipped != nil && o.OmitSkipped() }
