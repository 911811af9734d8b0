package agent

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/cluster/failover/decide"
	"github.com/phxsql/phxsql/internal/mysql/applier"
	"github.com/phxsql/phxsql/internal/mysql/rewrite"
	"github.com/phxsql/phxsql/internal/mysql/sqladmin"
	"github.com/phxsql/phxsql/internal/mysql/table"
	"github.com/phxsql/phxsql/internal/platform/hint"
	"github.com/phxsql/phxsql/internal/platform/problem"
	"github.com/phxsql/phxsql/internal/platform/retry"
	"github.com/phxsql/phxsql/internal/proxy/programs"
	"github.com/phxsql/phxsql/internal/proxy/state"
	"github.com/phxsql/phxsql/internal/sql/sqltext"
)

const (
	// suspectsCheckEvery is the interval at which a node checks whether its suspect tables still
	// exist.
	suspectsCheckEvery = 2 * time.Second
	// catalogWait is how long a command waits for the catalog of stored programs, which it polls at
	// the interval catalogPoll. After that time, the command is taken for a search.
	catalogWait = 3 * time.Second
	catalogPoll = 20 * time.Millisecond
)

// searchGuard keeps clients and scheduled events from searching the tables whose FULLTEXT indexes
// the server's start could not rebuild. It implements proxy.SearchGuard.
type searchGuard struct {
	*Agent
	// mayYield is set while the server has no prepared XA transaction. The next master would
	// otherwise restart with that transaction, and get the same suspects.
	mayYield atomic.Bool
	// checkedAfter is the last logged statement whose effect the suspects are known to include.
	checkedAfter atomic.Uint64
}

// Run notices that suspect tables were rebuilt or dropped, until ctx ends.
func (g *searchGuard) Run(ctx context.Context) {
	for range retry.Every(ctx, suspectsCheckEvery) {
		if !g.Active() {
			g.mayYield.Store(false)
			continue
		}
		g.refresh(ctx)
		prepared, err := g.db.Prepared(ctx)
		g.mayYield.Store(err == nil && len(prepared) == 0)
	}
}

// refresh examines the suspects again. After an error, the tables remain suspect.
func (g *searchGuard) refresh(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, sqladmin.QueryTimeout)
	defer cancel()
	statement := g.journal.LastStatement()
	current := !g.gateOpen() || g.catchUp(ctx) == nil
	if _, err := g.db.FullText.Refresh(ctx); err == nil && current {
		g.checkedAfter.Store(uint64(statement))
	}
}

// Active implements proxy.SearchGuard.
func (g *searchGuard) Active() bool { return len(g.db.FullText.Suspects()) > 0 }

// Admit implements proxy.SearchGuard.
func (g *searchGuard) Admit(script *sqltext.Script) error {
	ctx, cancel := context.WithTimeout(context.Background(), sqladmin.QueryTimeout)
	defer cancel()
	searches := programs.UnknownSearches
	if script != nil && g.awaitPrograms(ctx) == nil {
		searches = g.programs.Searches(script)
	}
	if s, found := g.searchedSuspect(ctx, searches); found {
		return state.Unsupported(fmt.Sprintf("the statement may search a FULLTEXT index of %v, which may miss rows on this member", s.Table),
			"run ALTER TABLE "+s.Table.Quoted()+" FORCE; see fulltext_not_rebuilt in 'phxsql status'")
	}
	return nil
}

// awaitPrograms waits until the catalog has all stored programs of the local server. A follower
// reads a definition from the log before its server has it, but the master only afterward.
func (g *searchGuard) awaitPrograms(ctx context.Context) error {
	if g.gateOpen() {
		if err := g.awaitAcknowledged(ctx); err != nil {
			return err
		}
	}
	_, err := retry.Within(ctx, catalogWait, catalogPoll, func() (bool, error) {
		_, complete := g.programs.Effects(nil)
		return complete, nil
	})
	return err
}

// searchedSuspect returns a suspect table that the searches may use.
func (g *searchGuard) searchedSuspect(ctx context.Context, searches programs.Searches) (applier.Suspect, bool) {
	if !searches.Possible() {
		return applier.Suspect{}, false
	}
	suspects, err := g.db.FullText.Refresh(ctx)
	if err != nil {
		suspects = g.db.FullText.Suspects()
	}
	for _, s := range suspects {
		if err != nil || s.NameUnsure || searches.MayUse(s.Table.Name) {
			return s, true
		}
	}
	return applier.Suspect{}, false
}

// holdEvents wraps eventscheduler.Scheduler.Allowed, so that the scheduler stays off while an event
// may search a suspect table. Events do not pass the proxy.
func (g *searchGuard) holdEvents(allowed func() (bool, <-chan struct{})) func() (bool, <-chan struct{}) {
	return func() (bool, <-chan struct{}) {
		ok, changed := allowed()
		return ok && g.heldEvents() == nil, changed
	}
}

// heldEvents implements eventscheduler.Scheduler.Held.
func (g *searchGuard) heldEvents() error {
	if !g.Active() || !g.eventMaySearch() {
		return nil
	}
	return hint.Add(errors.New("an event may search a FULLTEXT index that this node could not rebuild"),
		"follow the hint of the problem "+problem.FulltextNotRebuilt)
}

func (g *searchGuard) eventMaySearch() bool {
	ctx, cancel := context.WithTimeout(context.Background(), sqladmin.QueryTimeout)
	defer cancel()
	session, end, err := g.db.Session(ctx)
	if err != nil {
		return true
	}
	defer end()
	events, err := table.Strings(ctx, session, "SELECT event_schema, event_name FROM information_schema.events")
	return err != nil || slices.ContainsFunc(events, func(event []string) bool {
		shown, err := table.ShowCreate(ctx, session, "EVENT "+table.Name{Schema: event[0], Name: event[1]}.Quoted())
		if err != nil {
			return true
		}
		var script sqltext.Script
		rewrite.Recognize(&script, shown["Create Event"], rewrite.Syntax{Mode: sqltext.Mode{}.WithSQLMode(shown["sql_mode"])})
		_, found := g.searchedSuspect(ctx, g.programs.Searches(&script))
		return found
	})
}

// Problems reports the suspect tables. A master that has one hands over to a member that has none.
// After DDL, it first examines them again: an ALTER TABLE rebuilds the table on all members, and a
// follower may merely have noticed that earlier.
func (g *searchGuard) Problems() []decide.Problem {
	suspects := g.db.FullText.Suspects()
	if len(suspects) == 0 {
		return nil
	}
	current := g.checkedAfter.Load() == uint64(g.journal.LastStatement())
	return []decide.Problem{{
		Name: problem.FulltextNotRebuilt, Deprioritized: true, Yield: current && g.mayYield.Load(),
		Reason: fmt.Sprintf("this member refuses FULLTEXT searches that may miss rows; tables not rebuilt: %d, the first is %v: %v",
			len(suspects), suspects[0].Table, suspects[0].Reason),
	}}
}

// Notices reports the rebuild for which the server's start is waiting.
func (g *searchGuard) Notices() []api.Problem {
	p := g.db.FullText.Progress()
	if p == nil {
		return nil
	}
	return []api.Problem{{
		Name: problem.FulltextRebuilding,
		Reason: fmt.Sprintf("the member serves when it has rebuilt its FULLTEXT indexes; tables left: %d with %d MiB, now %v",
			p.Tables, p.Bytes>>20, p.Table),
	}}
}
