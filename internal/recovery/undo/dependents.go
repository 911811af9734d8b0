package undo

import (
	"context"

	"github.com/phxsql/phxsql/internal/mysql/table"
)

// Foreign keys make row changes depend on each other. A child row cannot return to a parent that
// does not return, and a parent key cannot go while a child row keeps referring to it. A partial
// undo blocks such key values, and skips the rows that would need them.

func (r *reference) block(tuple, reason string) {
	if r.blocked[tuple] == "" {
		r.blocked[tuple] = reason
	}
}

// blockDependents blocks a value because of the state of the other table.
func (r *reference) blockDependents(tuple string) {
	if r.isParent() {
		r.block(tuple, "rows of "+r.other().table.String()+" refer to it")
	} else {
		r.block(tuple, "its parent row in "+r.other().table.String()+" is not restored")
	}
}

// dependency returns the reason why a foreign key prevents an action, or "".
func (t *target) dependency(a *action) string {
	for _, r := range t.references {
		if r.doubt != "" && (r.moved(a) != "" || (r.doubtsAll && r.tuple(a.expected) != "")) {
			return r.doubt
		}
		if len(r.blocked) == 0 {
			continue
		}
		if reason := r.blocked[r.moved(a)]; reason != "" {
			return reason
		}
		if r.cascaded[r.tuple(a.expected)] {
			return "the log cannot tell whether a later change of its parent row in " + r.other().table.String() + " has cascaded to it"
		}
	}
	return ""
}

// blockChildren blocks the parent keys that a skipped action does not restore. Doing so at once
// saves a pass for each level of a hierarchy.
func (t *target) blockChildren(a *action) {
	for _, r := range t.references {
		if tuple := r.unmoved(a); r.isParent() && tuple != "" {
			r.other().blockDependents(tuple)
		}
	}
}

// movedBlocked reports whether the pass has written or removed a value that is now blocked.
func (p *pass) movedBlocked() (found bool, err error) {
	for _, t := range p.log.targets {
		for _, r := range t.references {
			if len(r.blocked) == 0 {
				continue
			}
			err := r.tuples.each(func(tuple []byte) error {
				found = found || r.blocked[string(tuple)] != ""
				return nil
			})
			if err != nil || found {
				return found, err
			}
		}
	}
	return false, nil
}

// blockViolations blocks the values with which the pass has left a child row without its parent, or
// with another parent. It reports whether the pass must be repeated.
func (p *pass) blockViolations(ctx context.Context) (bool, error) {
	// Parents go first, because a parent key that stays can satisfy restored children.
	for _, parents := range []bool{true, false} {
		for _, k := range p.foreignKeys {
			r := &k.child
			if parents {
				r = &k.parent
			}
			if err := r.blockViolations(ctx, p.conn); err != nil {
				return false, err
			}
		}
		if found, err := p.movedBlocked(); err != nil || found {
			return found, err
		}
	}
	return false, nil
}

func (r *reference) blockViolations(ctx context.Context, s table.Session) error {
	if r.tuples.empty() {
		return nil
	}
	// The server finds the rows that match the skipped ones, because a collation can make different
	// values equal.
	err := eachBatch(&r.other().skipped, func(tuples []string) error {
		return r.target.read(ctx, s, r.columns, table.Filter{Where: matching(r.names, tuples)}, func(found row) { r.blockDependents(r.tuple(found)) })
	})
	if err != nil {
		return err
	}
	return r.eachViolation(ctx, s, func(tuple string) error {
		r.blockDependents(tuple)
		if len(r.blocked) > maxConflicts {
			return needsRestore("too many rows of %v conflict because of a foreign key", r.table)
		}
		return nil
	})
}
