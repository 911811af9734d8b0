package undo

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/phxsql/phxsql/internal/mysql/rowevent"
	"github.com/phxsql/phxsql/internal/mysql/table"
	"github.com/phxsql/phxsql/internal/platform/display"
	"github.com/phxsql/phxsql/internal/sql/schema"
)

// parentChange summarizes changes of a table's rows that can trigger foreign key actions.
type parentChange struct {
	table   table.Name
	deleted bool
	updated []string // column names
	unnamed bool     // the log lacks the names of some updated columns
}

// anyChange stands for a change of which only the table is known.
func anyChange(name table.Name) parentChange {
	return parentChange{table: name, deleted: true, unnamed: true}
}

// add records a row change, and reports whether that has changed the summary.
func (p *parentChange) add(c *rowevent.RawChange) bool {
	if c.Before == nil {
		return false
	}
	old := *p
	p.deleted = p.deleted || c.After == nil
	for i, cell := range c.After {
		if cell.State != rowevent.Absent && !cell.Equal(c.Before[i]) {
			p.updated = appendNew(p.updated, c.Table.Columns[i].Name)
			p.unnamed = p.unnamed || !c.Table.Named
		}
	}
	return p.deleted != old.deleted || len(p.updated) != len(old.updated)
}

// mayHaveCascaded reports whether rows were deleted or updated without logged cascades.
func (t *target) mayHaveCascaded() bool { return t.unlogged.deleted || len(t.unlogged.updated) > 0 }

func (p *parentChange) updatesAny(columns []string) bool {
	return p.unnamed || slices.ContainsFunc(p.updated, func(updated string) bool {
		return slices.ContainsFunc(columns, func(c string) bool { return strings.EqualFold(c, updated) })
	})
}

// through returns the changes that a foreign key makes to its child table because of p.
func (p *parentChange) through(k schema.ForeignKey) (child parentChange, byUpdate bool) {
	child.table = k.Child
	if k.Parent != p.table {
		return child, false
	}
	byUpdate = k.OnUpdate.Acts() && p.updatesAny(k.ParentColumns)
	child.deleted = p.deleted && k.OnDelete == schema.Cascade
	if byUpdate || (p.deleted && !child.deleted && k.OnDelete.Acts()) {
		child.updated = k.ChildColumns
	}
	return child, byUpdate
}

// unloggedCascades describes the changes that foreign keys may have made without logging them.
type unloggedCascades struct {
	// parents are the tables whose logged changes may have cascaded, and children are the tables
	// that the cascades can reach.
	parents, children []table.Name
	// keyUpdated is set if a logged UPDATE may have cascaded, and not only a DELETE.
	keyUpdated bool
	effects    []parentChange // the possible changes of the children
}

// findCascades follows the foreign keys from the given changes, whose cascades were not logged.
func findCascades(keys []schema.ForeignKey, changes []parentChange) unloggedCascades {
	type visit struct {
		key              int
		deleted, updated bool
	}
	var found unloggedCascades
	visited := map[visit]bool{}
	queue := slices.Clone(changes)
	for n := 0; n < len(queue); n++ {
		for i, k := range keys {
			child, byUpdate := queue[n].through(k)
			if !child.deleted && child.updated == nil {
				continue
			}
			if n < len(changes) {
				found.parents = appendNew(found.parents, k.Parent)
				found.keyUpdated = found.keyUpdated || byUpdate
			}
			found.children = appendNew(found.children, k.Child)
			if v := (visit{i, child.deleted, child.updated != nil}); !visited[v] {
				visited[v] = true
				queue = append(queue, child)
			}
		}
	}
	found.effects = queue[len(changes):]
	return found
}

// checkCascades applies the cascadeRules to the selected transactions.
func (u *undo) checkCascades(ctx context.Context, keys []schema.ForeignKey) (err error) {
	var changes []parentChange
	for _, t := range u.log.targets {
		changes = append(changes, t.unlogged)
	}
	rules := cascadeRules{accept: u.withoutCascades, scope: u.scope, advise: func(s scope) string { return u.restoreAdvice(ctx, s) }}
	u.omitted, u.omittedAdvice, err = rules.decide(findCascades(keys, changes), u.log.formerChildren)
	return err
}

// cascadeRules decides about transactions that may have changed rows that are not in the log.
type cascadeRules struct {
	accept bool  // the operator accepts that such changes are not reverted
	scope  scope // the logged changes
	advise func(scope) string
}

// decide refuses the undo if foreign keys may have made unlogged changes. The operator can accept
// that for deletions. The result then names the tables, and says how to restore them. For the
// second argument, see collector.formerChildren.
//
// A cascaded update of a key cannot be accepted: the child rows would keep the new key, which may
// belong to another parent after the undo.
func (r cascadeRules) decide(c unloggedCascades, formerChildren []table.Name) (omitted []string, advice string, err error) {
	var reasons []string
	if c.children != nil {
		reasons = append(reasons, fmt.Sprintf("the change of %s may have cascaded to %s", listNames(c.parents), listNames(c.children)))
	}
	if formerChildren != nil {
		reasons = append(reasons, "a foreign key of "+listNames(formerChildren)+" that has since been dropped may have cascaded")
		for _, name := range formerChildren {
			c.children = appendNew(c.children, name)
		}
	}
	if reasons == nil {
		return nil, "", nil
	}
	reason := strings.Join(reasons, ", ") + ", and the server did not log cascades"
	if c.keyUpdated {
		r.scope.addTables(c.children...)
		return nil, "", refuse("change the key back with an UPDATE, which cascades again; otherwise, "+r.advise(r.scope), "%s", reason)
	}
	advice = r.advise(scope{first: r.scope.first, at: r.scope.at, tables: c.children})
	if !r.accept {
		return nil, "", refuse("--without-cascades reverts the logged changes, but not those that foreign keys made; for these, "+advice, "%s", reason)
	}
	return nameStrings(c.children), advice, nil
}

// listNames names the first few tables.
func listNames(names []table.Name) string { return display.List(nameStrings(names), maxNamed) }

func nameStrings(names []table.Name) (list []string) {
	for _, name := range names {
		list = append(list, name.String())
	}
	return list
}

// appendNew appends v unless the list contains it.
func appendNew[T comparable](list []T, v T) []T {
	if slices.Contains(list, v) {
		return list
	}
	return append(list, v)
}
