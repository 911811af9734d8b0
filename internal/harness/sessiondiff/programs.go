package sessiondiff

import (
	"fmt"
	"math/rand/v2"
	"strings"
)

// This file generates stored programs, and the commands that call them. The programs are the same
// in every run, so that a seed determines a session completely.
//
// Each procedure has the parameters (owner, n, result). The owner is the session's key, n is a
// number from 1 to 4 that selects branches and ends loops, and result is an OUT or INOUT parameter.
// Only the procedures sd.writer_N write, and each does so once. An interrupted call has therefore
// written everything or nothing.

const (
	readingProcedures = 24
	writingProcedures = 4
	cursorFunctions   = 4
)

// programSchema returns the statements that create the stored programs.
func programSchema() (statements []string) {
	g := &generator{Rand: rand.New(rand.NewPCG(1, 0x5e55))}
	for i := range cursorFunctions {
		statements = append(statements, fmt.Sprintf("CREATE FUNCTION sd.fold_%d(n INT) RETURNS INT DETERMINISTIC READS SQL DATA "+
			"BEGIN DECLARE total INT DEFAULT 0; %s RETURN total; END", i, g.cursorLoop("sd.ro", "")))
	}
	for i := range readingProcedures {
		statements = append(statements, g.procedure(fmt.Sprint("program_", i), "", i))
	}
	for i := range writingProcedures {
		const write = "INSERT INTO sd.a (s, v) VALUES (owner, 'program');"
		statements = append(statements, g.procedure(fmt.Sprint("writer_", i), write, readingProcedures))
	}
	return statements
}

// procedure returns the definition of a procedure that begins with the given statement. It may call
// the first few reading procedures; callable is their number.
func (g *generator) procedure(name, first string, callable int) string {
	body := []string{"DECLARE total INT;", first, "SELECT n INTO total;"}
	for range 2 + g.IntN(3) {
		body = append(body, g.block(callable))
	}
	return fmt.Sprintf("CREATE PROCEDURE sd.%s(owner INT, n INT, %s result VARCHAR(40)) SQL SECURITY %s BEGIN %s SET result = total; END",
		name, pick(g, "OUT", "OUT", "INOUT"), pick(g, "DEFINER", "INVOKER"), strings.Join(body, " "))
}

// block returns a random part of a procedure's body.
func (g *generator) block(callable int) string {
	switch n := g.IntN(100); {
	case n < 30:
		return g.cursorLoop(pick(g, "sd.ro", "sd.t WHERE s = owner"), pick(g, "", "", "SELECT one AS fetched;")) + " " + g.programStatement(programResults)
	case n < 55:
		return g.programStatement(programResults)
	case n < 75:
		return g.programStatement(conditionHandlers) + " " + g.programStatement(programFailures) + " " + g.programStatement(programResults) + " END;"
	case n < 82:
		return g.expand("IF n = $k THEN ") + g.programStatement(programFailures) + " END IF;"
	case n < 90 && callable > 0:
		return fmt.Sprintf("CALL sd.program_%d(owner, n, result);", g.IntN(callable))
	}
	return g.programStatement(programEffects)
}

func (g *generator) programStatement(templates []string) string {
	return g.expand(g.withProgramNames(pick(g, templates...)))
}

// cursorLoop returns a block that runs the statement each for the rows of a table. The block may
// stop before the last row, and may leave the closing of its cursor to the server.
func (g *generator) cursorLoop(table, each string) string {
	return g.expand("BEGIN DECLARE one, done INT DEFAULT 0; DECLARE c CURSOR FOR SELECT k FROM " + table + " ORDER BY k; " +
		"DECLARE CONTINUE HANDLER FOR NOT FOUND SET done = 1; OPEN c; " +
		"REPEAT FETCH c INTO one; SET total = total + one; " + each + " UNTIL done{| OR one >= n} END REPEAT; {CLOSE c; |CLOSE c; |}END;")
}

var programResults = []string{
	"SELECT total, result;", "SELECT k, v FROM sd.ro WHERE k < n ORDER BY k;", "SELECT k, v FROM sd.t WHERE s = owner ORDER BY k;",
	"SELECT $f(n) AS folded;", "SELECT n / 0 AS warning;",
}

// conditionHandlers lists the beginnings of blocks that handle errors.
var conditionHandlers = []string{
	"BEGIN DECLARE {CONTINUE|EXIT} HANDLER FOR SQLEXCEPTION{|, SQLWARNING} {SET total = -1|SELECT 'handled' AS outcome};",
	"BEGIN DECLARE CONTINUE HANDLER FOR SQLEXCEPTION GET STACKED DIAGNOSTICS CONDITION 1 total = MYSQL_ERRNO;",
	"BEGIN DECLARE EXIT HANDLER FOR SQLEXCEPTION IF n > 2 THEN RESIGNAL; END IF;",
}

// programFailures lists statements that raise a condition. The last two fail within their rows.
var programFailures = []string{
	"SIGNAL SQLSTATE {'45000'|'01000'};", "SELECT * FROM sd.absent;", "SELECT k INTO total FROM sd.ro;",
	"SELECT k, (SELECT i.k FROM sd.ro i WHERE i.k <= o.k) AS m FROM sd.ro o;",
	"SELECT k, JSON_EXTRACT(IF(k < n, '1', v), '$') AS j FROM sd.ro;",
}

var programEffects = []string{"SET @b = total;", "SET time_zone = '+0$k:30';", "SET total = $f(n);", "DO n / 0;"}

// withProgramNames replaces $f in a template with the name of a function that uses a cursor, and $p
// with the name of a procedure.
func (g *generator) withProgramNames(template string) string {
	procedure := fmt.Sprint("sd.program_", g.IntN(readingProcedures))
	if g.percent(15) {
		procedure = fmt.Sprint("sd.writer_", g.IntN(writingProcedures))
	}
	return strings.NewReplacer("$p", procedure, "$f", fmt.Sprint("sd.fold_", g.IntN(cursorFunctions))).Replace(template)
}

// programCalls lists the templates that run a stored program. The server evaluates a function with
// a constant argument in WHERE before it sends the column definitions.
var programCalls = []string{
	"CALL $p($s, $k, @c)", "CALL $p($s, $k, @c)", "CALL $p($s, $k, $v)",
	"SELECT k, $f(k) AS n FROM sd.ro", "SELECT k, v FROM sd.ro WHERE k {<|=} $f($k) - $k", "{DO|SET $v =} $f($k)",
}

var parameterizedCalls = []string{
	"CALL $p($s, $k, ?)", "CALL $p($s, $k, ?)", "CALL $p($s, LENGTH(?), @c)", "SELECT k FROM sd.ro WHERE k < $f(LENGTH(?))",
}

// programStep adds commands that run a stored program: as text, in a multi-statement text, or as a
// prepared statement.
func (g *generator) programStep() {
	call := g.withProgramNames(pick(g, programCalls...))
	switch n := g.IntN(100); {
	case n < 25:
		g.prepareTemplate(g.withProgramNames(pick(g, parameterizedCalls...)))
		g.use(g.prepared[len(g.prepared)-1])
	case n < 45:
		g.prepareTemplate(call)
		g.use(g.prepared[len(g.prepared)-1])
	case n < 60 && g.caps&capMultiStatements != 0:
		g.add(g.multiStatement(call))
	default:
		g.add(g.statement(call))
	}
	if g.percent(20) {
		g.add(g.statement(pick(g, previousValues...)))
	}
}
