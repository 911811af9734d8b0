package sessiondiff

import (
	"math/rand/v2"
	"regexp"
	"slices"
	"strings"
)

var (
	macroReplacer = strings.NewReplacer(macros...)
	keyword       = regexp.MustCompile(`\b[A-Z_]{2,}\b`)
)

// Extended is a bit of a seed. With it, the session also calls generated stored programs, and more
// of its capabilities vary. The seeds without it keep their sessions, because some have found bugs
// and serve as regression tests.
const Extended = 1 << 41

// port is the kind of client port that a session is generated for.
type port int

const (
	readWritePort port = iota
	splittingPort
	readOnlyPort
)

type generator struct {
	*rand.Rand
	Session
	skip     *regexp.Regexp
	port     port
	favorite topic
	prepared []command

	hasSavepoint, appended, serializable, scansGaps bool // what the session has done so far; see withoutGapLock
}

func pick[T any](g *generator, from ...T) T { return from[g.IntN(len(from))] }

func (g *generator) percent(p int) bool { return g.IntN(100) < p }

// Generate returns the session that a seed determines. If the skip pattern is not nil, the session
// omits every statement, capability and protocol command that matches the pattern.
func Generate(seed uint64, skip *regexp.Regexp) Session { return generate(seed, skip, readWritePort) }

func generate(seed uint64, skip *regexp.Regexp, port port) Session {
	g := &generator{Rand: rand.New(rand.NewPCG(seed, 0x5e55)), skip: skip, port: port}
	g.seed = seed
	g.node = pick(g, 0, 1, 1, 2, 2)
	g.favorite = pick(g, topics...)
	g.chooseCapabilities(capabilities)
	if seed&Extended != 0 {
		g.chooseCapabilities(extendedCapabilities)
	} else {
		g.caps |= capMultiResults | capPSMultiResults
	}
	g.commands = []command{{op: comConnect, user: pick(g, "sd_one", "sd_two"), text: "sd"}}
	if g.percent(60) {
		g.add(g.statement(g.favorite.templates[0]))
	}
	g.addSteps()
	g.commands = append(g.commands, query(stateProbe))
	first := 1 + g.IntN(len(g.commands)-1)
	g.positions = [2]position{{first, g.percent(55)}, {first + g.IntN(len(g.commands)-first), g.percent(55)}}
	g.add(g.statement("{COMMIT|SELECT LAST_INSERT_ID() LIMIT 1}"))
	if g.percent(15) {
		for i := 2; i < len(g.commands); i++ {
			g.commands[i].pipelined = g.percent(60) && canPipeline(g.commands[i-1], g.commands[i])
		}
	}
	if port != readOnlyPort {
		for _, text := range separateProbes {
			g.commands = append(g.commands, query(text))
		}
	}
	return g.Session
}

func (g *generator) chooseCapabilities(from []capability) {
	for _, c := range from {
		if g.percent(c.percent) && !g.skips(c.name) {
			g.caps |= c.flag
		}
	}
}

// addSteps adds the main part of the session.
func (g *generator) addSteps() {
	reader := g.port != readWritePort
	length := 8 + g.IntN(7)
	if reader {
		length += 6
	}
	for len(g.commands) <= length {
		before := len(g.commands)
		switch {
		case g.seed&Extended != 0 && g.percent(15):
			g.programStep()
			length += len(g.commands) - before // calls do not displace other statements
		case g.seed&Extended != 0 && g.port == splittingPort && g.percent(12):
			g.lastResultStep()
		case reader && g.percent(55):
			g.readerStep()
		default:
			g.step()
		}
	}
}

// canPipeline reports whether the second command can be sent before the response to the first has
// arrived.
func canPipeline(previous, next command) bool {
	independent := []opcode{comQuery, comPing, comInitDB, comFetch}
	return slices.Contains(independent, previous.op) && (slices.Contains(independent, next.op) || next.op == comExecute || next.op == comPrepare)
}

func (g *generator) skips(text string) bool { return g.skip != nil && g.skip.MatchString(text) }

func (g *generator) add(c command) {
	if c.op == comQuery || !g.skips("COM_"+opcodeNames[c.op]) {
		c.attribute = (c.op == comQuery || c.op == comExecute) && g.caps&capQueryAttributes != 0 && g.percent(30)
		g.commands = append(g.commands, c)
	}
}

func (g *generator) step() {
	switch n := g.IntN(100); {
	case n < 9:
		g.prepareTemplate(pick(g, g.template(), pick(g, parameterized...)))
	case n < 32 && len(g.prepared) > 0:
		g.use(pick(g, g.prepared...))
	case n >= 92:
		g.add(g.connectionCommand())
	case n >= 84 && (g.caps&capMultiStatements != 0 || n == 84):
		g.add(g.multiStatement(g.template()))
	case n >= 79 && n < 84:
		for _, t := range []string{"{BEGIN|BEGIN|SET autocommit = 0}", pick(g, writes...), "COMMIT"} {
			g.add(g.statement(t))
		}
	default:
		g.add(g.statement(g.template()))
	}
}

func (g *generator) connectionCommand() command {
	switch g.IntN(9) {
	case 0:
		return command{op: comReset}
	case 1:
		return command{op: comChangeUser, user: pick(g, "sd_one", "sd_two"), text: pick(g, "sd", "Sd_Other", "")}
	case 2:
		return command{op: comSetOption, number: g.IntN(2)}
	case 3, 4:
		return command{op: comInitDB, text: pick(g, "sd", "Sd_Other", "absent")}
	}
	return command{op: comPing}
}

func (g *generator) template() string {
	if g.percent(22) {
		return pick(g, g.favorite.templates...)
	}
	for {
		if t := pick(g, topics...); g.percent(t.weight) {
			return pick(g, t.templates...)
		}
	}
}

func (g *generator) prepareTemplate(template string) {
	c := g.statement(template)
	c.op, c.slot = comPrepare, len(g.prepared)+1
	// Decide once per prepared statement whether its executions use a cursor. MySQL 9.7 sends a
	// malformed result set if a statement is executed first with a cursor and then without one.
	c.cursor = strings.Contains(c.text, "ro") && g.percent(40)
	g.prepared = append(g.prepared, c)
	g.add(command{op: c.op, slot: c.slot, text: c.text})
	if g.percent(60) {
		g.use(c)
	}
}

// use adds commands that use the given prepared statement to the session.
func (g *generator) use(p command) {
	if strings.Contains(p.text, "?") {
		for i := 0; i < 2 && g.percent(25); i++ {
			g.add(command{op: comLongData, slot: p.slot, text: pick(g, "12", "345")})
		}
	}
	if g.percent(15) {
		g.add(pick(g, command{op: comClose, slot: p.slot}, command{op: comResetStmt, slot: p.slot}, command{op: comFetch, slot: p.slot, number: 9}))
		return
	}
	p.op = comExecute
	p.text = ""
	p.number = g.IntN(10)
	p.bind = pick[byte](g, 0, 0, 0, typeLongLong, typeString)
	g.add(p)
	if p.cursor {
		g.add(command{op: comFetch, slot: p.slot, number: pick(g, 1, 9)})
	}
}

// multiStatement returns a query of several statements, of which the first has the given template.
func (g *generator) multiStatement(first string) command {
	c := g.statement(first)
	for range 1 + g.IntN(2) {
		next := g.statement(g.template())
		separator := pick(g, ";", "; ", " ;\n")
		if mayHideWhere(c.text) {
			continue
		}
		c.partial = append(c.partial, c.text)
		c.text += separator
		for _, p := range next.partial {
			c.partial = append(c.partial, c.text+p)
		}
		c.text += next.text
		c.readsValue = c.readsValue || next.readsValue
	}
	c.text += pick(g, "", "", ";", "; -- end")
	return c
}

// mayHideWhere reports whether appending another statement to an UPDATE could turn the UPDATE's
// WHERE clause into part of a string literal. For example, with NO_BACKSLASH_ESCAPES, the literal
// 'it\'s' ends at its second quote, and the third quote opens a new literal. The new literal
// extends over the WHERE clause, up to a quote in the appended statement. The UPDATE would then
// change the rows of all sessions.
func mayHideWhere(text string) bool {
	_, update, _ := strings.Cut(strings.ToUpper(text), "UPDATE")
	return strings.Contains(update, `\'`) && strings.Contains(update, "WHERE")
}

func (g *generator) statement(template string) command {
	text := g.withoutGapLock(g.withoutWrite(g.expand(template)))
	if g.skips(text) {
		text = "DO 0"
	}
	c := command{op: comQuery, readsValue: readsValue.MatchString(text)}
	if commitsImplicitly.MatchString(text) {
		c.partial = []string{"COMMIT"}
	}
	if strings.HasPrefix(text, "CALL sd.commits") {
		c.partial = []string{"CALL sd.commits($s, 1)"}
	}
	c.text = g.decorate(text)
	for strings.Contains(c.text, "$q") {
		literal := pick(g, literals...)
		if g.percent(3) {
			literal = "'" + strings.Repeat("x", 1100) + "'"
		}
		c.text = strings.Replace(c.text, "$q", literal, 1)
	}
	return c
}

// scansGaps matches the queries that scan a table to which all sessions append rows. Under
// SERIALIZABLE, these queries would take gap locks that block the inserts of other sessions.
var scansGaps = regexp.MustCompile(`FROM sd\.[ag] `)

var appends = regexp.MustCompile(`sd\.[ag] | a SET|\.a\(|draw|writer_`)

// withoutGapLock returns the given statement, or a substitute if the statement would take a gap
// lock at the end of a shared table. Such a lock would block all other sessions. There are two
// cases:
//
//   - The statement rolls back to a savepoint, and the session has appended a row since it set a
//     savepoint. The substitute is RELEASE SAVEPOINT.
//   - The session would combine SERIALIZABLE with a query that matches scansGaps. Whichever of the
//     two statements comes later is replaced.
func (g *generator) withoutGapLock(text string) string {
	if g.scansGaps {
		text = strings.Replace(text, "SERIALIZABLE", "REPEATABLE READ", 1)
	}
	if g.serializable && scansGaps.MatchString(text) {
		text = "SELECT k, v FROM sd.t WHERE s = $s ORDER BY v, k"
	}
	g.serializable, g.scansGaps = g.serializable || strings.Contains(text, "SERIALIZABLE"), g.scansGaps || scansGaps.MatchString(text)
	g.appended = g.appended || (g.hasSavepoint && appends.MatchString(text))
	g.hasSavepoint = g.hasSavepoint || strings.HasPrefix(text, "SAVEPOINT")
	if g.appended && strings.HasSuffix(text, " sp") && strings.HasPrefix(text, "ROLLBACK") {
		return "RELEASE SAVEPOINT sp"
	}
	return text
}

// expand resolves the macros and alternatives in a statement template; see statements.go for the
// notation. It does not resolve $q (a string literal) and $s (the key of the session's rows).
func (g *generator) expand(template string) string {
	text := macroReplacer.Replace(template)
	for end := strings.IndexByte(text, '}'); end >= 0; end = strings.IndexByte(text, '}') {
		start := strings.LastIndexByte(text[:end], '{')
		text = text[:start] + pick(g, strings.Split(text[start+1:end], "|")...) + text[end+1:]
	}
	return strings.ReplaceAll(text, "~", "`")
}

// decorate randomly varies the letter case, white space and comments of a statement.
func (g *generator) decorate(text string) string {
	if g.percent(25) {
		text = keyword.ReplaceAllStringFunc(text, func(word string) string {
			upper := g.IntN(2)
			return word[:upper] + strings.ToLower(word[upper:])
		})
	}
	switch n := g.IntN(200); {
	case n == 0:
		return "/*" + strings.Repeat("-", 70000) + "*/" + text
	case n < 12:
		return pick(g, "/*!", "/*!40101 ", "/*!80000 ") + text + " */"
	case n < 28:
		return pick(g, separators...) + text
	case n < 38:
		return text + pick(g, separators...)
	case n < 56:
		return strings.Replace(text, " ", pick(g, separators...), 1+g.IntN(2))
	}
	return text
}
