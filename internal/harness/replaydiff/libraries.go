package replaydiff

import (
	"fmt"
	"slices"
	"strings"
)

// This file generates what database libraries send without being asked, and which changes the session.

// askReadOnly is what Connector/J sends before each write.
const askReadOnly = "SELECT @@session.transaction_read_only"

// libraryUse is a transaction's body with the steps that precede and follow the transaction.
type libraryUse struct{ before, body, after []step }

// withLibrary adds one library's commands to a transaction's body.
func (g *generator) withLibrary(body []step, implicit bool) libraryUse {
	bulkUpdate := func() libraryUse { return g.bulkUpdate(implicit) }
	use := pick(g, g.changeSetting, g.changeSetting, g.saveSetting, g.limitRows, g.describeTable, g.callWithVariable,
		bulkUpdate, bulkUpdate, g.streamParameter)()
	at := g.IntN(len(body) + 1)
	if use.body[0].effect == inspection { // only the first statement can take the snapshot
		at = 0
	}
	use.body = slices.Insert(body, at, use.body...)
	return use
}

// settingWrite returns a write whose value depends on the settings, although its response does not show that.
func (g *generator) settingWrite() step {
	return newStep(write, "UPDATE $_a SET v = v + LENGTH(1 / 3) + (1 || 2) WHERE id = ", g.id(g.target))
}

// changeSetting resembles Flyway.
func (g *generator) changeSetting() libraryUse {
	assignment := pick(g, fmt.Sprint("div_precision_increment = ", g.IntN(10)), "sql_mode = CONCAT(@@sql_mode, ',PIPES_AS_CONCAT')",
		"foreign_key_checks = 1, sql_safe_updates = 0, div_precision_increment = 2")
	return libraryUse{body: []step{g.settingWrite(), {sql: "SET " + assignment}, g.settingWrite()}}
}

// saveSetting resembles jOOQ.
func (g *generator) saveSetting() libraryUse {
	return libraryUse{body: []step{
		{sql: "SET @t = @@div_precision_increment"}, {sql: "SET @@div_precision_increment = 7"}, g.settingWrite(),
		{sql: "SET @@div_precision_increment = @t"},
	}}
}

// limitRows resembles Statement.setMaxRows. The limit also ends after an error, because unordered results depend on plans.
func (g *generator) limitRows() libraryUse {
	reset := step{sql: "SET sql_select_limit = DEFAULT"}
	read := newStep(plainRead, "SELECT tag, v FROM ", g.table(), " ORDER BY tag, v")
	return libraryUse{body: []step{{sql: "SET sql_select_limit = 2"}, read, reset}, after: []step{reset}}
}

// describeTable resembles SQLAlchemy. The queries without tables give rivals time to commit, so that the reads show which
// statement has taken the snapshot.
func (g *generator) describeTable() libraryUse {
	describe := step{sql: "DESCRIBE " + pick(g, "$_a", "$_a", "$_a", "$_missing"), effect: inspection}
	queries := slices.Repeat([]step{{sql: askReadOnly}}, 8)
	return libraryUse{body: slices.Concat([]step{describe}, queries, []step{g.readAll(g.source), g.readAll(g.target)})}
}

// callWithVariable resembles callproc() of Python's drivers.
func (g *generator) callWithVariable() libraryUse {
	call := newStep(write, "CALL $_add(", g.id(g.target), ", @argument)")
	return libraryUse{before: []step{{sql: fmt.Sprint("SET @argument = ", g.number())}}, body: []step{call, call}[:1+g.IntN(2)]}
}

// bulkUpdate resembles Hibernate's update of an entity with several tables. A last DROP shows whether the session still
// has the table, unless that statement would begin a transaction.
func (g *generator) bulkUpdate(implicit bool) libraryUse {
	steps := []step{
		newStep(write, "CREATE TEMPORARY TABLE IF NOT EXISTS $_ids (id INT, tag INT, PRIMARY KEY (id, tag))"),
		withPlan(newStep(write, "INSERT INTO $_ids SELECT id, tag FROM ", g.source, " WHERE ", g.predicate(g.source)), "SELECT", g.source),
		newStep(write, "UPDATE $_a SET v = v + (SELECT COALESCE(SUM(tag), 0) FROM $_ids) WHERE id = ", g.id(g.target)),
		newStep(write, "DROP TEMPORARY TABLE $_ids"),
	}
	switch {
	case implicit:
		return libraryUse{body: steps}
	case g.chance(30):
		return libraryUse{body: steps[:3], after: steps[3:]}
	}
	return libraryUse{body: steps, after: steps[3:]}
}

// streamParameter resembles a CLOB parameter.
func (g *generator) streamParameter() libraryUse {
	s := newStep(write, "UPDATE $_a SET v = v + LENGTH(", g.number(), ") % 1000 WHERE id = ", g.id(g.target))
	s.longData = true
	return libraryUse{body: []step{s}}
}

// changesMeaning reports whether a step changes a setting that a prepared statement keeps. One server uses the new
// value only once it has prepared the statement again, which DDL of any other schedule can cause.
func (s step) changesMeaning() bool {
	return strings.HasPrefix(s.sql, "SET ") && (strings.Contains(s.sql, "sql_mode") || strings.Contains(s.sql, "div_precision_increment"))
}

// usesTemporaryTable reports whether a step cannot be prepared at the login.
func (s step) usesTemporaryTable() bool { return strings.Contains(s.sql, "$_ids") }

// withOptions enables several statements in a query only for the steps that need that, as Connector/J does.
func withOptions(script []step) (steps []step) {
	for _, s := range script {
		if !strings.Contains(s.before+s.sql, ";") {
			steps = append(steps, s)
			continue
		}
		on := step{session: s.session, sql: enableBatches, protocol: setOption, transaction: s.transaction, isolation: s.isolation}
		off := on
		off.sql = disableBatches
		if s.ends {
			off.transaction = 0
		}
		steps = append(steps, on, s, off)
	}
	return steps
}
