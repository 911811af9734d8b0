package consistency

import (
	"context"
	"database/sql"
	"fmt"
	"slices"
	"time"

	"github.com/phxsql/phxsql/internal/mysql/gtid"
	"github.com/phxsql/phxsql/internal/mysql/table"
	"github.com/phxsql/phxsql/internal/platform/retry"
	"github.com/phxsql/phxsql/internal/platform/telemetry"
	"github.com/phxsql/phxsql/paxos"
)

const (
	// alteredRetryMax limits the interval between attempts that made no progress.
	alteredRetryMax = 30 * time.Second
	// alteredMemberTimeout is how long a comparison waits for a member before it continues without
	// that member.
	alteredMemberTimeout = 30 * time.Second
	// urgentRetry is the interval between attempts while a switchover waits.
	urgentRetry = 200 * time.Millisecond
)

// comparison tracks the master's progress in comparing one altered table. Only the goroutine that
// runs serveAltered accesses a comparison.
type comparison struct {
	tables   []Table
	checkRun *checkRun      // nil between checks
	members  []paxos.NodeID // members that matched the master in all steps of the check
	failed   []paxos.NodeID // members that must be rebuilt
	failure  time.Time      // time of the latest failure
	stalled  time.Time      // when a member first missed the current step
	backoff  retry.Backoff
}

// finish ends the comparison's current check, and reports the differences that the check has found.
func (c *comparison) finish() {
	if c.checkRun != nil {
		c.checkRun.reportVerdicts()
	}
	c.checkRun = nil
	c.members = nil
	c.stalled = time.Time{}
}

// comparesAltered reports whether this node should compare altered tables now. The node must be the
// master, its data must be verified, and consistency checks must be enabled and supported by all
// members.
func (a *Checker) comparesAltered() bool {
	s := a.o.State()
	return s.Master && !s.Unverified && a.o.Settings().Enabled
}

// serveAltered compares altered tables in round-robin order, one step each, until ctx ends.
func (a *Checker) serveAltered(ctx context.Context) {
	running := map[*alteredTable]*comparison{}
	for ctx.Err() == nil {
		active, wait := a.comparesAltered(), tick
		for t, c := range running {
			if !active || !a.altered.update(t, func() bool { return true }) {
				c.finish()
				delete(running, t)
			}
		}
		if !active {
			a.altered.expire(time.Now())
		} else if due := a.altered.due(time.Now()); len(due) > 0 {
			if err := a.resolve(ctx, due, running); err != nil {
				a.o.Logger.Debug("altered tables not found", telemetry.KeyError, err)
			}
			for _, t := range due {
				if c := running[t]; c != nil && a.comparesAltered() {
					a.waitAltered(ctx, min(a.advance(ctx, t, c), roundTime))
					wait = 0
				}
			}
		}
		if a.altered.awaited() {
			wait = min(wait, urgentRetry/4)
		}
		a.waitAltered(ctx, wait)
	}
}

// waitAltered sleeps for the given duration, or until a switchover starts waiting for the altered
// tables.
func (a *Checker) waitAltered(ctx context.Context, d time.Duration) {
	select {
	case <-time.After(d):
	case <-a.altered.wake:
	case <-ctx.Done():
	}
}

// resolve prepares a comparison for each newly altered table. An alteredTable holds only a
// normalized name (see foldName), so resolve looks up the exact names in information_schema. If no
// table with that name needs a comparison, resolve stops tracking the name. If the local server has
// not committed the DDL statement yet, resolve leaves the name for a later call.
func (a *Checker) resolve(ctx context.Context, due []*alteredTable, running map[*alteredTable]*comparison) error {
	due = slices.DeleteFunc(slices.Clone(due), func(t *alteredTable) bool { return running[t] != nil })
	if len(due) == 0 {
		return nil
	}
	executed, err := a.o.Server.Executed(ctx)
	if err != nil {
		return err
	}
	found, err := readCatalog(ctx, a.o.Server)
	if err != nil {
		return err
	}
	for _, t := range due {
		if t.after != (gtid.GTID{}) && !executed.Contains(t.after) {
			continue
		}
		a.altered.update(t, func() bool {
			tables := found.toCompare(t)
			if len(tables) > 0 {
				t.risk, running[t] = riskKnown, &comparison{tables: tables, backoff: retry.Backoff{Min: alteredAfter, Max: alteredRetryMax}}
			}
			return len(tables) > 0
		})
	}
	return nil
}

// tableListing lists all tables, indexed by their normalized names; see foldName.
type tableListing map[Table][]catalogEntry

type catalogEntry struct {
	Table
	created   time.Time // creation time, which ALTER TABLE resets to the statement's timestamp
	generated bool      // the table has a stored generated column
}

// readCatalog lists the server's tables. It reads only the data dictionary, and locks no table.
func readCatalog(ctx context.Context, server Database) (tableListing, error) {
	session, end, err := openReader(ctx, server)
	if err != nil {
		return nil, err
	}
	defer end()
	found := tableListing{}
	err = table.Each(ctx, session, tablesQuery(`COALESCE(UNIX_TIMESTAMP(create_time), 0), (table_schema, table_name) IN
		(SELECT table_schema, table_name FROM information_schema.columns WHERE extra LIKE '%STORED GENERATED%')`), nil, func(rows *sql.Rows) error {
		var e catalogEntry
		var created int64
		err := rows.Scan(&e.Schema, &e.Name, &created, &e.generated)
		e.created = time.Unix(created, 0)
		found[e.folded()] = append(found[e.folded()], e)
		return err
	})
	if err != nil {
		return nil, fmt.Errorf("find altered tables: %w", err)
	}
	return found, nil
}

// toCompare returns the exact names of the tables whose rows may differ between members as a result
// of the DDL that t tracks.
func (c tableListing) toCompare(t *alteredTable) (tables []Table) {
	for _, e := range c[t.name] {
		// Several tables can have the same normalized name (see foldName). In that case, use their
		// creation times to tell which one was altered.
		altered := len(c[t.name]) == 1 || !e.created.Before(t.began)
		if altered && (t.risk > riskGenerated || e.generated) {
			tables = append(tables, e.Table)
		}
	}
	slices.SortFunc(tables, Table.Compare)
	return tables
}

// advance runs one step of a comparison, and returns the pause that the rate limit requires.
func (a *Checker) advance(ctx context.Context, t *alteredTable, c *comparison) (pause time.Duration) {
	others := without(a.withData(), []paxos.NodeID{a.o.Self})
	var wanted []paxos.NodeID
	var urgent bool
	a.altered.update(t, func() bool {
		wanted = without(without(others, t.agreed), c.failed)
		urgent = t.urgent
		t.due = time.Now().Add(alteredAfter)
		// Keep tracking the table while some member still has to be compared. After a failed
		// repair, also keep tracking it for alteredMemberTimeout. That prevents a switchover to the
		// member whose repair failed, while that member learns that it must be rebuilt.
		return len(wanted) > 0 || time.Since(c.failure) < alteredMemberTimeout
	})
	wanted = slices.DeleteFunc(wanted, func(n paxos.NodeID) bool { return !a.alive(n) })
	c.members = intersect(c.members, wanted)
	// The comparison may have continued without members that were not responding. If the remaining
	// members now stall too, start again with all members, because the ones that were left out may
	// be ready by now.
	stuck := !c.stalled.IsZero() && time.Since(c.stalled) > alteredMemberTimeout && len(c.members) < len(wanted)
	if len(c.members) == 0 || stuck || !c.checkRun.leads() {
		c.finish()
	}
	if len(wanted) == 0 {
		return 0
	}
	first := c.checkRun == nil
	if first {
		c.checkRun, c.members = a.newRun(a.passes.Add(1)), wanted
		c.checkRun.tables, c.checkRun.noRetry = c.tables, true
	}
	p, began := c.checkRun, time.Now()
	rate, verifyRate := a.pacer.rates(a.o.Settings())
	p.rate = rate
	if urgent {
		p.rate = max(rate, verifyRate)
	}
	status, progressed := c.step(ctx, first || a.altered.awaited())
	pause = p.pause(began)
	delay, agreed := pause, []paxos.NodeID(nil)
	switch {
	case !progressed && a.altered.awaited():
		delay = urgentRetry
	case !progressed:
		delay = c.backoff.Next()
	case p.done():
		agreed, delay = c.members, 0
		c.finish()
	}
	a.altered.update(t, func() bool {
		t.agreed = append(t.agreed, agreed...)
		t.status = status
		t.due = time.Now().Add(delay)
		return len(without(others, t.agreed)) > 0
	})
	return pause
}

// step compares the next chunks of an altered table, and reports whether the comparison has
// advanced. If a member does not take part, step normally leaves the same chunks for a later call.
//
// The comparison continues without the missing member only if at least one follower did take part.
// It then does so after alteredMemberTimeout, or at once if skipMissing is set.
func (c *comparison) step(ctx context.Context, skipMissing bool) (status string, progressed bool) {
	p := c.checkRun
	before, rows := p.position, p.res.Rows
	err := p.step(ctx)
	for node, v := range p.found {
		if v.Failed == "" {
			continue
		}
		delete(p.found, node)
		if !slices.Contains(c.failed, node) {
			c.failed, c.failure = append(c.failed, node), time.Now()
			p.report(v) // report now, so that the member's rebuild does not wait for the end of the check
		}
	}
	c.members = without(c.members, c.failed)
	var agreed []paxos.NodeID
	if err == nil && slices.Contains(p.last.agreed, p.a.o.Self) {
		agreed = intersect(c.members, p.last.agreed)
	}
	if len(agreed) < len(c.members) && c.stalled.IsZero() {
		c.stalled = time.Now()
	}
	if len(agreed) == len(c.members) || (len(agreed) > 0 && (skipMissing || time.Since(c.stalled) > alteredMemberTimeout)) {
		c.members, c.stalled = agreed, time.Time{}
		c.backoff.Reset()
		return fmt.Sprintf("%d rows compared so far", p.res.Rows), true
	}
	p.position, p.res.Rows = before, rows
	switch {
	case err != nil:
		return err.Error(), false
	case p.last.gap != "":
		return p.last.gap, false
	}
	return "a member is lagging or is not replicating", false
}

func (a *Checker) alive(node paxos.NodeID) bool {
	_, alive := a.o.Peers.Alive(node)
	return alive
}

func without(a, b []paxos.NodeID) []paxos.NodeID {
	return slices.DeleteFunc(slices.Clone(a), func(n paxos.NodeID) bool { return slices.Contains(b, n) })
}

func intersect(a, b []paxos.NodeID) []paxos.NodeID { return without(a, without(a, b)) }
