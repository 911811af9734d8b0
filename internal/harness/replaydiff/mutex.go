package replaydiff

import (
	"fmt"
	"math/rand/v2"
	"slices"
)

// Schedulers elect a leader with a row lock in an open transaction, and the leader checks its
// connection before each job. On one server, that check fails if the lock is gone.

const mutexTable = "$_mutex"

// generateMutex returns a schedule of clients that compete for one row lock. The fault follows
// the first request for it.
func generateMutex(random *rand.Rand, defaults Defaults) *Schedule {
	g := &generator{Rand: random, Schedule: Schedule{defaults: defaults, tables: []string{mutexTable}}}
	g.define("CREATE TABLE %s (id INT PRIMARY KEY, v INT)%s", mutexTable, tableOptions)
	g.define("INSERT INTO %s VALUES (1, 0)", mutexTable)
	var scripts [][]step
	for i := range pick(g, 2, 2, 3) {
		scripts = append(scripts, g.holder(i))
	}
	g.interleave(scripts)
	first := slices.IndexFunc(g.steps, step.locksRows)
	g.fault = first + 1 + g.IntN((len(g.steps)-first)/2)
	return &g.Schedule
}

// holder adds a session that takes the mutex once, and returns its steps. It goes on after a
// failed check, because each further one must fail too.
func (g *generator) holder(index int) []step {
	level := g.isolation()
	plan := sessionPlan{Client: Client{Node: pick(g, 0, 1, 1, 2, 2), Split: g.chance(20)}, kind: Holding}
	plan.settings = []string{"SET SESSION " + isolationClause(level)}
	script := []step{{sql: "BEGIN"}}
	if g.chance(35) {
		plan.settings, script = append(plan.settings, "SET autocommit = 0"), nil
	}
	g.sessions = append(g.sessions, plan)
	script = append(script, pick(g,
		newStep(lockingRead, "SELECT v FROM "+mutexTable+" WHERE id = 1 FOR UPDATE"), newStep(write, "UPDATE "+mutexTable+" SET v = v + 1 WHERE id = 1")))
	if g.chance(65) { // no other server can repeat this
		script = append(script, step{sql: "SET @server = @@server_id"})
	}
	for range 3 + g.IntN(4) {
		check := pick(g, step{protocol: pingOnly}, step{protocol: pingOnly}, step{sql: "SELECT 1"}, step{sql: "SELECT 1", protocol: preparedAtUse},
			step{sql: "SELECT 1 FROM DUAL"}, step{sql: "DO 1"}, step{sql: "SELECT @@version_comment IS NULL"})
		check.ignoresError = true
		script = append(script, check)
	}
	script = append(script, step{sql: pick(g, "COMMIT", "ROLLBACK"), ends: true})
	script[0].begins = true
	for i := range script {
		script[i].session, script[i].transaction = index, index+1
		script[i].isolation = level
	}
	return script
}

// checkMutex describes a check that has succeeded after a rival has got the mutex, or returns "".
func (r *Result) checkMutex() string {
	granted := map[int]int{} // the logical time at which each session has got the lock
	for _, e := range r.events {
		st := r.schedule.steps[e.step]
		if r.schedule.sessions[st.session].kind == Holding && st.locksRows() && e.code == 0 {
			granted[st.session] = e.ended
		}
	}
	for _, e := range r.events {
		st := r.schedule.steps[e.step]
		own, holds := granted[st.session]
		if !holds || st.category() != checkCommand || e.code != 0 {
			continue
		}
		for rival, at := range granted {
			if own < at && at < e.began {
				return fmt.Sprintf("step %d succeeds, although session %c has got the lock", e.step, 'A'+rival)
			}
		}
	}
	return ""
}
