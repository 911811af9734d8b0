package programs

import (
	"iter"
	"maps"
	"slices"
	"time"

	"github.com/phxsql/phxsql/internal/proxy/statement"
)

// retirement records what a stored program could do until it was dropped or redefined, and no longer can.
type retirement struct {
	schema   statement.Name
	effects  statement.Effects
	assigned assignments
	at       time.Time // when the catalog noticed the change
}

func (r retirement) size() int { return 1 + len(r.assigned) }

// retirements holds the recent retirements by name. Sessions take what concerns them into their own summaries before
// it is evicted; see Catalog.AsksForSummary.
type retirements struct {
	byName map[statement.Name][]retirement
	size   int
	newest time.Time
	// evicted combines the entries that were removed. It applies to every session that has no later summary.
	evicted retirement
}

const (
	// Beyond the size maxRetired, entries are evicted at the age of retention. Beyond maxRecentlyRetired, all are.
	maxRetired         = 10_000
	maxRecentlyRetired = 1_000_000
	retention          = 10 * time.Minute
)

// addChanges records what the programs have lost from one version to the next.
func (rs *retirements) addChanges(before, after version, now time.Time) {
	if rs.size > maxRetired {
		rs.evictThrough(now.Add(-retention))
	}
	for name, schemas := range before.effects {
		for schema, effects := range schemas {
			r := retirement{schema: schema, effects: effects & lastingEffects &^ after.effects[name][schema], at: now}
			if effects&statement.SetsUserVariables != 0 {
				r.assigned = before.assignedBy(name, schema)
				r.assigned.subtract(after.assignedBy(name, schema))
			}
			if r.effects != 0 || len(r.assigned) > 0 {
				rs.add(name, r)
			}
		}
	}
	if rs.size > maxRecentlyRetired {
		rs.evictThrough(now)
	}
}

func (rs *retirements) add(name statement.Name, r retirement) {
	if rs.byName == nil {
		rs.byName = map[statement.Name][]retirement{}
	}
	if len(r.assigned) > 0 {
		r.assigned = maps.Collect(maps.All(r.assigned)) // a map does not shrink when entries are deleted
	}
	rs.byName[name] = append(rs.byName[name], r)
	rs.size += r.size()
	rs.newest = r.at
}

// evictThrough keeps only the combined effects of the entries up to the given time.
func (rs *retirements) evictThrough(limit time.Time) {
	kept := map[statement.Name][]retirement{}
	for name, all := range rs.byName {
		for len(all) > 0 && !all[0].at.After(limit) {
			rs.evict(all[0])
			rs.size -= all[0].size()
			all = all[1:]
		}
		if len(all) > 0 {
			kept[name] = slices.Clone(all)
		}
	}
	rs.byName = kept
}

func (rs *retirements) evict(r retirement) {
	rs.evicted.effects |= r.effects
	if len(r.assigned) > 0 {
		rs.evicted.effects |= statement.SetsUserVariables | statement.SetsAnyVariable
	}
	if r.at.After(rs.evicted.at) {
		rs.evicted.at = r.at
	}
}

// since returns the retirements from the given time on that concern a session with the given identifiers.
func (rs *retirements) since(used *statement.NameSet, since time.Time) iter.Seq[retirement] {
	return func(yield func(retirement) bool) {
		for _, all := range statement.Matching(rs.byName, used) {
			for _, r := range all {
				if !r.at.Before(since) && mayUseSchema(used, r.schema) && !yield(r) {
					return
				}
			}
		}
		if !rs.evicted.at.Before(since) {
			yield(rs.evicted)
		}
	}
}

// AsksForSummary reports whether a session should replace the identifiers that it has used since the given time with
// their effects, because the catalog is going to forget dropped programs. It asks at most once a minute.
func (c *Catalog) AsksForSummary(since time.Time) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.retired.size > maxRetired/2 && !c.retired.newest.Before(since) && time.Since(since) >= time.Minute
}
