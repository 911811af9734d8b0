package state

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"time"

	"github.com/phxsql/phxsql/internal/mysql/wire"
	"github.com/phxsql/phxsql/internal/proxy/statement"
	"github.com/phxsql/phxsql/internal/sql/sqltext"
)

// Stored programs can keep values in user variables from one statement to the next. The client does not know them, and
// could not set them again after a failover. The proxy therefore reads them while the server is there.

const (
	// saveInterval limits how often a busy session's variables are saved.
	saveInterval = 250 * time.Millisecond
	// saveLimit bounds the wait for the catalog.
	saveLimit = 500 * time.Millisecond
	// maxSavedValue is the length in bytes from which a value stays unknown.
	maxSavedValue = 4 << 10
)

// ErrCatalogLate means that SaveVariables has done nothing, because saveLimit has passed.
var ErrCatalogLate = errors.New("the catalog of stored programs is not current")

// withstands reports whether a variable's recorded value stays valid, although programs with the given use run.
func (u *userVariables) withstands(name string, use statement.VariableUse) bool {
	v := u.values[name]
	return !use.Overwritten && v.sql != "" && !v.null
}

// hasUnsaved reports whether a failover would lose a variable that programs assign and read. For a busy session, it
// ignores those whose saved value the next statement could outdate.
func (s *Session) hasUnsaved(programs Programs, busy bool) bool {
	uses, _ := s.usage.assignedVariables(programs)
	for name, use := range uses {
		if use.Read && !s.user.withstands(name, use) && (!busy || !use.Overwritten) {
			return true
		}
	}
	return false
}

// SetsVariablesIndirectly reports whether the command may run a stored program that assigns user variables by name.
func (c *Command) SetsVariablesIndirectly(programs Programs) bool {
	if !c.session.tracked {
		return false
	}
	effects, _ := programs.Effects(c.Analysis.Names)
	return effects&(statement.SetsUserVariables|statement.SetsAnyVariable) == statement.SetsUserVariables
}

// SavesVariablesFirst reports whether Session.SaveVariables should precede the command. Call it for each command
// that sets variables indirectly.
func (c *Command) SavesVariablesFirst(programs Programs) bool {
	s := c.session
	if time.Since(s.user.checked) < saveInterval {
		return false
	}
	s.user.checked = time.Now()
	return (c.Analysis.Effects|c.Indirect(programs))&lastValues == 0 && s.hasUnsaved(programs, true)
}

// SavesVariablesWhenIdle reports whether SaveVariables is useful, and would preserve ROW_COUNT() and the warnings.
func (s *Session) SavesVariablesWhenIdle(programs Programs) bool {
	if s.user.checked.IsZero() { // no program has assigned a variable
		return false
	}
	return s.last.rowCount <= 1 && s.last.unknown&statement.ReadsDiagnostics == 0 && s.hasUnsaved(programs, false)
}

// SaveVariables reads the user variables that the session's programs may have assigned, unless those programs may
// have changed other state too.
func (s *Session) SaveVariables(conn Conn, programs Programs) error {
	names, err := s.variablesToSave(programs)
	if len(names) == 0 {
		return err
	}
	server := server{conn, s.caps}
	if err := s.Refresh(conn); err != nil {
		return UnlessRefused(err)
	}
	if err := s.last.capture(server); err != nil {
		return UnlessRefused(err)
	}
	err = cmp.Or(s.readDatabaseCollation(server), s.saveValues(server, names))
	if err == nil {
		s.last.forgetLostInsertID()
		s.forgetPrograms()
	}
	return cmp.Or(UnlessRefused(err), s.last.reinstateWith(server, names[0]))
}

func (s *Session) mayReadVariables() bool {
	metadata, _ := s.Variable("resultset_metadata")
	announced := s.tx.characteristics != "" && !s.tx.active() // a query could consume them
	return !announced && metadata != "NONE" && !s.tx.lossPending && !s.trackers.outdated()
}

func (s *Session) variablesToSave(programs Programs) ([]string, error) {
	if !s.mayReadVariables() {
		return nil, nil
	}
	ctx, cancel := context.WithTimeout(context.Background(), saveLimit)
	defer cancel()
	effects, err := s.lastingEffects(ctx, programs)
	if err != nil {
		return nil, ErrCatalogLate
	}
	if effects&(statement.SetsUserVariables|statement.SetsAnyVariable|statement.SetsReadPolicy) != statement.SetsUserVariables {
		return nil, nil
	}
	uses, complete := s.usage.assignedVariables(programs)
	if !complete || len(uses) > batchSize || s.checkUnobserved(effects&^statement.SetsUserVariables, byProgram) != nil {
		return nil, nil
	}
	return slices.Sorted(maps.Keys(uses)), nil
}

// exactNumber matches a number whose text certainly has all of its digits.
var exactNumber = regexp.MustCompile(`^-?\d+(\.\d{1,29})?(e-?\d+)?$`)

// saveValues is like readUserVariables for short values with ASCII names, but leaves the character sets unchanged.
func (s *Session) saveValues(server server, names []string) error {
	var expressions []string
	for _, name := range names {
		v := "@" + sqltext.Name(name)
		onlyType := "NULLIF(" + v + ", " + v + ")"
		expressions = append(expressions, onlyType, fmt.Sprintf("LEFT(CAST(%s AS BINARY), %d)", v, maxSavedValue), asBinary("COLLATION(" + v + ")")[0])
	}
	columns, fields, err := server.row(expressions)
	if err != nil {
		return err
	}
	for i, name := range names {
		column, field := columns[3*i], fields[3*i+1]
		old, existed := s.user.values[name]
		if field == nil && (!existed || s.lost.has(name)) {
			continue
		}
		v := value{null: field == nil, collation: cmp.Or(old.collation, s.settings.connectionCollation()), byClient: old.byClient}
		number := column.Type == wire.TypeLongLong || column.Type == wire.TypeDouble || column.Type == wire.TypeDecimal
		if len(field) < maxSavedValue && (!number || exactNumber.Match(field)) {
			v.sql = expression(column, field, string(fields[3*i+2]))
		}
		s.user.put(name, v)
		s.lost.set(false, name)
	}
	return nil
}
