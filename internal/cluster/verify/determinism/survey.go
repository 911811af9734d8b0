package determinism

import (
	"context"
	"time"

	"github.com/phxsql/phxsql/internal/mysql/ddl"
	"github.com/phxsql/phxsql/internal/mysql/queryevent"
	"github.com/phxsql/phxsql/internal/platform/telemetry"
)

// SurveyMessage is the log message with which a master reports that it has read the definitions.
const SurveyMessage = "table definitions read"

// survey is what the Amender needs to know of the data dictionary. It is read once per epoch, in the
// background, and is never modified.
//
// The survey need not be a consistent snapshot. The tail sees every later change of a definition
// before that change commits, and then ignores what the survey says about the object.
type survey struct {
	// tables lists the tables with an expression or a FULLTEXT index, by tableKey. The value is nil
	// if the definition could not be read.
	tables map[string]*traits
	// programsSetZone is true if a stored program mentions time_zone.
	programsSetZone bool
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
		s, err := a.m.readSurvey(ctx)
		switch {
		case err == nil:
			a.survey.Store(s)
			a.m.o.Logger.Info(SurveyMessage, telemetry.KeyDuration, time.Since(began))
		case ctx.Err() == nil:
			a.m.o.Logger.Warn("table definitions not read; commits will read them one by one", telemetry.KeyError, err)
		}
	}()
}

func (m *Master) readSurvey(ctx context.Context) (*survey, error) {
	server := m.o.Server
	names, err := server.WithExpressionsOrFullText(ctx)
	if err != nil {
		return nil, err
	}
	s := &survey{tables: map[string]*traits{}}
	for _, name := range names {
		var known *traits
		if definition, err := server.CreateStatement(ctx, name); err == nil {
			known = new(parseTraits(name.Name, definition))
		}
		s.tables[string(tableKey(nil, []byte(name.Schema), []byte(name.Name)))] = known
	}
	s.programsSetZone, err = server.ProgramsMention(ctx, timeZone)
	return s, err
}

// noteStatement is called for each logged statement, before the statement commits. It records what
// the statement makes outdated.
func (a *Amender) noteStatement(q queryevent.Query, d ddl.Statement) {
	a.definitions.forget(d)
	isProgram := d.Unknown || d.Kind == ddl.Procedure || d.Kind == ddl.Function || d.Kind == ddl.Trigger
	if isProgram && containsAny(q.Text, timeZone) {
		a.programsSetZone = true
	}
	if a.survey.Load() == nil { // the statement may drop a program that sessions have used, and that the survey will miss
		a.programsKnownSince = time.Now()
	}
}
