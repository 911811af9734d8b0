package determinism

import (
	"context"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/phxsql/phxsql/internal/mysql/queryevent"
	"github.com/phxsql/phxsql/internal/mysql/table"
	"github.com/phxsql/phxsql/internal/platform/telemetry"
	"github.com/phxsql/phxsql/internal/sql/ddl"
)

// SurveyMessage is the log message with which a master reports that it has read the definitions.
const SurveyMessage = "table definitions read"

// maxZonedNames limits catalog.zoned. At the limit, the oldest name is dropped.
const maxZonedNames = 64

// survey lists the tables with an expression or a FULLTEXT index, by tableKey. The value is nil if the
// definition could not be read. It is read once per epoch, in the background, and is never modified.
//
// The survey need not be a consistent snapshot. The tail sees every later change of a definition
// before that change commits, and then ignores what the survey says about the object.
type survey map[string]*traits

// ability is a set of things that stored programs may do to a session.
type ability uint8

const (
	setZone       ability = 1 << iota
	setVariables          // any of sessionVariables
	runDynamicSQL         // or hide changes from the session tracker
)

// abilityWords lists the words of which a program must contain one to have an ability.
var abilityWords = map[ability][]string{
	setZone:       {timeZone},
	setVariables:  sessionVariables,
	runDynamicSQL: {"execute", "session_track_", "javascript"},
}

func abilitiesOf(text string) (found ability) {
	for one, words := range abilityWords {
		if containsAny(text, words...) {
			found |= one
		}
	}
	return found
}

// storedPrograms describes all stored programs that have existed since a point in time.
type storedPrograms struct {
	known     bool // the survey has ended
	since     time.Time
	abilities ability
}

func (p storedPrograms) may(a ability) bool { return !p.known || p.abilities&a != 0 }

// catalog is what the tail and the sessions share of the data dictionary in one epoch. It is safe for
// concurrent use.
type catalog struct {
	began time.Time

	mu     sync.Mutex
	stored storedPrograms
	zoned  []string // lowercase names of tables that depend on the time zone; only a hint for Master.readAhead
}

func (c *catalog) programs() storedPrograms {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.stored
}

func (c *catalog) noteZoned(name string) {
	name = strings.ToLower(name)
	c.mu.Lock()
	defer c.mu.Unlock()
	if !slices.Contains(c.zoned, name) {
		c.zoned = slices.Concat(c.zoned[max(0, len(c.zoned)+1-maxZonedNames):], []string{name})
	}
}

// namesZonedTable reports whether the beginning of a text contains the name of a table that depends
// on the time zone.
func (c *catalog) namesZonedTable(text string) bool {
	const enough = 1 << 10
	c.mu.Lock()
	names := c.zoned
	c.mu.Unlock()
	return len(names) > 0 && containsAny(text[:min(len(text), enough)], names...)
}

// startSurvey starts the survey, unless it has been started. It is called for each transaction that
// changes rows, so that the survey does not compete with the promotion.
func (a *Amender) startSurvey(ctx context.Context) {
	if a.surveying {
		return
	}
	a.surveying = true
	go func() {
		began := time.Now()
		switch err := a.readSurvey(ctx); {
		case err == nil:
			a.m.o.Logger.Info(SurveyMessage, telemetry.KeyDuration, time.Since(began))
		case ctx.Err() == nil:
			a.m.o.Logger.Warn("table definitions not read; commits will read them one by one", telemetry.KeyError, err)
		}
	}()
}

func (a *Amender) readSurvey(ctx context.Context) error {
	if err := a.readPrograms(ctx); err != nil {
		return err
	}
	names, err := a.m.o.Server.WithExpressionsOrFullText(ctx)
	if err != nil {
		return err
	}
	s := survey{}
	for _, name := range names {
		s[string(tableKey(nil, []byte(name.Schema), []byte(name.Name)))], _ = a.readTraits(ctx, name)
	}
	a.survey.Store(&s)
	return nil
}

func (a *Amender) readPrograms(ctx context.Context) error {
	all, err := table.Loader(ctx, a.m.o.Server.DB()).Programs(ddl.Procedure, ddl.Function, ddl.Trigger)
	if err != nil {
		return err
	}
	var found ability
	for _, p := range all {
		if ofAgent := p.Name.Schema == "mysql" && strings.HasPrefix(p.Name.Name, "phxsql"); !ofAgent {
			found |= abilitiesOf(p.Language) | abilitiesOf(p.Body)
		}
	}
	c := a.catalog
	c.mu.Lock()
	defer c.mu.Unlock()
	c.stored.known = true
	c.stored.abilities |= found
	return nil
}

// readTraits queries a table's definition. Any goroutine may call it.
func (a *Amender) readTraits(ctx context.Context, name table.Name) (*traits, error) {
	definition, err := a.m.o.Server.CreateStatement(ctx, name)
	if err != nil {
		return nil, err
	}
	t := parseTraits(name, definition)
	if t.zoned {
		a.catalog.noteZoned(name.Name)
	}
	return &t, nil
}

// noteStatement is called for each logged statement, before the statement commits. It records what
// the statement makes outdated.
func (a *Amender) noteStatement(q queryevent.Query, d ddl.Statement) {
	a.definitions.forget(q.Change(), addsTraits(d, q.Text, q.Mode))
	var found ability
	if d.Unknown || d.Kind == ddl.Procedure || d.Kind == ddl.Function || d.Kind == ddl.Trigger {
		found = abilitiesOf(q.Text)
	}
	c := a.catalog
	c.mu.Lock()
	defer c.mu.Unlock()
	c.stored.abilities |= found
	if !c.stored.known { // the statement may drop a program that sessions have used, and that the survey will miss
		c.stored.since = time.Now()
	}
}
