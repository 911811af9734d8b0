package failoverdiff

import (
	"fmt"
	"slices"
	"strings"
)

const (
	// writers is the number of concurrent writers of a scene. Writer w changes only the rows where
	// k % writers = w. The expected rows therefore do not depend on the order in which different
	// writers commit.
	writers               = 3
	transactionsPerClient = 10
)

// client is one session.
type client struct {
	settings []string
	script   []transaction
	// The field after delays the start of this client. The client waits until that many of the
	// scene's transactions have ended in the current phase.
	after int
}

// transaction is a list of statements. Only the last statement can commit a change to a table.
type transaction struct {
	steps    []step
	explicit bool // the transaction starts with BEGIN
	ddl      *definitionChange
}

type definitionChange struct{ table, adds string }

type step struct {
	sql      string
	prepared bool   // the statement is sent as a prepared statement
	change   change // the statement's effect on the model; nil if the model does not track the effect
}

const (
	savepoint           = "SAVEPOINT s"
	rollbackToSavepoint = "ROLLBACK TO s"
	rollback            = "ROLLBACK"
)

func single(s step) transaction { return transaction{steps: []step{s}} }

// populate generates the clients of a scene.
func (g *generator) populate(s *Scene, interrupted bool) {
	s.ledger = &table{name: s.Name + "_ledger", rest: "PRIMARY KEY (k)"}
	setup := client{settings: g.session(s), script: []transaction{single(step{sql: s.ledger.create()})}}
	for _, t := range s.tables {
		setup.script = append(setup.script, single(step{sql: t.create()}), single(g.fill(t)))
	}
	for _, program := range s.programs {
		setup.script = append(setup.script, single(step{sql: program}))
	}
	s.clients[Setup] = []client{setup}
	early := len(s.alters)
	if interrupted {
		early = max(0, early-1)
		s.clients[Interrupted] = g.clients(s, s.alters[early:])
	}
	s.clients[Undisturbed] = g.clients(s, s.alters[:early])
}

func (g *generator) clients(s *Scene, alters []transaction) []client {
	var list []client
	for writer := range writers {
		c := client{settings: g.session(s)}
		for range transactionsPerClient {
			c.script = append(c.script, g.transaction(s, writer))
		}
		list = append(list, c)
	}
	if len(alters) > 0 {
		list = append(list, client{settings: g.session(s), script: alters, after: g.IntN(writers * transactionsPerClient * 2 / 3)})
	}
	return list
}

func (g *generator) transaction(s *Scene, writer int) transaction {
	write := func() step { return g.write(pick(g, s.tables...), writer) }
	if !s.overlap && g.oneIn(4) {
		return single(write())
	}
	steps := []step{g.insert(s.ledger, "INSERT", []row{{g.next(), writer}})}
	if s.retags {
		steps = append(steps, g.retag(s.tables[0], writer)...)
	} else {
		for range 1 + g.IntN(3) {
			steps = append(steps, write())
		}
	}
	if g.oneIn(4) {
		steps[0], steps[1] = steps[1], steps[0]
	}
	if g.oneIn(6) {
		steps = append(steps, step{sql: savepoint}, write(), step{sql: rollbackToSavepoint}, write())
	}
	if s.overlap || g.oneIn(5) {
		steps = append(steps, step{sql: fmt.Sprintf("DO SLEEP(0.00%d)", 1+g.IntN(9))})
	}
	end := step{sql: "COMMIT"}
	if g.oneIn(12) {
		end.sql = rollback
	}
	return transaction{steps: slices.Concat([]step{{sql: "BEGIN"}}, steps, []step{end}), explicit: true}
}

// fill generates a statement that inserts rows for most values of column k, in random order.
func (g *generator) fill(t *table) step {
	var rows []row
	for _, k := range g.Perm(t.keys * writers)[:t.keys*writers*3/4] {
		rows = append(rows, g.rows(t, k)...)
	}
	return g.insert(t, "INSERT", rows)
}

func (g *generator) rows(t *table, k int) []row {
	return slices.Repeat([]row{{k, g.IntN(4)}}, 1+g.IntN(t.copies))
}

func (g *generator) insert(t *table, verb string, rows []row) step {
	names := "k, v"
	for _, c := range t.columns {
		names += ", " + c.name
	}
	var tuples []string
	for _, r := range rows {
		tuple := fmt.Sprintf("(%d, %d", r.k, r.v)
		for _, c := range t.columns {
			tuple += ", " + c.value(g)
		}
		tuples = append(tuples, tuple+")")
	}
	return t.step(fmt.Sprintf("%s INTO %s (%s) VALUES %s", verb, t.name, names, strings.Join(tuples, ", ")), func(c contents) {
		for _, r := range rows {
			c[r.k] = append(c[r.k], r.v)
		}
	})
}

// write generates a statement that changes rows owned by the given writer. The generator does not
// know which rows exist, so some statements change nothing, and some violate a constraint.
func (g *generator) write(t *table, writer int) step {
	k, other := g.key(t, writer), g.key(t, writer)
	var s step
	switch n := g.IntN(12); {
	case n < 3:
		s = g.insert(t, "INSERT", g.rows(t, k))
	case n < 5 && t.upserts:
		s = g.upsert(t, row{k, g.IntN(4)})
	case n < 8:
		s = g.update(t, k, other)
	case n < 9 && k != other:
		s = t.step(fmt.Sprintf("UPDATE %s SET k = %d WHERE k = %d", t.name, other, k), func(c contents) {
			c[other], c[k] = append(c[other], c[k]...), nil
		})
	case n < 10:
		s = t.step(fmt.Sprintf("DELETE FROM %s WHERE k = %d ORDER BY v LIMIT 1", t.name, k), func(c contents) {
			slices.Sort(c[k])
			c[k] = c[k][min(1, len(c[k])):]
		})
	default:
		s = t.delete(k)
	}
	s.prepared = g.oneIn(8)
	return s
}

func (g *generator) key(t *table, writer int) int { return g.IntN(t.keys)*writers + writer }

func (t *table) delete(k int) step {
	return t.step(fmt.Sprintf("DELETE FROM %s WHERE k = %d", t.name, k), func(c contents) { c[k] = nil })
}

// retag generates the statements of a transaction that deletes all rows with one value of column k.
// Half of the time, the transaction first inserts 40 rows. The mix of small and large transactions
// provokes a known problem on replicas. If two parallel applier threads deadlock, InnoDB rolls back
// the smaller transaction. It does so even if replica_preserve_commit_order makes the larger
// transaction wait for the smaller one to commit.
func (g *generator) retag(t *table, writer int) []step {
	deletion := t.delete(g.key(t, writer))
	if g.oneIn(2) {
		return []step{deletion}
	}
	return []step{g.insert(t, "INSERT", slices.Repeat([]row{{g.key(t, writer), 0}}, 40)), deletion}
}

func (g *generator) upsert(t *table, r row) step {
	text := g.insert(t, "REPLACE", []row{r}).sql
	if g.oneIn(2) {
		text = g.insert(t, "INSERT", []row{r}).sql + fmt.Sprintf(" ON DUPLICATE KEY UPDATE v = %d", r.v)
	}
	return t.step(text, func(c contents) { c[r.k] = []int{r.v} })
}

// update generates an UPDATE of column v. It computes v * 3 + n for a random n, so that the final
// value reveals the order in which the updates were applied.
func (g *generator) update(t *table, a, b int) step {
	const modulus = 100003
	add := 1 + g.IntN(9)
	assignments := fmt.Sprintf("v = (v * 3 + %d) %% %d", add, modulus)
	for _, c := range t.columns {
		switch {
		case g.oneIn(2):
		case c.name == jsonColumn.name && g.oneIn(2):
			assignments += fmt.Sprintf(", j = JSON_SET(j, '$.n', %d)", add)
		default:
			assignments += fmt.Sprintf(", %s = %s", c.name, c.value(g))
		}
	}
	return t.step(fmt.Sprintf("UPDATE %s SET %s WHERE k IN (%d, %d)", t.name, assignments, a, b), func(c contents) {
		for _, k := range slices.Compact([]int{a, b}) {
			for i, v := range c[k] {
				c[k][i] = (v*3 + add) % modulus
			}
		}
	})
}

func (t *table) step(sql string, apply func(contents)) step {
	if t.derived {
		return step{sql: sql}
	}
	return step{sql: sql, change: func(m model) { apply(m.table(t.name)) }}
}
