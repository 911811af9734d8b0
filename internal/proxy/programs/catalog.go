// Package programs tracks, by name, the stored programs (routines, triggers and views) that can
// change or read session state. After a server crash, the proxy uses this catalog to decide whether
// a session may have state that the session's own statements do not reveal.
//
// The catalog loads the definitions from a server. It also reads statements such as CREATE
// PROCEDURE from the replicated log, where they appear before that server applies them. The
// catalog remembers for some time how a dropped program changed session state, because a session may
// have run it before it was dropped.
//
// The catalog also keeps the programs' code. Index.Expand tells the guards which statements a
// command may run through programs and prepared statements.
package programs

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/phxsql/phxsql/internal/mysql/sqladmin"
	"github.com/phxsql/phxsql/internal/platform/notify"
	"github.com/phxsql/phxsql/internal/platform/retry"
	"github.com/phxsql/phxsql/internal/proxy/statement"
	"github.com/phxsql/phxsql/internal/sql/schema"
	"github.com/phxsql/phxsql/internal/sql/sqltext"
)

// Source connects a Catalog to the node.
type Source struct {
	// Load returns the stored programs of a server, after that server has executed all
	// statements that were passed to Catalog.Observe.
	Load func(context.Context) ([]sqladmin.Program, error)
	// CatchUp returns when all statements that were committed before the call have been passed to
	// Catalog.Observe.
	CatchUp func(context.Context) error
}

// Catalog holds the effects of all stored programs. It is safe for concurrent use.
type Catalog struct {
	source Source
	reload notify.Wakeup
	// loading is a semaphore that admits one load at a time.
	loading chan struct{}
	index   atomic.Pointer[Index] // nil if it must be rebuilt; written with mu

	mu       sync.Mutex
	loaded   []definition
	observed []definition                     // definitions seen in the log since the last load began
	effects  effectsByName                    // combined effects of the loaded and observed definitions; nil if they must be recomputed
	bits     uint64                           // the union of bitOf for the names in effects; it saves most lookups there
	byName   map[statement.Name][]*definition // computed together with effects, and immutable
	read     statement.NameSet                // computed together with effects: the user variables that programs read
	retired  retirements
	gaps     int  // number of times that statements may have been missed; see Invalidate
	complete bool // the catalog lacks no program: a load has succeeded, and no statement was missed since that load began

	loadedBodies, observedBodies []*Body
	// changes counts the statements that may define or remove a program. loadedChanges is its value
	// when the last successful load began.
	changes, loadedChanges uint64
	refreshFailed          time.Time
}

const (
	// The pause between two loads is pauseFactor times the duration of the last load, limited to
	// the range from minPause to maxPause.
	minPause    = 100 * time.Millisecond
	maxPause    = time.Minute
	pauseFactor = 10
	// maxObserved limits the number of program definitions that Observe keeps until the catalog is
	// next loaded from the server. Beyond the limit, the catalog is marked as incomplete.
	maxObserved = 100_000
)

// New returns a catalog that is incomplete until Run has loaded it.
func New(source Source) *Catalog {
	return &Catalog{source: source, reload: notify.NewWakeup(), loading: make(chan struct{}, 1)}
}

// Observe updates the catalog for a committed statement.
func (c *Catalog) Observe(text string, mode sqltext.Mode) {
	if !schema.ChangeOf(text, mode, "", nil).AffectsPrograms() {
		return
	}
	defined, bodies := statement.Programs(text, mode), bodiesOf(text, mode, "", "")
	c.mu.Lock()
	defer c.mu.Unlock()
	c.changes++
	if len(bodies) > 0 {
		c.index.Store(nil)
	}
	if len(c.observed) >= maxObserved {
		c.gaps = c.gaps + 1
		c.complete = false
		defined, bodies = nil, nil
	}
	c.observedBodies = append(c.observedBodies, bodies...)
	for _, p := range defined {
		c.observed, c.effects = append(c.observed, definition{Program: p}), nil
	}
	c.reload.Send()
}

// Invalidate marks the catalog as incomplete until it is loaded again. Call it if a committed
// statement may not have been passed to Observe.
func (c *Catalog) Invalidate() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.gaps, c.complete = c.gaps+1, false
	c.index.Store(nil)
	c.reload.Send()
}

// Run keeps the catalog current until the context ends.
func (c *Catalog) Run(ctx context.Context) {
	for c.reload.Send(); ; {
		select {
		case <-c.reload:
		case <-ctx.Done():
			return
		}
		began, pause := time.Now(), minPause
		if err := c.load(ctx, time.Now); err != nil { // no server is available, so schedule another load
			c.reload.Send()
		} else {
			pause = min(max(pause, pauseFactor*time.Since(began)), maxPause)
		}
		_ = retry.Sleep(ctx, pause) // ignore the error, because the loop checks the context
	}
}

func (c *Catalog) load(ctx context.Context, now func() time.Time) error {
	return c.loadIf(ctx, now, func() bool { return true })
}

// loadIf waits for other loads, and then loads the catalog if that is still needed.
func (c *Catalog) loadIf(ctx context.Context, now func() time.Time, needed func() bool) error {
	select {
	case c.loading <- struct{}{}:
		defer func() { <-c.loading }()
	case <-ctx.Done():
		return ctx.Err()
	}
	if !needed() {
		return nil
	}
	c.mu.Lock()
	observed, gaps := len(c.observed), c.gaps
	observedBodies, changes := len(c.observedBodies), c.changes
	c.mu.Unlock()
	stored, err := c.source.Load(ctx)
	if err != nil {
		return err
	}
	var loaded []definition
	var bodies []*Body
	for _, s := range stored {
		mode := sqltext.Mode{}.WithSQLMode(s.SQLMode)
		bodies = append(bodies, bodiesOf(s.Definition, mode, s.Schema, s.SQLMode)...)
		for _, p := range statement.Programs(s.Definition, mode) {
			if p.Inputs != nil {
				p.Inputs.Schema = s.Schema
			}
			loaded = append(loaded, definition{p, statement.NameOf(s.Schema)})
		}
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	before := c.version()
	c.loaded = loaded
	c.observed = slices.Clone(c.observed[observed:])
	c.effects = nil
	c.loadedBodies, c.loadedChanges = bodies, changes
	c.observedBodies = slices.Clone(c.observedBodies[observedBodies:])
	c.index.Store(nil)
	c.complete = gaps == c.gaps
	c.retired.addChanges(before, c.version(), now())
	return nil
}

// version returns the existing programs. The caller holds mu.
func (c *Catalog) version() version {
	effects := c.current()
	return version{effects, c.byName}
}

// current returns the effects of the existing programs. The caller holds mu.
func (c *Catalog) current() effectsByName {
	if c.effects == nil {
		all := slices.Concat(c.loaded, c.observed)
		c.effects, c.byName = closure(all), indexByName(all)
		c.read = readVariables(all)
		c.bits = 0
		for name := range c.effects {
			c.bits |= bitOf(name)
		}
	}
	return c.effects
}

func bitOf(name statement.Name) uint64 { return 1 << (name / 2 % 64) } // hashed names are odd

// Effects returns the effects that a statement with the given identifiers can have through stored
// programs. The second result is false if the catalog may be missing some programs.
func (c *Catalog) Effects(names []statement.Name) (effects statement.Effects, complete bool) {
	c.mu.Lock()
	all, complete := c.current(), c.complete
	bits := c.bits
	c.mu.Unlock()
	for _, name := range names {
		if bits&bitOf(name) == 0 {
			continue
		}
		for _, e := range all[name] {
			effects |= e
		}
	}
	return effects &^ schemaEffects, complete
}

// EffectsSince returns the effects that a session may have had through stored programs since the
// given time. The given NameSet must hold the session's default schemas and the identifiers in the
// session's statements. EffectsSince waits until the catalog is complete.
func (c *Catalog) EffectsSince(ctx context.Context, used *statement.NameSet, since time.Time) (statement.Effects, error) {
	if err := c.source.CatchUp(ctx); err != nil {
		return 0, fmt.Errorf("read the log: %w", err)
	}
	for ctx.Err() == nil {
		if effects, complete := c.KnownEffectsSince(used, since); complete {
			return effects, nil
		}
		_ = retry.Sleep(ctx, minPause) // ignore the error, because the loop checks the context
	}
	return 0, fmt.Errorf("load stored programs: %w", ctx.Err())
}

// KnownEffectsSince returns the effects that a session may have had through stored programs since
// the given time. Unlike EffectsSince, it does not wait until the catalog is complete. The second
// result is false if the catalog may be missing some programs.
func (c *Catalog) KnownEffectsSince(used *statement.NameSet, since time.Time) (effects statement.Effects, complete bool) {
	complete = c.visit(used, since, func(_ statement.Name, e statement.Effects) { effects |= e })
	return effects &^ schemaEffects, complete
}

// schemaEffects are reported only through LeavesSchema.
const schemaEffects = statement.SelectsSchema | statement.CrossesSchemas

// lastingEffects still matter after a program has been dropped.
const lastingEffects = statement.ChangesSession | statement.SetsAnyVariable | statement.SetsReadPolicy | statement.KeepsTemporaryTables | schemaEffects

// LeavesSchema reports whether a session with the given default schema may have used a stored routine or trigger
// of another schema since the given time. Call it after EffectsSince.
func (c *Catalog) LeavesSchema(used *statement.NameSet, schema statement.Name, since time.Time) (leaves bool) {
	complete := c.visit(used, since, func(owner statement.Name, e statement.Effects) {
		leaves = leaves || e&statement.CrossesSchemas != 0 || (owner != schema && e&statement.SelectsSchema != 0)
	})
	return leaves || !complete
}

// visit calls f with the schema and the effects of each program that a session may have used since the given time.
// It returns false if the catalog may be missing some programs.
func (c *Catalog) visit(used *statement.NameSet, since time.Time, f func(statement.Name, statement.Effects)) (complete bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, schemas := range statement.Matching(c.current(), used) {
		for schema, e := range schemas {
			if mayUseSchema(used, schema) {
				f(schema, e)
			}
		}
	}
	for r := range c.retired.since(used, since) {
		f(r.schema, r.effects)
	}
	return c.complete
}
