package replaydiff

import (
	"cmp"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
)

type generator struct {
	*rand.Rand
	Schedule
	// Statements mostly write the target, and take their inputs from the source. Both can be the same table.
	target, source *table
	hot            int // the row that most statements use
	// With divided work, transactions write the target without reading first, while rivals change the source.
	// Few responses then show a conflict.
	divided bool
	features
	kind                                Kind // of the first session
	lastTag, lastTransaction, lastBlock int
	lastInsertIDReads                   int // in the current session
}

// features are chosen for each schedule, so that they occur often within it and cost no DDL in the others.
type features struct{ times, variables, locks, log, view, reader, writer, procedure, cache, batches, libraries bool }

// Generate returns a schedule of orderly clients, which log in under the given defaults.
func Generate(random *rand.Rand, defaults Defaults) *Schedule {
	return generate(random, defaults, Orderly)
}

// GenerateReacting is like Generate, but the first client and about half of the others react to errors. The number
// selects the kind of the first client, so that any four consecutive numbers cover all of these kinds.
func GenerateReacting(random *rand.Rand, defaults Defaults, number int) *Schedule {
	kind := number % (len(reactingKinds) + 1)
	if kind == len(reactingKinds) {
		return generateMutex(random, defaults)
	}
	return generate(random, defaults, reactingKinds[kind])
}

func generate(random *rand.Rand, defaults Defaults, kind Kind) *Schedule {
	g := &generator{Rand: random, Schedule: Schedule{defaults: defaults}, kind: kind}
	g.features = features{
		times: g.chance(35), variables: g.chance(20), locks: g.chance(12), log: g.chance(14),
		view: g.chance(12), reader: g.chance(15), writer: g.chance(10), procedure: g.chance(12), cache: g.chance(8),
		batches: g.chance(25), libraries: g.chance(40),
	}
	g.divided = g.chance(25)
	g.hot = pick(g, initialRows...)
	g.chooseTables()
	var scripts [][]step
	for i := range pick(g, 2, 2, 3, 3, 4) {
		scripts = append(scripts, g.session(i))
	}
	g.interleave(scripts)
	g.chooseFault()
	g.defineObjects()
	return &g.Schedule
}

func (g *generator) chance(percent int) bool { return g.IntN(100) < percent }

func pick[T any](g *generator, choices ...T) T { return choices[g.IntN(len(choices))] }

func (g *generator) isolation() string {
	return pick(g, repeatableRead, repeatableRead, readCommitted, readCommitted, readCommitted, readUncommitted, serializable)
}

func isolationClause(level string) string {
	return "TRANSACTION ISOLATION LEVEL " + strings.ReplaceAll(level, "-", " ")
}

// session adds a session, and returns its steps. The first session always has a transaction.
func (g *generator) session(index int) (script []step) {
	plan := sessionPlan{Client: Client{Node: pick(g, 0, 1, 1, 2, 2), Split: g.chance(20), FoundRows: g.chance(25)}}
	plan.kind = g.chooseKind(index)
	g.lastInsertIDReads = 0
	if plan.kind == Repeating { // each attempt would count as another read
		g.lastInsertIDReads = maxLastInsertIDReads
	}
	level := g.defaults.isolation()
	if g.chance(45) {
		level = g.isolation()
		plan.settings = append(plan.settings, "SET SESSION "+isolationClause(level))
	}
	if g.variables {
		plan.settings = append(plan.settings, "SET @v = 5")
	}
	if g.cache {
		plan.settings = append(plan.settings, fmt.Sprintf("CALL $_remember(%d)", index))
	}
	implicit := g.chance(15) || (plan.kind != Orderly && g.chance(35))
	if implicit {
		plan.settings = append(plan.settings, "SET autocommit = 0")
	}
	for range pick(g, 1, 1, 2) {
		switch {
		case plan.kind != Orderly:
			script = append(script, g.transfer(plan.kind, index, level, implicit)...)
		case index == 0 || implicit || (!g.divided && g.chance(40)):
			script = append(script, g.withLock(g.transaction(level, implicit))...)
		default:
			script = append(script, g.withLock(g.autocommitted())...)
		}
	}
	if plan.kind != Orderly {
		script = append(script, notes())
	}
	if last := &script[len(script)-1]; last.ends && last.sql == "COMMIT" && g.chance(30) {
		last.sql = pick(g, "COMMIT; BEGIN", "COMMIT AND CHAIN")
	}
	script = append(script, g.sessionState())
	usual := pick(g, plainText, plainText, plainText, preparedAtUse, preparedAtLogin)
	preparesEarly := !slices.ContainsFunc(script, step.changesMeaning)
	if usual == preparedAtLogin && !preparesEarly {
		usual = preparedAtUse
	}
	for i, s := range script {
		plan.Batches = plan.Batches || strings.Contains(s.sql, ";")
		script[i].session = index
		script[i].isolation = cmp.Or(s.isolation, level)
		switch {
		case s.effect == control || s.effect == namedLock || s.effect == inspection:
		case s.longData:
			script[i].protocol = pick(g, preparedAtUse, preparedAtLogin)
		case s.usesTemporaryTable():
			script[i].protocol = pick(g, plainText, preparedAtUse)
		case g.batches && s.effect != plainRead && !s.readsLastInsertID() && g.chance(60):
			g.putInBatch(&script[i])
			plan.Batches = true
		case g.chance(2) && preparesEarly && !slices.Contains(s.args, reportedID):
			script[i].protocol = preparedWithSQL
		default:
			script[i].protocol = usual
		}
	}
	if plan.Batches && plan.kind == Orderly && g.libraries && g.chance(60) {
		plan.Batches = false
		script = withOptions(script)
	}
	if g.source.name == namesake && plan.kind == Orderly && !g.libraries && !g.batches && !g.reader && !g.writer && g.chance(60) {
		plan.settings = append(plan.settings, "USE "+secondSchema)
		for i := range script {
			script[i].sql = inSecondSchema(script[i].sql)
		}
	}
	g.sessions = append(g.sessions, plan)
	return script
}

// putInBatch surrounds a step with other statements. The driver reports only the last insert ID of a batch.
func (g *generator) putInBatch(s *step) {
	s.before = s.count(1) + "; "
	if s.transaction != 0 && !s.generates && !strings.HasPrefix(s.sql, "SELECT") && g.chance(50) {
		s.after = "; " + s.count(100)
	}
}

func (g *generator) autocommitted() (steps []step) {
	for range 2 + g.IntN(3) {
		if g.divided {
			steps = append(steps, pick(g, g.updateByID, g.updateByID, g.update, g.insert)(g.source))
		} else if g.chance(45) {
			steps = append(steps, g.updateByID(pick(g, g.source, g.source, g.target)))
		} else {
			steps = append(steps, g.statement())
		}
	}
	return steps
}

func (g *generator) transaction(level string, implicit bool) (steps []step) {
	body := pick(g, g.mixedBody, g.mixedBody, g.mixedBody, g.mixedBody, g.mixedBody, g.createWithChildren, g.readThenSave,
		g.saveChildren, g.lookups)()
	if g.divided {
		body = g.writeThenRead()
	}
	use := libraryUse{body: body}
	if g.libraries {
		use = g.withLibrary(body, implicit)
	}
	if g.chance(15) {
		level = g.isolation()
		steps = append(steps, step{sql: "SET " + isolationClause(level)})
	}
	if g.chance(25) {
		steps = append(steps, step{sql: g.chainedBegin(level)})
	} else if !implicit {
		steps = append(steps, step{sql: pick(g, "BEGIN", "START TRANSACTION")})
	}
	steps = append(steps, use.body...)
	if g.times && g.chance(60) {
		steps = append(steps, newStep(plainRead, "SELECT tag, at FROM ", g.source, " WHERE at IS NOT NULL ORDER BY tag", pick(g, "", " DESC"), ", id LIMIT 1"))
	}
	if g.chance(55) {
		steps = append(steps, g.readAll(g.table()))
	}
	steps = append(steps, step{sql: "COMMIT", ends: true})
	if g.chance(8) {
		steps[len(steps)-1].sql = "ROLLBACK"
	}
	g.lastTransaction++
	steps[0].begins = true
	for i := range steps {
		steps[i].transaction = g.lastTransaction
		steps[i].isolation = level
	}
	return slices.Concat(use.before, steps, use.after)
}

// chainedBegin returns a text that ends a transaction and begins the next, as writers of batches do.
func (g *generator) chainedBegin(level string) string {
	first := pick(g, "", "BEGIN; ", "BEGIN; DO (SELECT 1 FROM $_a LIMIT 0); ", "START TRANSACTION READ WRITE; ")
	if g.chance(10) {
		first = "START TRANSACTION READ ONLY; "
	}
	return first + pick(g, "COMMIT AND CHAIN", "ROLLBACK AND CHAIN", "COMMIT; SET "+isolationClause(level)+"; BEGIN",
		"SET completion_type = CHAIN; COMMIT; SET completion_type = NO_CHAIN")
}

func (g *generator) writeThenRead() (steps []step) {
	for range 1 + g.IntN(2) {
		steps = append(steps, pick(g, g.insert, g.insert, g.insert, g.updateByID, g.update, g.derivedWrite, g.derivedWrite)(g.target))
	}
	return append(steps, pick(g, g.read, g.readAll, g.lock)(pick(g, g.source, g.target)))
}

func (g *generator) mixedBody() (steps []step) {
	for range 1 + g.IntN(4) {
		steps = append(steps, g.statement())
	}
	if g.chance(15) {
		first := g.IntN(len(steps))
		end := first + 1 + g.IntN(len(steps)-first)
		steps = slices.Insert(steps, end, step{sql: pick(g, "ROLLBACK TO s", "ROLLBACK TO SAVEPOINT s", "RELEASE SAVEPOINT s")})
		steps = slices.Insert(steps, first, step{sql: "SAVEPOINT s"})
	}
	return steps
}

// withLock may put steps under a named lock. A session waits for that lock only while it holds no row lock, because
// MySQL does not detect a deadlock between the two kinds.
func (g *generator) withLock(steps []step) []step {
	if !g.locks || g.chance(25) {
		return steps
	}
	steps = append(steps, step{sql: "SELECT RELEASE_LOCK('$')", effect: namedLock})
	if g.chance(50) {
		return slices.Insert(steps, 0, step{sql: "SELECT GET_LOCK('$', 600)", effect: namedLock})
	}
	at := g.IntN(len(steps) - 1)
	attempt := step{sql: "SELECT GET_LOCK('$', 0)", effect: namedLock}
	if at > 0 {
		attempt.transaction = steps[at].transaction
	}
	return slices.Insert(steps, at, attempt)
}

// interleave chooses one of all interleavings with equal probability. Conditional steps are rarely sent, so they take
// no turn of their own, and directly follow their predecessors.
func (g *generator) interleave(scripts [][]step) {
	turns := slices.DeleteFunc(slices.Concat(scripts...), step.conditional)
	g.Shuffle(len(turns), func(i, j int) { turns[i], turns[j] = turns[j], turns[i] })
	for _, turn := range turns {
		script := scripts[turn.session]
		count := 1
		for count < len(script) && script[count].conditional() {
			count++
		}
		g.steps = append(g.steps, script[:count]...)
		scripts[turn.session] = script[count:]
	}
}

// chooseFault can choose any point, but prefers those at which open transactions have written, those between a
// statement and the query of its warnings, and those after DESCRIBE, which can be the only statement with a snapshot.
func (g *generator) chooseFault() {
	var points []int
	writers := map[int]bool{}
	for i, s := range g.steps {
		if s.conditional() {
			continue
		}
		weight := 1 + 12*len(writers)
		if s.expectsWarnings {
			weight *= 5
		}
		if i > 0 && g.steps[i-1].effect == inspection {
			weight += 60
		}
		points = append(points, slices.Repeat([]int{i}, weight)...)
		if s.ends {
			delete(writers, s.transaction)
		} else if s.transaction != 0 && s.effect == write {
			writers[s.transaction] = true
		}
	}
	g.fault = pick(g, points...)
}
