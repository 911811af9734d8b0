package replaydiff

import (
	"fmt"
	"slices"
	"strings"
)

// fragment is a part of a statement, with the arguments of its parameters.
type fragment struct {
	sql  string
	args []int
}

// join concatenates strings, tables and fragments. An integer becomes a parameter.
func join(parts ...any) (f fragment) {
	for _, part := range parts {
		switch p := part.(type) {
		case string:
			f.sql += p
		case *table:
			f.sql += p.name
		case int:
			f.sql += "?"
			f.args = append(f.args, p)
		case fragment:
			f.sql += p.sql
			f.args = append(f.args, p.args...)
		default:
			panic(fmt.Sprintf("replaydiff: %T in a statement", part))
		}
	}
	return f
}

func newStep(e effect, parts ...any) step {
	f := join(parts...)
	return step{sql: f.sql, args: f.args, effect: e}
}

func (g *generator) table() *table { return pick(g, g.target, g.target, g.source) }
func (g *generator) number() int   { return 1 + g.IntN(99) }
func (g *generator) anyKey() int   { return 1 + g.IntN(lastChosenID) }

func (g *generator) key() int {
	return pick(g, g.hot, g.hot, pick(g, initialRows...), pick(g, initialRows...), g.anyKey())
}

func (g *generator) id(t *table) int { return t.base + g.key() }

func (g *generator) tag() int {
	g.lastTag++
	return g.lastTag
}

func (g *generator) statement() step {
	kinds := []func(*table) step{
		g.read, g.read, g.lock, g.lock, g.insert, g.insert, g.insert, g.insertOrChange, g.insertOrChange,
		g.updateByID, g.updateByID, g.update, g.update, g.delete, g.derivedWrite, g.derivedWrite, g.useLastInsertID,
	}
	if g.log && g.chance(70) { // clients and the trigger compete for the log's IDs
		direct := newStep(write, "INSERT INTO $_log (v, tag) VALUES (0, ", g.tag(), ")")
		direct.generates = true
		return pick(g, direct, direct, direct, g.insert(g.target), g.updateByID(g.target))
	}
	if special := g.featureStatements(); len(special) > 0 && g.chance(30) {
		return pick(g, special...)
	}
	return pick(g, kinds...)(g.table())
}

func (g *generator) featureStatements() (steps []step) {
	if g.variables {
		steps = append(steps, step{sql: fmt.Sprint("SET @v = ", g.number())})
	}
	if g.times {
		steps = append(steps, newStep(plainRead, "SELECT tag, at FROM ", g.table(), " ORDER BY id DESC LIMIT 1"))
	}
	if g.view {
		steps = append(steps, pick(g, newStep(plainRead, "SELECT * FROM $_view"), newStep(write, "UPDATE $_view SET v = v + 3 WHERE id = ", g.id(g.source))))
	}
	if g.reader && g.chance(30) {
		steps = append(steps, newStep(lockingRead, "SELECT $_read(", g.id(g.source), ")"))
	}
	if g.writer {
		steps = append(steps, newStep(write, pick(g, "SELECT", "DO"), " $_write(", g.id(g.source), ")"))
	}
	if g.procedure {
		steps = append(steps, newStep(write, "CALL $_call(", g.id(g.target), ")"))
	}
	return steps
}

func (g *generator) predicate(t *table) fragment {
	return pick(g,
		join("id = ", g.id(t)), join("id = ", g.id(t), " AND v = ", 10*g.hot), join("id >= ", g.id(t)),
		join("id IN (", g.id(t), ", ", g.id(t), ")"), join("k = ", g.key()), join("k <= ", g.key()),
		join("v > ", g.number()), join("v < ", g.number()))
}

// withPlan fixes the index of a statement that searches a table by a predicate. The plan decides what it locks,
// and each server has its own estimates for a small table.
func withPlan(s step, verb string, t *table) step {
	index := "PRIMARY"
	if t.index != "" && strings.HasPrefix(s.sql[strings.LastIndex(s.sql, "WHERE "):], "WHERE k ") {
		index = "k"
	}
	s.sql = strings.Replace(s.sql, verb, fmt.Sprintf("%s /*+ INDEX(%s %s) */", verb, t.bareName(), index), 1)
	return s
}

// value returns an expression that a statement can store in the given table.
func (g *generator) value(t *table) fragment {
	switch {
	case g.variables && g.chance(50):
		return join("@v")
	case g.reader && g.chance(50):
		return join("$_read(", g.id(g.source), ")")
	case t != g.source && g.view && g.chance(40):
		return join("(SELECT SUM(v) FROM $_view)")
	case t != g.source && g.writer && g.chance(20):
		return join("$_write(", g.id(g.source), ")")
	case t != g.source && g.chance(12):
		return join("(SELECT SUM(v) FROM ", g.source, " WHERE ", g.predicate(g.source), ")")
	case g.chance(8): // these depend on the session's defaults
		return join(pick(g, "LENGTH(1 / 3)", "(1 || 2)", "WEEK('2021-01-01')", "HOUR(FROM_UNIXTIME(86400))"))
	}
	return join(g.number())
}

func (g *generator) sessionState() step {
	return step{sql: "SELECT @v, 1 / 3, 1 || 2, HOUR(FROM_UNIXTIME(86400)), MONTHNAME('2021-01-01'), @@transaction_isolation, @@group_concat_max_len"}
}

// joinByKey fixes the plan of a join; see withPlan.
const joinByKey = " b FORCE INDEX (PRIMARY) ON b.id = "

func (g *generator) readAll(t *table) step { return newStep(plainRead, "SELECT * FROM ", t) }

func (g *generator) read(t *table) step {
	return pick(g,
		newStep(plainRead, "SELECT * FROM ", t, " WHERE id = ", g.id(t)),
		newStep(plainRead, "SELECT id, v FROM ", t, " WHERE ", g.predicate(t)),
		newStep(plainRead, "SELECT COUNT(*), AVG(v), GROUP_CONCAT(v ORDER BY v) FROM ", t, " WHERE ", g.predicate(t)),
		newStep(plainRead, "SELECT a.tag, b.v FROM $_a a STRAIGHT_JOIN ", g.source, joinByKey, "a.parent WHERE a.id = ", g.id(g.target)))
}

func (g *generator) lock(t *table) step {
	clause := pick(g, " FOR UPDATE", " FOR UPDATE", " FOR SHARE", " FOR UPDATE NOWAIT", " FOR SHARE SKIP LOCKED", " ORDER BY id LIMIT 1 FOR UPDATE SKIP LOCKED")
	return withPlan(newStep(lockingRead, "SELECT ", pick(g, "*", "tag"), " FROM ", t, " WHERE ", g.predicate(t), clause), "SELECT", t)
}

func (g *generator) assignment(t *table) fragment {
	f := join(pick(g, "v = ", "v = v + "), g.value(t))
	if g.times && g.chance(40) {
		return join(f, ", at = NOW(6)")
	}
	return f
}

func (g *generator) updateByID(t *table) step {
	return newStep(write, "UPDATE ", t, " SET ", g.assignment(t), " WHERE id = ", g.id(t), pick(g, "", "", " LIMIT 1"))
}

func (g *generator) limit() string {
	return pick(g, "", "", " LIMIT 1", " ORDER BY id LIMIT 1", " ORDER BY v, tag LIMIT 1")
}

func (g *generator) update(t *table) step {
	if g.chance(20) {
		change := pick(g, join("k = ", g.anyKey()), join("parent = ", g.id(g.source)), join("id = ", t.base+g.anyKey()))
		return newStep(write, "UPDATE ", t, " SET ", change, " WHERE id = ", g.id(t))
	}
	return withPlan(newStep(write, "UPDATE ", t, " SET ", g.assignment(t), " WHERE ", g.predicate(t), g.limit()), "UPDATE", t)
}

func (g *generator) delete(t *table) step {
	return withPlan(newStep(write, "DELETE FROM ", t, " WHERE ", g.predicate(t), g.limit()), "DELETE", t)
}

// insertion describes an INSERT or a REPLACE with a list of rows.
type insertion struct {
	verb        string
	rows        int
	explicit    bool // the statement gives the IDs
	mixed       bool // it gives the IDs of about half of its rows
	keyConflict int  // the percentage of rows whose key k is likely to exist
	parent      int
}

func (g *generator) insertRows(t *table, in insertion) step {
	explicit := in.explicit || !t.auto
	columns := []string{"k", "v", "tag", "parent"}
	if explicit || in.mixed || g.chance(20) {
		columns = append(columns, "id")
	}
	if g.times && g.chance(60) {
		columns = append(columns, "at")
	}
	f := join(in.verb, " INTO ", t, " (", strings.Join(columns, ", "), ") VALUES ")
	for range in.rows {
		tag := g.tag()
		key := lastChosenID + tag
		if g.chance(in.keyConflict) {
			key = g.key()
		}
		f = join(f, "(", key, ", ", g.value(t), ", ", tag, ", ", in.parent)
		if explicit {
			f = join(f, ", ", t.base+g.anyKey())
		} else if in.mixed && g.chance(50) {
			f = join(f, ", ", g.id(t))
		} else if slices.Contains(columns, "id") {
			f = join(f, pick(g, ", NULL", ", DEFAULT"))
		}
		if slices.Contains(columns, "at") {
			f = join(f, ", NOW(6)")
		}
		f = join(f, "), ")
	}
	return step{sql: strings.TrimSuffix(f.sql, ", "), args: f.args, effect: write, generates: !explicit}
}

func (g *generator) insert(t *table) step {
	rows := pick(g, 1, 1, 1, 2, 3)
	s := g.insertRows(t, insertion{verb: "INSERT", rows: rows, explicit: g.chance(15), keyConflict: 25, parent: g.id(g.source)})
	s.consecutive = rows
	return s
}

func (g *generator) insertOrChange(t *table) step {
	verb := pick(g, "INSERT", "INSERT", "INSERT IGNORE", "REPLACE")
	in := insertion{verb: verb, rows: pick(g, 1, 1, 2, 3), explicit: g.chance(25), mixed: g.chance(25), keyConflict: 50, parent: g.id(g.source)}
	s := g.insertRows(t, in)
	if verb == "INSERT" {
		s.sql += " ON DUPLICATE KEY UPDATE " + pick(g, "v = v + 1", "v = VALUES(v)", "v = v", "id = id")
		s.upsert = true
	}
	return s
}

// saveChildren returns what GORM and Rails send to store some existing rows and some new ones.
func (g *generator) saveChildren() []step {
	verb, clause := pick(g, "INSERT", "INSERT", "INSERT", "INSERT IGNORE"), pick(g, "v = VALUES(v)", "v = v + 1", "id = id", "")
	save := g.insertRows(g.target, insertion{verb: verb, rows: 2 + g.IntN(3), mixed: g.chance(50), keyConflict: 40, parent: g.id(g.source)})
	if clause != "" {
		save.sql += " ON DUPLICATE KEY UPDATE " + clause
		save.upsert = true
	}
	reload := pick(g, newStep(plainRead, "SELECT * FROM $_a WHERE id = ", reportedID), g.useLastInsertID(g.source), g.insert(g.target))
	return []step{save, reload}[:1+g.IntN(2)]
}

// lookups returns reads of single rows, which must all see one snapshot.
func (g *generator) lookups() (steps []step) {
	for range 2 + g.IntN(3) {
		t := g.table()
		steps = append(steps, pick(g, newStep(plainRead, "SELECT * FROM ", t, " WHERE id = ", g.id(t)),
			newStep(plainRead, "SELECT id, v FROM ", t, " WHERE k IN (", g.key(), ", ", g.key(), ")"), g.updateByID(t)))
	}
	return steps
}

// derivedWrite returns a write whose input is other rows.
func (g *generator) derivedWrite(t *table) step {
	if g.target.auto && g.chance(35) {
		s := newStep(write, "INSERT INTO $_a (v, tag) SELECT v, tag + ", 1000*g.tag(),
			" FROM ", g.source, " WHERE ", g.predicate(g.source), " ORDER BY id LIMIT 2")
		s.generates = true
		return withPlan(s, "SELECT", g.source)
	}
	joined := join("$_a a STRAIGHT_JOIN ", g.source, joinByKey, pick(g, join("a.parent"), join(g.id(g.source))))
	extreme := join("(SELECT x FROM (SELECT k AS x FROM ", g.source, " ORDER BY v, tag LIMIT 1) d)")
	return pick(g,
		newStep(write, "UPDATE ", joined, " SET a.v = b.v + 1 WHERE a.id = ", g.id(g.target)),
		newStep(write, "DELETE a FROM ", joined, " WHERE b.v > ", g.number(), " AND a.id = ", g.id(g.target)),
		newStep(write, "UPDATE $_a SET v = v + 2 WHERE k = ", extreme),
		newStep(write, "UPDATE ", t, " SET v = (SELECT x FROM (SELECT SUM(v) AS x FROM ", g.source, ") d) WHERE id = ", g.id(t)))
}

// maxLastInsertIDReads is the limit for a session, because the third read of a lost value closes it.
const maxLastInsertIDReads = 2

func (g *generator) useLastInsertID(t *table) step {
	if g.lastInsertIDReads == maxLastInsertIDReads {
		return g.read(t)
	}
	g.lastInsertIDReads++
	return pick(g, step{sql: "SELECT LAST_INSERT_ID()"}, newStep(write, "UPDATE ", t, " SET ref = LAST_INSERT_ID(), v = v + 1 WHERE id = ", g.id(t)))
}

// createWithChildren returns what GORM sends to create a row with its associations.
func (g *generator) createWithChildren() []step {
	parent := g.insertRows(g.source, insertion{verb: "INSERT", rows: 1, parent: g.id(g.source)})
	id := reportedID
	if !g.source.auto {
		id = parent.args[len(parent.args)-1]
	}
	rows := 1 + g.IntN(3)
	children := g.insertRows(g.target, insertion{verb: "INSERT", rows: rows, parent: id})
	children.sql += " ON DUPLICATE KEY UPDATE parent = VALUES(parent)"
	children.consecutive = rows
	reload := pick(g, newStep(plainRead, "SELECT * FROM $_a WHERE id = ", reportedID), g.useLastInsertID(g.source))
	return []step{parent, children, reload}[:2+g.IntN(2)]
}

// readThenSave returns what Django sends to load objects and save one of them.
func (g *generator) readThenSave() []step {
	t := g.table()
	id := g.id(t)
	return []step{
		g.read(g.table()),
		newStep(plainRead, "SELECT * FROM ", t, " WHERE id = ", id, " LIMIT 21"),
		newStep(write, "UPDATE ", t, " SET v = ", g.number(), " WHERE id = ", id),
	}
}
