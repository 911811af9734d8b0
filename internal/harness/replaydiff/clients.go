package replaydiff

import (
	"fmt"
	"slices"
	"strings"
)

// Kind is the way in which a client reacts to errors and delays.
type Kind string

// The kinds of client. The first five take part in a Schedule, and the others in a Cancellation.
const (
	// Orderly waits for each response, and omits the rest of its transaction after error 1213.
	Orderly Kind = "orderly"
	// Ignoring goes on after any error of a statement that never ends a transaction on one server.
	Ignoring Kind = "ignores errors"
	// Nesting catches any error in a nested block, rolls back to the block's savepoint, and goes on if that succeeds.
	Nesting Kind = "nests"
	// Repeating runs its transaction again after error 1213, with or without a ROLLBACK in between.
	Repeating Kind = "repeats"
	// Holding uses a row lock as a mutex, and checks it with a ping or a query without tables.
	Holding Kind = "holds a mutex"
	// Abandoning closes its connection when a response is late, connects to the same node, and writes a newer value.
	Abandoning Kind = "times out"
	// Killed is the target of KILL or KILL QUERY from another session when a response is late.
	Killed Kind = "is killed"
)

var allKinds = []Kind{Orderly, Ignoring, Nesting, Repeating, Holding, Abandoning, Killed}

// reactingKinds are the kinds whose transactions are transfers.
var reactingKinds = []Kind{Ignoring, Nesting, Repeating}

// maxAttempts is how often a repeating client runs a transaction. A change of master can cost three attempts: one each
// for a query without tables, a read and a write.
const maxAttempts = 4

// ledger is the table in which each transfer increments one row near its beginning, and another before its COMMIT.
const ledger = "$_ledger"

// transfer is a transaction of a reacting client, including its repetitions. No other session uses its rows in the
// ledger, so these rows show without any reference whether it was stored whole, and how often.
type transfer struct{ id, session int }

func (t transfer) debitRow() int  { return 2 * t.id }
func (t transfer) creditRow() int { return 2*t.id + 1 }

// blockRole is the part that a step has in a nested block.
type blockRole int

const (
	inBlock      blockRole = iota
	opensBlock             // SAVEPOINT; after an error, the client omits the block and goes on
	cancelsBlock           // ROLLBACK TO; after an error, the client gives up the transaction
	catchesError           // like cancelsBlock, but sent only if a statement of the block has failed
)

// chooseKind returns the kind of a session. It uses no random number in a schedule of orderly clients.
func (g *generator) chooseKind(session int) Kind {
	if session == 0 || g.kind == Orderly {
		return g.kind
	}
	if g.chance(50) {
		return Orderly
	}
	return pick(g, reactingKinds...)
}

// transfer returns the steps of a reacting client's transaction, followed by those that it sends after a failure.
func (g *generator) transfer(kind Kind, session int, level string, implicit bool) []step {
	t := transfer{id: len(g.transfers) + 1, session: session}
	g.transfers = append(g.transfers, t)
	var steps []step
	if g.chance(15) {
		level = g.isolation()
		steps = append(steps, step{sql: "SET " + isolationClause(level)})
	}
	if !implicit {
		steps = append(steps, step{sql: pick(g, "BEGIN", "START TRANSACTION")})
	}
	steps = append(steps, g.transferBody(kind, t, level)...)
	steps = append(steps, step{sql: "COMMIT", ends: true})
	if kind != Repeating && g.chance(8) {
		steps[len(steps)-1].sql = "ROLLBACK"
	}
	steps[0].begins = true
	for i := range steps {
		steps[i].transfer = t.id
		steps[i].isolation = level
	}
	if kind == Repeating {
		return g.attempts(steps, maxAttempts, g.chance(50))
	}
	return g.attempts(steps, 1, true)
}

// attempts returns copies of a transaction. Each but the first is sent only if the client has given up the previous one.
func (g *generator) attempts(transaction []step, count int, rollsBack bool) (steps []step) {
	previous := 0
	for range count {
		g.lastTransaction++
		for _, s := range transaction {
			s.transaction = g.lastTransaction
			s.afterFailureOf = previous
			steps = append(steps, s)
		}
		previous = g.lastTransaction
		if rollsBack {
			steps = append(steps, step{sql: "ROLLBACK", afterFailureOf: previous})
		}
	}
	return steps
}

func (g *generator) transferBody(kind Kind, t transfer, level string) (steps []step) {
	const increment = "UPDATE " + ledger + " SET v = v + 1 WHERE id = "
	if g.chance(40) {
		steps = append(steps, g.read(g.table()))
	}
	steps = append(steps, newStep(write, increment, t.debitRow()))
	steps = append(steps, pick(g, g.mixedBody, g.mixedBody, g.writeThenRead, g.createWithChildren, g.readThenSave)()...)
	switch kind {
	case Ignoring:
		steps = g.ignoreErrors(g.withSessionCommands(g.withSavepoint(steps), 65), level)
	case Nesting:
		for range 1 + g.IntN(2) {
			steps = append(steps, g.nestedBlock()...)
		}
	default:
		steps = g.withSessionCommands(steps, 15)
	}
	return append(steps, newStep(write, increment, t.creditRow()))
}

// withSavepoint may append a statement between SAVEPOINT and the release of that savepoint, or a rollback to it.
func (g *generator) withSavepoint(steps []step) []step {
	if g.chance(40) {
		return steps
	}
	end := pick(g, "RELEASE SAVEPOINT inner_work", "RELEASE SAVEPOINT inner_work", "ROLLBACK TO SAVEPOINT inner_work")
	return append(steps, step{sql: "SAVEPOINT inner_work"}, g.statement(), step{sql: end})
}

// withSessionCommands adds commands that libraries send unasked. Each follows a step with the given probability.
func (g *generator) withSessionCommands(steps []step, percent int) (all []step) {
	for _, s := range steps {
		all = append(all, withWarnings(s)...)
		for chance := percent; g.chance(chance); chance /= 2 {
			all = append(all, withWarnings(g.sessionCommand())...)
		}
	}
	return all
}

// withWarnings adds SHOW WARNINGS to a statement that is likely to have warnings, as a driver does.
func withWarnings(s step) []step {
	warns := func(text string) bool { return strings.Contains(s.sql, text) }
	if slices.ContainsFunc([]string{"IGNORE", "= VALUES(", "1 / 0"}, warns) {
		return []step{s, {sql: showWarnings, expectsWarnings: true}}
	}
	return []step{s}
}

func (g *generator) sessionCommand() step {
	return pick(g,
		step{sql: showWarnings}, step{sql: showWarnings},
		step{sql: "SELECT 1"}, step{sql: "DO 1 / 0"}, step{sql: "USE $"}, step{sql: "SET NAMES utf8mb4"},
		step{sql: fmt.Sprint("SET @note = ", g.number())},
		step{sql: fmt.Sprint("SET SESSION lock_wait_timeout = ", 1000+g.number())},
		step{protocol: pingOnly},
		step{sql: pick(g, "SELECT v FROM $_a WHERE id = ?", "UPDATE $_a SET v = 0 WHERE id = ?"), protocol: prepareOnly})
}

// notes returns a query of the values that session commands set.
func notes() step { return step{sql: "SELECT @note, @@lock_wait_timeout"} }

// ignoreErrors marks the statements that never end a transaction on one server. Some clients count plain reads among
// them, which is right unless the isolation level makes these reads lock.
func (g *generator) ignoreErrors(steps []step, level string) []step {
	reads := level != serializable && g.chance(50)
	for i, s := range steps {
		steps[i].ignoresError = s.effect == control || (reads && s.effect == plainRead)
	}
	return steps
}

// nestedBlock returns what an ORM sends for a nested transaction whose exceptions the application catches.
func (g *generator) nestedBlock() []step {
	g.lastBlock++
	name := fmt.Sprint("SAVEPOINT block", g.lastBlock)
	var body []step
	for range 1 + g.IntN(2) {
		body = append(body, g.statement())
	}
	end := []step{{sql: "RELEASE " + name}, {sql: "ROLLBACK TO " + name, role: catchesError}}
	if g.chance(25) { // the application raises an exception of its own
		end = []step{{sql: "ROLLBACK TO " + name, role: cancelsBlock}}
	}
	steps := slices.Concat([]step{{sql: name, role: opensBlock}}, g.withSessionCommands(body, 15), end)
	for i := range steps {
		steps[i].block = g.lastBlock
	}
	return steps
}
