package binlogserver

import (
	"context"
	"errors"
	"maps"

	"github.com/phxsql/phxsql/internal/mysql/gtid"
	"github.com/phxsql/phxsql/internal/mysql/wire"
	"github.com/phxsql/phxsql/internal/replication/journal"
)

// Change data capture tools compute GTID sets as if one UUID had written the whole log, but each
// master has its own. The checks in this file refuse the sets with which such a tool would skip or
// repeat changes without noticing.

// checkContinuity refuses a request by GTID that does not continue the log from one position.
// The set of a replica says exactly which transactions it wants.
func (s *Server) checkContinuity(ctx context.Context, r *request, client Reader) error {
	if r.executed == nil || client.Replica {
		return nil
	}
	if err := s.awaitUnknownSources(ctx, r.executed); err != nil {
		return err
	}
	from, err := s.o.History.ReadAfter(ctx, r.executed)
	if err != nil {
		return s.purged(r, err)
	}
	start := from.Files().Position()
	omission, err := from.FindOmission(ctx, r.executed)
	if err != nil {
		return s.purged(r, err)
	}
	if omission != nil {
		return fatal("The reader's GTID set lacks %v at %s:%d, but contains later transactions of another server UUID,"+
			" so the reader would skip or repeat changes"+
			" (phxsql: each master has its own UUID; start the reader with a snapshot, or with a GTID set that has all earlier transactions and no later ones)",
			omission.GTID, journal.FileName(omission.At.File), omission.At.Pos)
	}
	return s.checkJump(r.executed, start, client)
}

// awaitUnknownSources waits until this member's log is up to date, if the set has a UUID that is not
// in the log. Such a UUID can be that of a new master.
func (s *Server) awaitUnknownSources(ctx context.Context, set *gtid.Set) error {
	known := maps.Collect(s.o.Journal.Executed().Sources())
	for source := range set.Sources() {
		if known[source] == nil {
			return s.awaitCaughtUp(ctx)
		}
	}
	return nil
}

func (s *Server) awaitCaughtUp(ctx context.Context) error {
	need, known := s.o.CaughtUp()
	err := s.await(ctx, func() bool {
		if !known {
			need, known = s.o.CaughtUp()
		}
		return known && s.o.Journal.Through() >= need
	})
	if errors.Is(err, errAhead) {
		return refusal(wire.CodeUnknown, stateGeneral, "phxsql: this member's log is not up to date; try again, or use another member")
	}
	return err
}

// checkJump refuses a reader that asks for the oldest retained transaction, although it
// was last seen at an earlier position. Debezium before 3.2 does that: it adds gtid_purged to its
// set for each UUID that it has not seen. The set of a new snapshot also has retained transactions.
// The dump would begin to read the log at start.
func (s *Server) checkJump(set *gtid.Set, start journal.Position, client Reader) error {
	if s.o.LastSeen == nil {
		return nil
	}
	name, seen, ok := s.o.LastSeen(client)
	if !ok || !seen.Before(start) {
		return nil
	}
	log := s.o.History.Binlog()
	if !seen.Before(log.Start) || !log.Purged.ContainsSet(set.Intersect(log.Executed)) {
		return nil
	}
	return fatal("Cannot replicate because the source purged required binary logs: the reader was last seen at %s:%d, and the log begins at %s:%d"+
		" (phxsql: take a new snapshot; to continue without the purged changes, run 'phxsql reader forget %s' first)",
		journal.FileName(seen.File), seen.Pos, journal.FileName(log.Start.File), log.Start.Pos, name)
}

// PositionOf converts a Reader's file name and position.
func PositionOf(file string, position uint64) journal.Position {
	number, _ := parseFileName(file)
	return journal.Position{File: number, Pos: position}
}
