package state

import (
	"cmp"
	"errors"
	"sync"

	"github.com/phxsql/phxsql/internal/mysql/wire"
	"github.com/phxsql/phxsql/internal/proxy/protocol"
	"github.com/phxsql/phxsql/internal/proxy/statement"
	"github.com/phxsql/phxsql/internal/sql/sqltext"
	"github.com/phxsql/phxsql/internal/sql/syntax"
)

// An INSERT gets its AUTO_INCREMENT value again through the variable insert_id. The statement must certainly generate
// that value. Any other could apply it to the wrong row, or leave it to the next statement.

// foundRows describes an upsert that has found existing rows. It has locked those, but without gap locks, a newer row can
// conflict in another unique key, and would then be updated instead.
type foundRows struct {
	insert       *statement.PlainInsert // can be nil
	tableChanged bool
}

// planInsert examines a statement that may be an INSERT. An upsert counts as a plain one if its response proves that
// it has inserted each row, because an equal response then proves the same of its replay.
func (c *Command) planInsert(p *plannedStep, s *syntax.Statement, indirect statement.Effects) {
	if s.Kind != syntax.Insert || p.failed {
		return
	}
	insert := statement.AsPlainInsert(statement.WithParameterTypes(s.Tokens, c.Parameters()))
	upserts, triggers := s.OnDuplicate != nil, indirect&statement.TriggersOnInsert != 0
	plain := !upserts && !s.Ignore
	insertedAll := insert != nil && (plain || (p.affected > 0 && p.affected == uint64(insert.Rows()) && p.duplicates == 0))
	if !insertedAll && upserts {
		p.upsert = new(foundRows)
		if !triggers { // a trigger can choose the ID
			p.upsert.insert = insert
		}
	}
	if s.Ignore && !insertedAll && p.affected > 0 {
		p.skips = !upserts && !triggers && !p.writesIndirectly
		p.access.Ignores = p.access.Ignores || !p.skips
	}
	if insert == nil || triggers || indirect&statement.MayWrite != 0 || p.reads&statement.SetsInsertID != 0 {
		return // something else can take the ID
	}
	// With CLIENT_FOUND_ROWS, only the ID tells a single new row from an unchanged one.
	if insertedAll && (plain || p.insertID != 0) {
		p.insert, p.upserts = insert, upserts
	}
	p.mixed = c.mixedInsertOf(p, s, insert)
}

// TableCache remembers the definitions of tables while no DDL can run. The zero value is ready for
// concurrent use.
type TableCache struct {
	known sync.Map // sqltext.Tokens by definitionKey
}

type definitionKey struct {
	table   statement.Table
	sqlMode string // some modes hide parts of a definition
}

// examineTargets reads the definitions of the targets, and decides which steps get their IDs.
func (r *Replay) examineTargets(server server, shared *TableCache) error {
	definitions := map[statement.Table]sqltext.Tokens{}
	mode, _ := r.session.Variable("sql_mode")
	read := func(table statement.Table) (d sqltext.Tokens, err error) {
		if d = definitions[table]; d != nil {
			return d, nil
		}
		key := definitionKey{table, mode}
		if known, ok := shared.known.Load(key); ok {
			d, _ = known.(sqltext.Tokens)
		} else if d, err = r.session.readDefinition(server.query, table); len(d) > 0 {
			shared.known.Store(key, d)
		}
		definitions[table] = d
		return d, err
	}
	temporary := temporaryDefinitions{}
	generated := false
	renumbered := renumberedTables{}
	for i := range r.steps {
		p := &r.steps[i]
		temporary.follow(p)
		if p.stores && p.reads&statement.ReadsInsertID != 0 && !generated { // the value is from before the transaction
			return r.blame(p, ReplayStatement)
		}
		if err := checkDefaults(p, read, temporary); err != nil {
			return r.blame(p, err)
		}
		if err := r.checkLimit(p, read, temporary); err != nil {
			return r.blame(p, err)
		}
		if p.upsert != nil && p.upsert.tableChanged && !statement.ConflictsInOneKey(definitions[p.access.Targets[0]], p.upsert.insert) {
			return r.blame(p, ReplayChanged)
		}
		if p.skips && !r.isolation.locksGaps() && temporary[p.changed] == nil && !r.checkParents(p, definitions[p.changed]) {
			return r.blame(p, ReplayChanged)
		}
		if !p.failed && len(p.access.Targets) > 0 {
			column := statement.AutoIncrementOf(definitions[p.changed])
			if p.insertID != 0 && temporary[p.changed] == nil { // a new table generates the same IDs
				generated = r.planIDs(p, column, renumbered) || generated
			}
			renumbered.add(p, column)
		}
	}
	return nil
}

// planIDs decides whether a step whose response has an ID gets that ID. It reports whether the step
// certainly sets LAST_INSERT_ID().
func (r *Replay) planIDs(p *plannedStep, column statement.AutoIncrement, renumbered renumberedTables) bool {
	// Another replayed statement can have generated the same value. Only a unique key detects that.
	if p.insert != nil && p.insert.Generates(column) {
		p.forced = column.Unique
		return true
	}
	if p.mixed != nil && column.Unique {
		r.planMixedIDs(p, column, renumbered)
	}
	return p.forced
}

// checkParents prepares the check of an INSERT IGNORE that has skipped some rows, and holds no gap
// locks. A duplicate stays locked, but a missing parent row can have appeared. The result is false
// if the parent tables are not known.
func (r *Replay) checkParents(p *plannedStep, definition sqltext.Tokens) bool {
	s := syntax.Parse(definition)
	for parent := range s.AllTables(syntax.Refers) {
		r.unverified.add(p, p.position, statement.Rows{Object: statement.ObjectOf(cmp.Or(parent.Schema, p.changed.Schema), parent.Name.Name)})
	}
	return !s.Unknown
}

// checkDefaults refuses a step whose rows can get a value such as SYSDATE(), or defaults that are not known.
func checkDefaults(p *plannedStep, read func(statement.Table) (sqltext.Tokens, error), temporary temporaryDefinitions) (err error) {
	for _, table := range p.access.Targets {
		d := temporary[table]
		if d == nil {
			if d, err = read(table); err != nil {
				return err
			}
		}
		if (len(d) == 0 && !p.failed) || statement.IsUncertain(d) || (p.access.Sequence && statement.ReadsPreciseClock(d)) {
			return ReplayStatement
		}
	}
	return nil
}

// readDefinition returns a table's definition, or nothing if the server does not show it to the session. Unlike
// SHOW COLUMNS and INFORMATION_SCHEMA, this takes no snapshot and keeps no lock in the client's transaction.
func (s *Session) readDefinition(query func(string) (*protocol.Response, error), table statement.Table) (sqltext.Tokens, error) {
	r, err := query("SHOW CREATE TABLE " + sqltext.Name(table.Schema) + "." + sqltext.Name(table.Name))
	if e, ok := errors.AsType[*wire.Error](err); ok && e.Code == wire.CodeUnknown { // the master's proxy has refused it
		return nil, err
	}
	if err != nil || len(r.Rows) != 1 {
		return nil, UnlessRefused(err)
	}
	fields := protocol.Fields(r.Rows[0])
	if len(fields) != 2 { // a view
		return nil, nil
	}
	mode := s.settings.mode
	mode.NoBackslashEscapes = false // the output always has them
	return sqltext.Tokenize(string(fields[1]), mode), nil
}
