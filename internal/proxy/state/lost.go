package state

import (
	"cmp"
	"errors"
	"slices"

	"github.com/phxsql/phxsql/internal/mysql/rewrite"
	"github.com/phxsql/phxsql/internal/mysql/wire"
	"github.com/phxsql/phxsql/internal/proxy/statement"
	"github.com/phxsql/phxsql/internal/sql/charset"
	"github.com/phxsql/phxsql/internal/sql/sqltext"
)

// A session migrates even if it loses a value. A command that may read such a value is refused.

// maxRefusals limits how often that happens for one value. The next such command ends the session, because a pool
// would otherwise keep a connection on which the command never works.
const maxRefusals = 2

func lostValue(name string) error {
	return &Obstacle{LostValue, "the statement may read " + name + ", which was lost when the master changed"}
}

var errLostStatement = lostValue("a prepared statement")

// irreparableError wraps the Obstacle for a lost value that only a stored program reads. The client does not know that
// value, and cannot set it again, so the session ends at once.
type irreparableError struct{ error }

// hasDynamicProgram reports whether the effects come from a program with dynamic SQL, and are not just assumed while
// the catalog is unavailable.
func hasDynamicProgram(indirect statement.Effects) bool {
	const both = statement.RunsDynamicSQL | statement.SetsAnyVariable
	return indirect&both == both
}

// refuseOnlyCommand converts the Obstacle for a lost value into the command's error. It returns any other error
// unchanged.
func (c *Command) refuseOnlyCommand(err error) error {
	s := c.session
	if e, ok := errors.AsType[irreparableError](err); ok {
		return e.error
	}
	o, ok := errors.AsType[*Obstacle](err)
	if !ok || o.Reason != LostValue || s.refusals[o.Detail] == maxRefusals || len(c.payload) == wire.MaxPayload {
		return err
	}
	if s.refusals == nil || len(s.refusals) > maxResources {
		s.refusals = map[string]int{}
	}
	s.refusals[o.Detail]++
	// Drivers read such values on their own after a write, and report the error as that of the write.
	return &wire.Error{Code: wire.CodeUnknown, State: "HY000", Message: "phxsql: " + o.Error() + "; earlier statements are not affected"}
}

// CheckValues refuses a command that may read a lost value. It returns errors as CheckSession does.
func (c *Command) CheckValues(conn Conn, programs Programs) error {
	s := c.session
	if s.last.lost == 0 && !s.lost.any() && (!s.prepared.moved || !s.prepared.hasMissingName()) {
		return nil
	}
	if len(c.Analysis.Statements) == 0 || c.onlyDefinesProgram() {
		return nil
	}
	if c.showsWarnings() {
		return s.last.admitShowWarnings(server{conn, s.caps}, c.Analysis.Kind())
	}
	return c.refuseOnlyCommand(c.checkValues(server{conn, s.caps}, programs))
}

// showsWarnings reports whether the command is SHOW WARNINGS, with or without LIMIT.
func (c *Command) showsWarnings() bool {
	kind := c.Analysis.Kind()
	return kind == statement.ShowWarnings || (kind == statement.Diagnostics && sqltext.Tokenize(c.Text, c.Mode).Is(1, "warnings"))
}

func (c *Command) checkValues(server server, programs Programs) error {
	s := c.session
	indirect := c.Indirect(programs)
	if indirect&statement.All == statement.All { // do not refuse the command only because the catalog is being read
		indirect = c.AwaitIndirect(programs)
	}
	reads := c.Analysis.Effects | indirect
	if reads&statement.ReadsPrepared != 0 && c.prepared == nil && s.prepared.hasMissingName() {
		return errLostStatement
	}
	if err := c.checkVariables(server, programs, indirect); err != nil {
		if _, repairable := errors.AsType[*Obstacle](err); repairable && s.tx.lossPending {
			return &RolledBack // the client must repeat the transaction, which has probably assigned the variable
		}
		return err
	}
	testsID := reads&statement.TestsNull != 0 && c.autoIsNull()
	if testsID {
		reads |= statement.ReadsInsertID
	}
	if reads&s.last.lost == 0 {
		return nil
	}
	if err := s.flush(server); err != nil {
		return err
	}
	if reads&s.last.lost&statement.ReadsInsertID != 0 {
		if err := s.recoverInsertID(server, programs); err != nil {
			return err
		}
	}
	needed := reads
	if reads&s.last.lost&statement.ReadsRowCount != 0 && c.planRowCount(reads) {
		needed &^= statement.ReadsRowCount
	}
	err := s.last.admit(needed)
	_, lost := errors.AsType[*Obstacle](err)
	if lost && hasDynamicProgram(indirect) && s.last.lost&c.Analysis.Effects == 0 && s.prepared.moved {
		return irreparableError{err}
	}
	if !lost || testsID || reads&(lastValues|statement.RunsDynamicSQL) != 0 {
		return err
	}
	inputs, _ := c.inputs(programs)
	if generates, failure := c.generatesIDs(server, inputs); generates || failure != nil {
		return failure
	}
	return err
}

// inputs returns the inputs of the command's text, and of the prepared statements and programs that it may run. The
// second result is as for statement.InputsOf.
func (c *Command) inputs(programs Programs) (all []*statement.Inputs, assigned []string) {
	names := slices.Clone(c.Analysis.Names)
	add := func(text string, mode sqltext.Mode, schema string) []string {
		in, assigned := statement.InputsOf(rewrite.ScriptOf(text, mode))
		in.Schema = schema
		all, names = append(all, in), append(names, statement.NameOf(schema))
		return assigned
	}
	assigned = add(c.Text, c.Mode, c.Schema)
	for _, st := range c.Analysis.Statements {
		if st.Kind == statement.Prepare && c.runsPrograms() {
			add(st.Source.Value, c.Mode, "")
		}
		for name, p := range c.session.prepared.byName {
			if p.settings != nil && (st.Kind == statement.Compound || (st.Kind == statement.Execute && st.Name == name)) {
				add(p.text, p.settings.mode, p.settings.schema)
			}
		}
	}
	return append(all, programs.Inputs(names)...), assigned
}

// generatesIDs reports whether each read of LAST_INSERT_ID() follows an INSERT that certainly sets it.
func (c *Command) generatesIDs(server server, inputs []*statement.Inputs) (bool, error) {
	if slices.ContainsFunc(inputs, func(in *statement.Inputs) bool { return in.Values&statement.ReadsInsertID != 0 }) {
		return false, nil
	}
	inspection := Inspection{session: c.session, server: server}
	for _, in := range inputs {
		for _, insert := range in.Inserts {
			column, err := inspection.generatedColumn(insert, in.Schema)
			if column == "" || slices.ContainsFunc(inputs, func(trigger *statement.Inputs) bool { return slices.Contains(trigger.NewColumns, column) }) {
				return false, cmp.Or(UnlessRefused(err), inspection.Restore())
			}
		}
	}
	return true, inspection.Restore()
}

// generatedColumn returns the lowercase name of the column for which an INSERT certainly generates a value, or "".
func (in *Inspection) generatedColumn(insert *statement.PlainInsert, defaultSchema string) (string, error) {
	schema, table, _ := insert.Table.QualifiedName(0)
	if schema = cmp.Or(schema, defaultSchema); schema == "" || !charset.IsASCII(schema+table) {
		return "", nil
	}
	definition, err := in.session.readDefinition(in.query, statement.Table{Schema: schema, Name: table})
	if column := statement.AutoIncrementOf(definition); insert.Generates(column) {
		return column.Name, nil
	}
	return "", err
}
