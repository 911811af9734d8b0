package state

import (
	"context"
	"time"

	"github.com/phxsql/phxsql/internal/proxy/statement"
)

// usage records what stored programs may have done to a session, and its other state does not reflect. It keeps the
// identifiers of recent statements, because the catalog of programs can lag. Session.Summarize replaces them with
// their effects, so that neither the session nor the catalog must remember names for good.
type usage struct {
	since  time.Time
	names  statement.NameSet // the identifiers since then, which may name programs
	failed statement.NameSet // the part of names that is from failed commands
	// beforeReset holds the identifiers from before COM_RESET_CONNECTION, which discards all effects but that on the roles.
	beforeReset statement.NameSet
	earlier     summary
	// generation changes when the session's other state has absorbed effects.
	generation uint64
}

// summary is what the programs of earlier statements may have done.
type summary struct {
	effects     statement.Effects
	interrupted statement.Effects // the part of effects that is from failed commands
	variables   map[string]statement.VariableUse
}

const (
	// maxUsedNames is the number of identifiers from which a session is summarized.
	maxUsedNames = 4096
	// maxSummarizedVariables limits summary.variables. Beyond it, any variable may have been assigned.
	maxSummarizedVariables = maxVariables
)

// effectsSince is Programs.EffectsSince, or a variant that does not wait.
type effectsSince func(used *statement.NameSet, since time.Time) (statement.Effects, error)

func awaited(ctx context.Context, p Programs) effectsSince {
	return func(used *statement.NameSet, since time.Time) (statement.Effects, error) {
		return p.EffectsSince(ctx, used, since)
	}
}

func known(c Catalog) effectsSince {
	return func(used *statement.NameSet, since time.Time) (statement.Effects, error) {
		effects, complete := c.KnownEffectsSince(used, since)
		if !complete {
			return 0, ErrCatalogLate
		}
		return effects, nil
	}
}

// effects returns all that the session's programs may have done.
func (u *usage) effects(of effectsSince) (statement.Effects, error) {
	recent, err := u.effectsOf(&u.names, of)
	if err != nil {
		return 0, err
	}
	beforeReset, err := u.effectsOf(&u.beforeReset, of)
	return u.earlier.effects | recent | afterReset(beforeReset), err
}

// lastingEffects is like effects, but omits temporary tables that the programs have certainly dropped.
func (u *usage) lastingEffects(of effectsSince) (statement.Effects, error) {
	effects, err := u.effects(of)
	if err != nil || effects&(statement.CreatesTemporaryTables|statement.KeepsTemporaryTables) != statement.CreatesTemporaryTables {
		return effects, err
	}
	interrupted, err := u.effectsOf(&u.failed, of)
	return effects&^statement.CreatesTemporaryTables | interrupted | u.earlier.interrupted, err
}

func (u *usage) effectsOf(names *statement.NameSet, of effectsSince) (statement.Effects, error) {
	if names.Empty() {
		return 0, nil
	}
	return of(names, u.since)
}

// afterReset returns the effects that survive COM_RESET_CONNECTION.
func afterReset(effects statement.Effects) statement.Effects { return effects & statement.SetsRole }

// reset follows COM_RESET_CONNECTION.
func (u *usage) reset() {
	u.names.MoveTo(&u.beforeReset)
	u.failed = statement.NameSet{}
	u.earlier = summary{effects: afterReset(u.earlier.effects)}
}

// assignedVariables returns the user variables that the session's programs may have assigned by name. The second
// result is false if the catalog has forgotten some.
func (u *usage) assignedVariables(p Programs) (uses map[string]statement.VariableUse, complete bool) {
	uses, complete = p.AssignedVariables(&u.names, u.since)
	for name, use := range u.earlier.variables {
		uses[name] = statement.VariableUse{Overwritten: use.Overwritten || uses[name].Overwritten, Read: use.Read || uses[name].Read}
	}
	return uses, complete || u.names.Empty()
}

// size returns a number that changes whenever the session uses a new identifier.
func (u *usage) size() int { return u.names.Size() + u.beforeReset.Size() }

// use records identifiers that may name stored programs or their schemas.
func (s *Session) use(names ...statement.Name) {
	if s.tracked {
		s.usage.names.Add(names...)
	}
}

// HasManyNames reports whether Summarize should precede the next command.
func (s *Session) HasManyNames() bool {
	return max(s.usage.size(), s.trackers.unreported.Size()) >= maxUsedNames
}

// NeedsSummary is like HasManyNames, but also asks the catalog.
func (s *Session) NeedsSummary(p Programs) bool {
	return s.HasManyNames() || p.AsksForSummary(s.usage.since)
}

// Summarize replaces the identifiers that the session has used with what their programs may have done. No command may
// be running. It returns false, and changes nothing, if the catalog has not become current within saveLimit.
func (s *Session) Summarize(p Programs) bool {
	ctx, cancel := context.WithTimeout(context.Background(), saveLimit)
	defer cancel()
	u, now := &s.usage, time.Now()
	effects, err := u.effects(awaited(ctx, p))
	if err != nil {
		return false
	}
	interrupted, err := u.effectsOf(&u.failed, known(p))
	if err != nil {
		return false
	}
	variables, complete := u.assignedVariables(p)
	earlier := summary{effects, u.earlier.interrupted | interrupted, variables}
	if !complete || len(variables) > maxSummarizedVariables {
		earlier.effects |= statement.SetsUserVariables | statement.SetsAnyVariable
		earlier.variables = nil
	}
	s.summarizeUnreported(p)
	s.restartUsage(usage{since: now, earlier: earlier, generation: u.generation})
	return true
}

// forgetPrograms is called when the recorded state includes all that the session's stored programs have done.
func (s *Session) forgetPrograms() {
	s.restartUsage(usage{since: time.Now(), generation: s.usage.generation + 1})
}

// restartUsage replaces the record, and adds the schemas in which EXECUTE can run a statement without naming them.
func (s *Session) restartUsage(u usage) {
	s.usage = u
	s.split.calledNames = -1
	for _, p := range s.prepared.byName {
		s.use(statement.NameOf(s.settings.schema))
		if p.settings != nil {
			s.use(statement.NameOf(p.settings.schema))
		}
	}
}
