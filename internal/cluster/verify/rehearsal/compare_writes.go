package rehearsal

import (
	"math"
	"slices"
	"strings"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/mysql/wire"
	"github.com/phxsql/phxsql/internal/proxy"
	"github.com/phxsql/phxsql/internal/proxy/statement"
	"github.com/phxsql/phxsql/internal/sql/sqltext"
)

// runAsSelect checks a write or a locking read through a plain SELECT of its rows and expressions. Preparing it
// misses the errors of the optimizer, and its own EXPLAIN would need a writable server and can lock rows.
func (c *sampleCheck) runAsSelect() error {
	b := newSelectBuilder(c.Sample, c.mode)
	if !b.build() {
		c.reason = whyNoSelect
		if b.onDuplicate {
			c.reason = whyOnDuplicate
		}
		return nil
	}
	sample := c.Sample
	sample.Text, sample.Params = []byte(strings.TrimSpace(b.out.String())), b.outParams
	sample.Use, sample.Why = useOf(string(sample.Text), c.mode, c.of.schema)
	if sample.Use == proxy.Prepare {
		c.reason = sample.Why
		return nil
	}
	if sample.StandIn != "" {
		sample.Use, sample.Why = proxy.RunOnly, sample.StandIn
	}
	c.ranInPart = c.ranInPart || b.onDuplicate
	read := newSampleCheck(c.round, &queuedSample{Sample: sample, of: c.of})
	if err := read.inSnapshots(); err != nil {
		return err
	}
	c.checkOutcome = read.checkOutcome
	for i, d := range c.differences {
		c.differences[i] = withSample(d, read)
	}
	if c.otherPlan != nil {
		c.otherPlan = new(withSample(*c.otherPlan, read))
	}
	switch {
	case c.reason == whyFails:
		c.reason = whySelectFails
	case c.depth == api.DepthCompared && b.onDuplicate:
		c.depth, c.reason = api.DepthRun, whyOnDuplicate
	case c.depth == api.DepthCompared:
		c.reason = whySelect
	}
	return nil
}

// useOf classifies a SELECT that was built here, so that no mistake in building it can run anything but a read.
func useOf(text string, mode sqltext.Mode, schema string) (use proxy.Use, why string) {
	var all statement.Repetition
	for _, version := range []int{mode.Version, math.MaxInt32} { // a later version executes more comments
		mode.Version = version
		tokens := sqltext.Tokenize(text, mode)
		if !tokens.Is(verbOf(tokens), queryStarts...) || slices.ContainsFunc(tokens, func(t sqltext.Token) bool { return t.Is(";") }) {
			return proxy.Prepare, whyNoSelect
		}
		r := statement.RepetitionOf(sqltext.Token{}, sqltext.NewLexer(text, mode), schema)
		all.Restrict(r.Effects, r.Why)
	}
	switch all.Effects {
	case 0:
		return proxy.Run, ""
	case statement.Varies:
		return proxy.RunOnly, all.Why
	}
	return proxy.Prepare, all.Why
}

var queryStarts = []string{"select", "table", "values", "("}

// verbOf returns the index of the first token after the common table expressions.
func verbOf(tokens sqltext.Tokens) int {
	if tokens.Is(0, "with") {
		return tokens.Find(0, "select", "table", "update", "delete")
	}
	return 0
}

// selectBuilder assembles a SELECT from parts of a statement. The parts keep their hints, executable comments and
// parameters, since a literal can have another type than a parameter.
type selectBuilder struct {
	text   string
	tokens sqltext.Tokens
	params map[int]wire.Parameter // by the index of the token

	out         strings.Builder
	outParams   []wire.Parameter
	onDuplicate bool // ON DUPLICATE KEY UPDATE was left out
}

// newSelectBuilder removes the locking clauses, INTO with user variables, and the final semicolon.
func newSelectBuilder(s proxy.Sample, mode sqltext.Mode) *selectBuilder {
	e := sqltext.Editor{Text: string(s.Text)}
	tokens := sqltext.Tokenize(e.Text, mode)
	for i := 0; i < len(tokens); {
		end := i
		switch {
		case tokens.Is(i-1, ".", "@"):
		case tokens.Is(i, ";"):
			end++
		case tokens.Match(i, "for", "update"), tokens.Match(i, "for", "share"), tokens.Match(i, "lock", "in"):
			for end < len(tokens) && !tokens.Is(end, ")", ";", "into", "union", "on") {
				end++
			}
		case tokens.Match(i, "into", "@"):
			for tokens.Is(end, "into", ",") && tokens.Is(end+1, "@") {
				end = min(end+3, len(tokens))
			}
		}
		for j := i; j < end; j++ {
			e.Replace(tokens[j:j+1], " ")
		}
		i = max(end, i+1)
	}
	text := e.String()
	b := &selectBuilder{text: text, tokens: sqltext.Tokenize(text, mode), params: map[int]wire.Parameter{}}
	for i, t := range b.tokens {
		if n := len(b.params); t.Is("?") && n < len(s.Params) {
			b.params[i] = s.Params[n]
		}
	}
	return b
}

// build reports whether there is anything to select.
func (b *selectBuilder) build() bool {
	t, verb := b.tokens, verbOf(b.tokens)
	switch {
	case t.Is(verb, "insert", "replace"):
		return b.fromInsert()
	case t.Is(verb, "do", "set"):
		b.out.WriteString("SELECT 1")
		return b.addValues(1, len(t), t.Is(verb, "set"))
	case t.Is(verb, "update"):
		tables := t.Skip(t.Skip(verb+1, "low_priority"), "ignore")
		set := b.find(tables, "set")
		rest := b.find(set, "where", "order", "limit")
		b.replaceVerb(verb)
		b.addValues(set+1, rest, true)
		b.copy(" FROM", tables, set)
		b.copy("", rest, len(t))
	case t.Is(verb, "delete"):
		from := b.find(verb, "from")
		if using := t.Find(from, "using"); using >= 0 && !t.Is(using+1, "(") {
			from = using
		}
		b.replaceVerb(verb)
		b.copy(" FROM", from+1, len(t))
	default:
		b.copy("", 0, len(t))
	}
	return true
}

// replaceVerb begins the SELECT with the common table expressions and the optimizer hints of an UPDATE or DELETE.
func (b *selectBuilder) replaceVerb(verb int) {
	b.copy("", 0, verb)
	b.out.WriteString("SELECT ")
	if hint, _, ok := strings.Cut(strings.TrimSpace(b.text[b.tokens[verb].To():]), "*/"); ok && strings.HasPrefix(hint, "/*+") {
		b.out.WriteString(hint + "*/ ")
	}
	b.out.WriteString("*")
}

func (b *selectBuilder) fromInsert() bool {
	t, end := b.tokens, len(b.tokens)
	for i := range t {
		if t.Match(i, "on", "duplicate", "key") {
			end, b.onDuplicate = i, true
		}
	}
	target := t.Skip(t.Skip(t.SkipAny(1, "low_priority", "high_priority", "delayed"), "ignore"), "into")
	_, _, i := t.QualifiedName(target)
	if t.Is(i, "partition") {
		i = t.SkipParentheses(i + 1)
	}
	if t.Is(i, "(") && !t.Is(i+1, "select", "with", "table", "(") {
		i = t.SkipParentheses(i)
	}
	if !t.Is(i, "set", "values", "value") {
		b.copy("", i, end)
		return true
	}
	b.out.WriteString("SELECT 1")
	if t.Is(i, "set") {
		return b.addValues(i+1, min(end, b.find(i, "as")), true)
	}
	found := false
	for t.Is(i, "values", "value", ",") && t.Is(t.Skip(i+1, "row"), "(") {
		row := t.Skip(i+1, "row")
		i = t.SkipParentheses(row)
		found = b.addValues(row+1, i-1, false) || found
	}
	return found
}

// addValues selects the items of a list, or the values that they assign. It omits DEFAULT, and literals and
// parameters that stand alone, and reports whether there is anything else.
func (b *selectBuilder) addValues(from, to int, assignments bool) (found bool) {
	for from < to {
		end := b.tokens[:to].Find(from, ",")
		if end < 0 {
			end = to
		}
		if assignments {
			from = b.find(from, "=", ":=") + 1
		}
		if from < end && (end-from > 1 || strings.Contains(b.between(from, end), "/*!")) {
			b.copy(",", from, end)
			found = true
		}
		from = end + 1
	}
	return found
}

// find is like Tokens.Find, but returns the end if there is no such token.
func (b *selectBuilder) find(from int, words ...string) int {
	if i := b.tokens.Find(from, words...); i >= 0 {
		return i
	}
	return len(b.tokens)
}

// between returns the text of the tokens from one index up to another, with the comments around them.
func (b *selectBuilder) between(from, to int) string {
	start, end := b.tokens.At(from-1).To(), len(b.text)
	if to < len(b.tokens) {
		end = b.tokens[to].From
	}
	return b.text[start:end]
}

// copy appends a keyword, and then a part of the statement with its parameters.
func (b *selectBuilder) copy(keyword string, from, to int) {
	if from >= to {
		return
	}
	b.out.WriteString(keyword + b.between(from, to))
	if to == len(b.tokens) { // the text can end in a comment
		b.out.WriteString("\n")
	}
	b.out.WriteString(" ")
	for i := from; i < to; i++ {
		if p, ok := b.params[i]; ok {
			b.outParams = append(b.outParams, p)
		}
	}
}
