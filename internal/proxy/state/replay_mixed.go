package state

import (
	"fmt"
	"strconv"
	"strings"

	"github.com/phxsql/phxsql/internal/mysql/wire"
	"github.com/phxsql/phxsql/internal/proxy/statement"
	"github.com/phxsql/phxsql/internal/sql/syntax"
)

// An INSERT can generate IDs for only some of its rows, because the others give their own, or turn
// out to exist. For example, an upsert of the rows a, b and c finds b, and reports the ID 20. The
// server has reserved 20 to 22, and offers one value to row after row until one of them is stored.
// So a has 20, and c has 21. With insert_id = 20, a replay makes the same offers.
//
// That is wrong if a row already has one of the offered values, because the upsert would then
// update that row, and can even give the same response. Three checks exclude it:
//
//   - The reported ID can be that of an existing row. So the replay must have stored a row with a
//     generated value, which it cannot if the first value is taken; see proveID.
//   - A rival can have given its row a value that was reserved, but not used. The log shows that.
//   - An earlier step can have generated other IDs than at first; see renumberedTables.

// mixedInsert describes an INSERT of which only some rows may have got generated IDs.
type mixedInsert struct {
	*statement.PlainInsert
	outline   *syntax.Statement
	addsRows  bool   // if false, it has certainly inserted nothing
	increment uint64 // 0 if it is not known
}

func (c *Command) mixedInsertOf(p *plannedStep, s *syntax.Statement, insert *statement.PlainInsert) *mixedInsert {
	m := &mixedInsert{PlainInsert: insert, outline: s, addsRows: p.affected > 0}
	if rows, affected := int64(insert.Rows()), int64(p.affected); s.OnDuplicate != nil && rows > 0 {
		m.addsRows = insertedByUpsert(rows, affected, int64(p.duplicates), s.Ignore, c.session.caps&wire.CapFoundRows != 0) > 0
	}
	if value, known := c.session.Variable("auto_increment_increment"); known && !strings.Contains(c.Text, "/*+") { // SET_VAR can change it
		m.increment, _ = strconv.ParseUint(value, 10, 16) // the server allows no other values
	}
	return m
}

// insertedByUpsert returns an upper bound for the rows that an upsert has inserted. A changed row
// counts twice among the affected ones. With CLIENT_FOUND_ROWS, an unchanged one counts once, and
// as a duplicate.
func insertedByUpsert(rows, affected, duplicates int64, ignores, foundRows bool) int64 {
	found := duplicates
	switch {
	case rows == 1: // the response has no text
		found = affected / 2
	case ignores: // the duplicates are the rows that it has neither inserted nor changed
		found = affected - (rows - duplicates)
	}
	if foundRows {
		return rows - found
	}
	return affected - 2*found
}

// planMixedIDs gives a step its ID, if it can be proved that the step then stores the same rows.
func (r *Replay) planMixedIDs(p *plannedStep, column statement.AutoIncrement, renumbered renumberedTables) {
	m := p.mixed
	rows, highest, known := m.GeneratedRows(column)
	switch {
	case !known, rows == 0, !m.addsRows, highest >= p.insertID: // a higher value moves the later ones
		return
	case m.outline.OnDuplicate == nil && !m.outline.Ignore: // a value that is taken causes an error
		p.forced = true
		return
	case p.writesIndirectly, p.reads&statement.ReadsInsertID != 0, statement.UpdateMayUse(m.outline, column.Name):
		return
	case rows > 1 && (m.increment == 0 || renumbered[statement.NameOf(p.changed.Name)]):
		return
	}
	p.forced, p.provesID = true, true
	offered := statement.Condition{Column: column.Name}
	for i := uint64(1); i < uint64(rows); i++ {
		offered.Values = append(offered.Values, statement.Constant{Text: strconv.FormatUint(p.insertID+i*m.increment, 10)})
	}
	if offered.Values != nil {
		r.unverified.add(p, p.position, statement.Rows{Object: statement.ObjectOf(p.changed.Schema, p.changed.Name), Where: []statement.Condition{offered}})
	}
}

// proveID checks that a step has stored a row with its ID as a generated value. Only that sets
// LAST_INSERT_ID(), which the replay has cleared before. The step can be nil.
func (r *Replay) proveID(conn Conn, p *plannedStep) error {
	if p == nil {
		return nil
	}
	// The sum overflows if the value differs. A query would overwrite FOUND_ROWS().
	err := server{conn, r.session.caps}.exec(fmt.Sprintf("SET last_insert_id = %d & (~0 + (LAST_INSERT_ID() <> %[1]d))", p.insertID))
	if refused(err) {
		err = ReplayDiffers
	}
	return r.blame(p, err)
}

// renumberedTables holds the tables in which a replayed step may generate other IDs than at first.
// A response shows only the first ID of the statement's own table, which has the given column.
type renumberedTables map[statement.Name]bool

func (all renumberedTables) add(p *plannedStep, column statement.AutoIncrement) {
	if !p.writesIndirectly && (p.forced || p.insertID == 0 || p.mixed.generatesNothing(column)) {
		return
	}
	for _, table := range p.access.Targets {
		all[statement.NameOf(table.Name)] = true
	}
}

func (m *mixedInsert) generatesNothing(column statement.AutoIncrement) bool {
	if m == nil {
		return false
	}
	rows, _, known := m.GeneratedRows(column)
	return !m.addsRows || (known && rows == 0)
}
