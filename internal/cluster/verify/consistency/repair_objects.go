package consistency

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/phxsql/phxsql/internal/mysql/catalog"
	"github.com/phxsql/phxsql/internal/mysql/table"
	"github.com/phxsql/phxsql/internal/mysql/wire"
)

// A repair treats the objects in a chunk of definitions or accounts as it treats rows: it fetches
// the master's checksum of each, removes its own objects that have none of those checksums, and
// creates those that it lacks. An interrupted repair needs no recovery, because the member stays
// out of service until a later one has succeeded.

// notRepairable is the value of Sum.Unknown for a chunk that a member was asked to repair, but
// cannot.
const notRepairable = "the chunk does not consist of rows"

// repairable reports whether a difference in a chunk with a rule can be repaired without a rebuild.
func (p Chunk) repairable() bool {
	src, ok := sourceOf(p)
	return ok && !src.advisory && !src.global()
}

// storedObject is what a chunk covers of one schema object or account.
type storedObject struct {
	lines []Line
	sum   uint64
}

// readObjects returns the objects in a chunk of definitions or accounts.
func readObjects(ctx context.Context, s Session, p Chunk) (map[catalog.ID]storedObject, error) {
	src, ok := sourceOf(p)
	if !ok {
		return nil, fmt.Errorf("read %v: %s%s for it", p.Table, unknownRule, p.Rule)
	}
	found := map[catalog.ID]storedObject{}
	err := src.read(ctx, s, p.Scope, func(l Line) {
		o := found[l.id]
		found[l.id] = storedObject{append(o.lines, l), decodeSum(encodeSums(nil, p.Checksum, o.sum+l.sum()))}
	})
	return found, err
}

// objectChecksums is like RowChecksums, for a chunk of definitions or accounts.
func objectChecksums(ctx context.Context, s Session, p Chunk) (RowSums, error) {
	found, err := readObjects(ctx, s, p)
	sums := RowSums{Sum: Sum{Rows: uint64(len(found))}}
	for _, o := range found {
		sums.Each = encodeSums(sums.Each, p.Checksum, o.sum)
	}
	return sums, err
}

// runOnObjects makes the definitions or accounts of the chunk match the master's.
func (r *repair) runOnObjects(ctx context.Context) (Sum, Repaired, error) {
	sum, _, err := sumRule(ctx, &reader{Session: r.s}, r.chunk)
	if err != nil || sum.unsupported() {
		return sum, Repaired{}, err
	}
	master, err := r.from.Sums(ctx, r.at)
	if err != nil {
		return repairOutcome(sum, fmt.Errorf("%w: %w", errMaster, err))
	}
	r.masterCounts = r.count(master)
	surplus, missing, err := r.differingObjects(ctx)
	if err == nil && len(surplus)+len(missing) > 0 {
		err = r.replaceObjects(ctx, surplus, missing)
	}
	if err == nil {
		sum, _, err = sumRule(ctx, &reader{Session: r.s}, r.chunk)
	}
	if err != nil {
		return repairOutcome(sum, err)
	}
	return sum, Repaired{Rows: uint64(max(len(surplus), len(missing)))}, nil
}

// differingObjects returns the local objects that the master lacks in this form, and the checksums
// of the master's objects that this member lacks.
func (r *repair) differingObjects(ctx context.Context) (surplus map[catalog.ID]storedObject, missing []uint64, err error) {
	surplus, err = readObjects(ctx, r.s, r.chunk)
	wanted := maps.Clone(r.masterCounts)
	for id, o := range surplus {
		if wanted[o.sum] > 0 {
			delete(wanted, o.sum)
			delete(surplus, id)
		}
	}
	return surplus, slices.Sorted(maps.Keys(wanted)), err
}

// replaceObjects saves and removes the surplus objects, and creates the missing ones.
func (r *repair) replaceObjects(ctx context.Context, surplus map[catalog.ID]storedObject, missing []uint64) error {
	if err := r.begin(); err != nil {
		return err
	}
	recipes, err := r.planObjects(ctx, surplus, missing)
	if err != nil {
		return err
	}
	var previous []byte
	for _, o := range surplus {
		for _, l := range o.lines {
			previous = append(previous, r.comment(l.Name+" was defined as "+l.Text)...)
		}
	}
	if len(previous) > 0 {
		if err := r.guards.Keep(previous); err != nil {
			return err
		}
	}
	isLost := func(err error) bool { return !wire.IsServerError(err) }
	rejected, err := catalog.CreateAll(recipes, func(c recipe) error { return r.follow(ctx, c) }, isLost)
	if err != nil || len(rejected) > 0 {
		return errors.Join(append(rejected, err)...)
	}
	if surplus, missing, err = r.differingObjects(ctx); err == nil && len(surplus)+len(missing) > 0 {
		return fmt.Errorf("%w: the definitions still differ after they were created again", errNotRecreated)
	}
	return err
}

// errNotRecreated means that an object cannot be created again from the master's definition.
var errNotRecreated = errors.New("only a rebuild can correct it")

// planObjects returns the recipes of a repair, in order. It refuses to remove rows.
func (r *repair) planObjects(ctx context.Context, surplus map[catalog.ID]storedObject, missing []uint64) (all []recipe, err error) {
	var masters []recipe
	if len(missing) > 0 {
		encoded, err := r.from.Rows(ctx, r.at, missing)
		if err == nil {
			err = json.Unmarshal(encoded, &masters)
		}
		if err != nil {
			return nil, fmt.Errorf("%w: %w", errMaster, err)
		}
	}
	for id := range surplus {
		if !slices.ContainsFunc(masters, func(c recipe) bool { return c.ID == id }) && id.Kind != constraintKind {
			c, err := removal(ctx, r.s, r.chunk, id)
			if err != nil {
				return nil, err
			}
			all = append(all, c)
		}
	}
	all = append(all, masters...)
	for _, c := range all {
		if c.Refusal != "" {
			return nil, fmt.Errorf("%s: %w", c.Refusal, errNotRecreated)
		}
		if c.ID.Kind != catalog.Table {
			continue
		}
		if err := requireNoRows(ctx, r.s, c.ID); err != nil {
			return nil, err
		}
		if err := r.guards.Begin(triggersTable); err != nil { // they are dropped with the table
			return nil, fmt.Errorf("%w: %w", errInService, err)
		}
	}
	return all, nil
}

var triggersTable = Table{"information_schema", "TRIGGERS"}

// follow executes a recipe, and then restores the settings of the session.
func (r *repair) follow(ctx context.Context, c recipe) error {
	var err error
	for _, statement := range c.Statements {
		if _, err = r.s.ExecContext(ctx, string(statement)); err != nil {
			err = fmt.Errorf("repair %v: %w", c.ID, err)
			break
		}
	}
	return errors.Join(err, table.Exec(ctx, r.s, "ROLLBACK", "SET NAMES utf8mb4", markAsOwn, Settings, RepairSettings))
}
