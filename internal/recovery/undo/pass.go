package undo

import (
	"context"
	"encoding/binary"
	"errors"
	"hash/maphash"
	"slices"

	"github.com/go-sql-driver/mysql"

	"github.com/phxsql/phxsql/internal/mysql/table"
	"github.com/phxsql/phxsql/internal/mysql/wire"
)

// An undo is refused if it has more conflicts or constraint violations than these limits allow. The
// limits exist because each conflict takes memory, and locating each violation takes several
// statements.
const (
	maxConflicts  = 100_000
	maxViolations = 1000
)

var hashSeed = maphash.MakeSeed()

// exclusions lists the rows that an undo must leave unchanged. The map key is a hash of the table
// name and the row's key, and the value is the reason. If one change of a row conflicts, all
// changes of that row are skipped.
type exclusions map[uint64]string

func rowHash(name table.Name, key string) uint64 {
	return maphash.Comparable(hashSeed, [3]string{name.Schema, name.Name, key})
}

func (e exclusions) add(reason string, name table.Name, keys ...string) {
	for _, key := range keys {
		if key != "" {
			e[rowHash(name, key)] = reason
		}
	}
}

func (e exclusions) reason(name table.Name, keys ...string) string {
	for _, key := range keys {
		if reason := e[rowHash(name, key)]; reason != "" {
			return reason
		}
	}
	return ""
}

// pass is one attempt to revert all changes.
type pass struct {
	*undo
	// conflicted is set once a conflict is known. From then on, the marker calls the undo partial.
	conflicted     bool
	markedComplete bool  // see outcome
	reverted       stack // hashes of the keys whose changes were reverted
	report         report
	violations     int
	// unscanned lists the tables without a key that were written on the assumption of no later changes.
	unscanned []*target
}

// marker returns the marker for the next statement.
func (p *pass) marker() string {
	if p.conflicted {
		return partialMarker + p.log.selected.String()
	}
	return completeMarker + p.log.selected.String()
}

// outcome summarizes the pass after it has ended.
func (p *pass) outcome() (outcome, error) {
	o := outcome{conflicts: p.report.conflicts > 0, markedComplete: p.markedComplete}
	blocked, err := p.movedBlocked()
	o.outdated = blocked || (p.later != nil && p.later.newDoubts) ||
		slices.ContainsFunc(p.unscanned, func(t *target) bool { return len(t.laterCopies) > 0 })
	if err != nil || len(p.excluded) == 0 {
		return o, err
	}
	err = p.reverted.each(func(hash []byte) error {
		o.outdated = o.outdated || p.excluded[binary.BigEndian.Uint64(hash)] != ""
		return nil
	})
	return o, err
}

// noteReverted records the keys of a row whose change was reverted.
func (p *pass) noteReverted(name table.Name, keys ...string) error {
	for _, key := range slices.Compact(keys) {
		if key == "" {
			continue
		}
		if err := p.reverted.push(binary.BigEndian.AppendUint64(nil, rowHash(name, key))); err != nil {
			return err
		}
	}
	return nil
}

// revertAll reverts the changes of all tables.
func (p *pass) revertAll(ctx context.Context) error {
	for _, k := range p.foreignKeys {
		k.reset(p.log.spool)
	}
	for _, t := range p.log.targets {
		revert := keyed{p, t}.revert
		if t.key == nil {
			revert = keyless{p, t, map[uint64]int{}}.revert
		}
		if err := revert(ctx); err != nil {
			return err
		}
	}
	return p.later.catchUp(ctx)
}

// recordAction adds an applied or skipped row change to the undo's result. It also saves the row's
// foreign key values, which are checked after all rows have been written. It refuses the undo if
// there are too many conflicts.
func (p *pass) recordAction(t *target, action *action) error {
	p.report.add(t, action)
	if p.report.conflicts > maxConflicts || p.violations > maxViolations {
		return needsRestore("too many rows conflict; stopped after %d: %s", p.report.conflicts, summarize(p.report.skipped))
	}
	for _, r := range t.references {
		if err := r.record(action); err != nil {
			return err
		}
	}
	if action.skipped {
		return nil
	}
	return p.noteReverted(t.name, action.fromKey, action.toKey)
}

// violation returns the server's error message if err means that a row violates a constraint, and
// "" otherwise.
func violation(err error) string {
	if e, ok := errors.AsType[*mysql.MySQLError](err); ok && wire.HasCode(e, wire.CodeDuplicateEntry, wire.CodeNoPartitionForValue, wire.CodeCheckViolated) {
		return e.Message
	}
	return ""
}
