// Package statements generates the SQL that applications, tools and people send to a server: DDL
// that depends on session settings, maintenance, events, accounts, and names in several character
// sets. Package drill uses it for the workload named "sql".
//
// It uses no server. The same seed yields the same statements, regardless of the results of earlier
// statements. A statement may therefore fail because an object is missing, which does not count as
// a failure of the drill.
package statements

import (
	"fmt"
	"math/rand/v2"
	"strings"
)

// The schemas that the statements work in.
const (
	// Schema is the schema for all objects that must be identical on all members.
	Schema = "plain"
	// NonASCIISchema is the schema for views, routines, triggers and scheduled events with
	// non-ASCII names. If a client uses a character set other than UTF-8 to create such an object,
	// MySQL can give the object a different name on each member. A drill therefore does not compare
	// these objects. It only checks that the whole schema can be dropped.
	NonASCIISchema = "letters"
)

// Evaluated is the name prefix of tables to which ALTER TABLE adds columns whose values each server
// computes itself, such as generated columns. With stock MySQL replication, a replica can compute
// different values than its source.
const Evaluated = "evaluated"

// Accounts is the name prefix of all accounts and roles.
const Accounts = "plain"

// Prepared is the name prefix of XA transactions.
const Prepared = "plain"

// Setup creates the schemas and tables that the statements need. It is idempotent.
var Setup = []string{
	"CREATE DATABASE IF NOT EXISTS " + Schema,
	"CREATE DATABASE IF NOT EXISTS " + NonASCIISchema,
	"CREATE TABLE IF NOT EXISTS " + Schema + ".beats (id BIGINT AUTO_INCREMENT PRIMARY KEY, client INT NOT NULL, said VARCHAR(40))",
	"CREATE TABLE IF NOT EXISTS " + Schema + ".shared (" + columns + ", PRIMARY KEY (id))",
	"CREATE TABLE IF NOT EXISTS " + Schema + ".keyless (" + columns + ", KEY (id))",
	"CREATE TABLE IF NOT EXISTS " + NonASCIISchema + ".here (a INT)",
	"CREATE TABLE IF NOT EXISTS " + Schema + ".happened (at DATETIME(6), who VARCHAR(60))",
}

// columns are the column definitions of most tables.
const columns = "id INT NOT NULL AUTO_INCREMENT, a INT, b VARCHAR(60) DEFAULT 'x', day DATE, price DECIMAL(10,2), doc JSON, " +
	"changed TIMESTAMP NULL DEFAULT CURRENT_TIMESTAMP ON UPDATE CURRENT_TIMESTAMP"

// Step is one statement of a session.
type Step struct {
	// Text is sent unchanged, in the session's current character set.
	Text string
	// Args, if not nil, are the values of the placeholders. The statement is then prepared and
	// executed in the binary protocol.
	Args []any
	// Commits is true if the statement is certain to commit when it succeeds. A successful response
	// then means that its changes are in the replicated log.
	Commits bool
}

// Session is the sequence of statements that a client sends on one connection.
type Session struct {
	Scenarios []string // names of the scenarios that generated the statements
	Steps     []Step
}

// Generator accumulates the random statements of one session.
type Generator struct {
	rng       *rand.Rand
	client    int
	number    int // session number
	nameCount int // number of object names generated so far
	steps     []Step
}

// scenario is a generator of related statements.
type scenario struct {
	name     string
	generate func(d *Generator)
}

// NewSession generates the statements of a client's session on a read-write or a read-only port.
// Clients and sessions are numbered from 0.
func NewSession(seed uint64, client, number int, readOnly bool) Session {
	if readOnly {
		return newSession(seed, client, number, readers, true)
	}
	return newSession(seed, client, number, writers, false)
}

func newSession(seed uint64, client, number int, scenarios []scenario, readOnly bool) Session {
	d := &Generator{rng: rand.New(rand.NewPCG(seed, uint64(client)<<32|uint64(number))), client: client, number: number}
	var s Session
	d.add("SET lock_wait_timeout = 3, innodb_lock_wait_timeout = 2") // the default lock_wait_timeout of one year is longer than a drill
	for range 1 + d.intN(4) {
		if d.oneIn(2) {
			d.settings()
		}
		c := scenarios[d.intN(len(scenarios))]
		s.Scenarios = append(s.Scenarios, c.name)
		c.generate(d)
		if !readOnly {
			d.resetAndWrite(c.name)
		}
	}
	for i := range d.steps {
		if d.oneIn(12) && d.steps[i].Args == nil {
			d.steps[i].Text = d.commented(d.steps[i].Text)
		}
	}
	s.Steps = d.steps
	return s
}

// commented modifies a statement in the ways that frameworks, tools and dumps do, mostly by adding
// comments.
func (d *Generator) commented(text string) string {
	switch d.intN(5) {
	case 0:
		return "/* ApplicationName=DBeaver */ " + text
	case 1:
		return "-- who asks\n" + text
	case 2:
		return "# who asks\n\t" + text + " /* end */"
	case 3:
		return "/*!40000 " + text + " */"
	default:
		return strings.ToLower(text[:1]) + text[1:] + ";"
	}
}

// resetAndWrite ends a scenario (a group of related statements) on a read-write port. It resets the
// session's transaction state, and then inserts a row with autocommit. The insert must succeed
// regardless of what the scenario did.
func (d *Generator) resetAndWrite(after string) {
	// Use AND NO CHAIN, because the session may have set completion_type = CHAIN. A plain ROLLBACK
	// would then start a new transaction, and the INSERT below would not commit.
	d.add("ROLLBACK AND NO CHAIN", "UNLOCK TABLES", "SET autocommit = 1", "SET SESSION TRANSACTION READ WRITE")
	d.steps = append(d.steps, Step{Text: fmt.Sprintf("INSERT INTO %s.beats (client, said) VALUES (%d, '%s')", Schema, d.client, after), Commits: true})
}

// add appends statements.
func (d *Generator) add(statements ...string) {
	for _, q := range statements {
		d.steps = append(d.steps, Step{Text: q})
	}
}

// addf appends a formatted statement.
func (d *Generator) addf(format string, values ...any) { d.add(fmt.Sprintf(format, values...)) }

// addSome appends n of the statements in random order.
func (d *Generator) addSome(n int, statements ...string) {
	for _, i := range d.rng.Perm(len(statements))[:min(n, len(statements))] {
		d.add(statements[i])
	}
}

// intN returns a random number in [0, n).
func (d *Generator) intN(n int) int { return d.rng.IntN(n) }

// oneIn returns true with probability 1/n.
func (d *Generator) oneIn(n int) bool { return d.rng.IntN(n) == 0 }

// pick returns one of the words at random.
func (d *Generator) pick(words ...string) string { return words[d.rng.IntN(len(words))] }

// list joins one or more of the words in random order.
func (d *Generator) list(separator string, words ...string) string {
	var out []string
	for _, i := range d.rng.Perm(len(words))[:1+d.intN(len(words))] {
		out = append(out, words[i])
	}
	return strings.Join(out, separator)
}

// nameReusePeriod is the number of sessions after which a client reuses an object name. Reusing
// names has two purposes: new sessions encounter objects that earlier sessions created, and the
// number of objects stays bounded in a long drill.
const nameReusePeriod = 5

// name returns a new object name for this client, such as t2_1_4. The same name recurs only after
// nameReusePeriod sessions.
func (d *Generator) name(prefix string) string {
	d.nameCount++
	return fmt.Sprintf("%s%d_%d_%d", prefix, d.client, d.number%nameReusePeriod, d.nameCount)
}

// table creates a table with some rows and returns its name.
func (d *Generator) table(prefix string) string {
	t := d.name(prefix)
	d.add("DROP TABLE IF EXISTS "+t, "CREATE TABLE "+t+" ("+columns+", "+d.pick("PRIMARY KEY (id)", "KEY (id)",
		"PRIMARY KEY (id), KEY (a)", "UNIQUE (id, day), PRIMARY KEY (id)")+")")
	d.fill(t)
	return t
}

// octal is an SQL subquery that yields the numbers 0 to 7. It is written out because MySQL 5.7 has
// no recursive queries.
const octal = "(SELECT 0 AS d UNION ALL SELECT 1 UNION ALL SELECT 2 UNION ALL SELECT 3 " +
	"UNION ALL SELECT 4 UNION ALL SELECT 5 UNION ALL SELECT 6 UNION ALL SELECT 7)"

// fill inserts rows.
func (d *Generator) fill(table string) {
	n := 3 + d.intN(60)
	d.addf("INSERT INTO %s (a, b, day, price, doc) "+
		"SELECT i, CONCAT('row ', i), '2026-01-01' + INTERVAL i * %d DAY, i / 7, JSON_OBJECT('n', i, 'tags', JSON_ARRAY(i, i + 1)) "+
		"FROM (SELECT x.d * 8 + y.d + 1 AS i FROM %s x, %s y) n WHERE i <= %d ORDER BY i", table, 1+d.intN(9), octal, octal, n)
}

// drop drops a table half of the time, and otherwise leaves it for a later session.
func (d *Generator) drop(table string) {
	if d.oneIn(2) {
		d.add("DROP TABLE " + table)
	}
}
