package proxy

import (
	"math"
	"slices"
	"strconv"
	"strings"

	"github.com/phxsql/phxsql/internal/mysql/logtext"
	"github.com/phxsql/phxsql/internal/mysql/rewrite"
	"github.com/phxsql/phxsql/internal/mysql/wire"
	"github.com/phxsql/phxsql/internal/platform/panics"
	"github.com/phxsql/phxsql/internal/proxy/state"
	"github.com/phxsql/phxsql/internal/proxy/statement"
	"github.com/phxsql/phxsql/internal/sql/sqltext"
)

// The node that tracks a session's state samples its statements for the rehearsal of an upgrade. This file
// turns commands into samples, and samples.go keeps them.

// maxSampledCommand limits the length of a sampled text, and of its parameters, in bytes. A longer text has a
// stand-in of at most maxStandIn bytes.
const maxSampledCommand, maxStandIn = 64 << 10, 256 << 10

// SkipFailed is the only key of Sampled.Skipped whose executions need no check.
const SkipFailed = "it failed for the client"

// These are the other keys of Sampled.Skipped.
const (
	skipLong     = "its text is too long, or is not known"
	skipPartial  = "another statement of its query failed for the client"
	skipSettings = "the settings of its session are not known"
	skipLimit    = "there were too many different statements at a time"
	skipOpaque   = "its session's TLS or compression passes through the proxy"
	skipUnparsed = "the proxy could not follow its session on the source server"
)

// commandSample samples the commands of a session. The session's mu guards it.
type commandSample struct {
	execution *state.Execution // nil unless the current command is sampled
}

// begin is the stage that notes a command while samples are being taken.
func (c *commandSample) begin(d *dispatcher) result {
	if !d.s.port.proxy.sampler.on.Load() {
		return next()
	}
	e := executionOf(&d.command)
	d.s.mu.Lock()
	defer d.s.mu.Unlock()
	c.execution = e
	return next()
}

// executionOf returns nil for a command that executes no statement.
func executionOf(c *state.Command) *state.Execution {
	if code := c.Code(); code != wire.ComQuery && code != wire.ComStmtExecute {
		return nil
	}
	return c.Execution(maxSampledCommand)
}

// end is the observer that samples an answered command. That changes nothing in the session, which therefore goes
// on after a panic.
func (c *commandSample) end(s *session, outcome commandEnd) {
	e := c.execution
	c.execution = nil
	if e == nil || outcome.cause&responded == 0 {
		return
	}
	p := s.port.proxy
	err := panics.Confine(p.log, func() error {
		p.sample(e, s.handshake.Login.User, outcome.response.Code != 0)
		return nil
	})
	if err != nil {
		p.sampler.skip(err.Error())
	}
}

// sampleOpaque is called for a client's bytes that the proxy relays without parsing. The caller holds mu.
func (s *session) sampleOpaque() {
	if !s.isForwarded() {
		s.port.proxy.sampler.skip(skipOpaque)
	}
}

// sample counts the statements of a command that has been answered, and offers each of them as a sample.
func (p *Proxy) sample(e *state.Execution, user string, failed bool) {
	var script sqltext.Script
	rewrite.Recognize(&script, e.Text, e.Syntax)
	switch {
	case failed && len(script.Statements) > 1:
		p.sampler.skip(skipPartial)
		return
	case failed: // after a syntax error, even the fingerprint can contain a password
		p.sampler.skip(SkipFailed)
		return
	case e.Text == "" || script.Truncated:
		p.sampler.skip(skipLong)
	}
	var settings [][]byte
	if e.KnowsSettings() {
		settings = e.Settings()
	}
	for i := range script.Statements {
		st := &script.Statements[i]
		if !st.Certain() { // its fingerprint could contain a part of a string
			p.sampler.skip(skipSettings)
			return
		}
		o := offer{execution: e, statement: st, user: user, settings: settings}
		o.examine()
		p.sampler.add(&o, p.opt.Programs)
		if i < len(script.Statements)-1 && changesSettings(st) {
			settings = nil
		}
	}
}

func isQueryOrDML(verb sqltext.Token) bool {
	return verb.Is("select", "insert", "update", "delete", "replace", "with", "(", "table", "values")
}

// mayHaveSecret reports whether the literals of a statement must not leave its session. Queries and DML may mention a column
// named password, whose values are row data like any other.
func mayHaveSecret(st *sqltext.Statement) bool {
	if !isQueryOrDML(st.Verb) {
		assignsVariable := st.Verb.Is("set") && slices.ContainsFunc(st.Tokens(), func(t sqltext.Token) bool { return t.Is("@") })
		if assignsVariable || st.Verb.Is("prepare") || logtext.ClassOf(st) == logtext.Account || logtext.MentionsSecret(st.Text()) {
			return true
		}
	}
	var previous sqltext.Token
	for t := range st.All() {
		if t.Is("(") && previous.Is(secretCalls...) {
			return true
		}
		previous = t
	}
	return false
}

// secretCalls are the built-in functions, of any MySQL version, that take a password or a key.
var secretCalls = []string{
	"password", "old_password", "validate_password_strength", "aes_encrypt", "aes_decrypt", "des_encrypt", "des_decrypt", "encrypt", "encode", "decode",
}

// changesSettings reports whether a statement can change how the following statements of its text must be repeated.
func changesSettings(st *sqltext.Statement) bool {
	if isQueryOrDML(st.Verb) {
		return false
	}
	var a statement.Analysis
	a.Analyze(st.Text(), st.Mode(), false)
	return slices.ContainsFunc(a.Statements, func(s statement.Statement) bool {
		return s.Schema != "" || len(s.Settings) > 0 || s.Kind == statement.CreateTemporary || s.Kind == statement.Execute || s.Kind == statement.Compound
	})
}

// offer is one execution of a statement.
type offer struct {
	execution *state.Execution
	statement *sqltext.Statement
	user      string
	settings  [][]byte // nil if they are not known
	standIn   string   // see Sample.StandIn
	shape     statement.Shape
	skipped   string // why it cannot be a sample
}

// examine replaces the statement with its stand-in if necessary, and computes its shape.
func (o *offer) examine() {
	secret := mayHaveSecret(o.statement)
	if secret || len(o.statement.Text()) > maxSampledCommand {
		text := statement.StandIn(o.statement, secret)
		only := rewrite.ScriptOf(text, o.statement.Mode()).Only()
		if only == nil || len(text) > maxStandIn {
			o.skipped = skipLong
			return
		}
		o.statement, o.standIn = only, "it is longer than 64 KiB, so its lists and literals were shortened"
		if secret {
			o.standIn = "it may contain a password or a key, so its literals were replaced"
		}
	}
	o.shape = statement.ShapeOf(lexerOfLatest(o.statement)).With(o.standIn).With(strconv.FormatBool(o.execution.Temporary))
	for _, setting := range o.settings {
		o.shape = o.shape.With(string(setting))
	}
	parameters, _ := o.execution.Parameters()
	for _, p := range parameters {
		o.shape = o.shape.With(string(rune(p.Type)))
	}
}

// lexerOfLatest reads a statement like a version that executes all its comments.
func lexerOfLatest(st *sqltext.Statement) sqltext.Lexer {
	mode := st.Mode()
	mode.Version = math.MaxInt32
	return sqltext.NewLexer(st.Text(), mode)
}

// settingsForParsing returns what another connection needs to read a text in a mode.
func settingsForParsing(mode sqltext.Mode) [][]byte {
	var modes []string
	if mode.ANSIQuotes {
		modes = append(modes, "ANSI_QUOTES")
	}
	if mode.NoBackslashEscapes {
		modes = append(modes, "NO_BACKSLASH_ESCAPES")
	}
	return [][]byte{[]byte("SET sql_mode = " + sqltext.Text(strings.Join(modes, ",")))}
}

// sample copies the execution, and decides what may be done with it.
func (o *offer) sample(programs state.Programs) Sample {
	s := Sample{
		User: validText(o.user), Settings: o.settings, Text: []byte(o.statement.Text()), StandIn: o.standIn, Shape: o.shape, Prepared: o.execution.Binary,
	}
	r := o.repetition(programs)
	switch parameters, bound := o.execution.Parameters(); {
	case !bound:
		r.Restrict(statement.MustNotExplain, "the values of its parameters are too long, or are not known")
	case o.standIn == "":
		s.Params = append(s.Params, parameters...)
	case len(parameters) > 0:
		r.Restrict(statement.MustNotExplain, o.standIn)
	default:
		r.Restrict(statement.Varies, o.standIn)
	}
	if o.execution.Temporary {
		r.Restrict(statement.MustNotExplain, "it may use a temporary table")
	}
	if o.settings == nil {
		s.Settings = settingsForParsing(o.statement.Mode())
		r.Restrict(statement.MustNotExplain, skipSettings)
	}
	s.Why = r.Why
	switch {
	case r.Effects&statement.MustNotExplain != 0:
		s.Use = Prepare
	case r.Effects&statement.MustNotRun != 0:
		s.Use = Explain
	case r.Effects&statement.Varies != 0:
		s.Use = RunOnly
	default:
		s.Use = Run
	}
	return s
}

// describes reports whether a statement is a cheap SHOW, or the EXPLAIN of a table or a SELECT.
func describes(head sqltext.Tokens) bool {
	if head.Is(0, "show") {
		return head.Is(head.SkipAny(1, "full", "extended", "global", "session", "local"),
			"variables", "status", "databases", "tables", "columns", "fields", "index", "indexes", "keys", "collation", "triggers")
	}
	subject := 1
	if head.Match(1, "format", "=") {
		subject = 4
	}
	return head.Is(0, "explain", "describe", "desc") && (head.Is(subject, "select") || len(head) == 2)
}

func (o *offer) repetition(programs state.Programs) (r statement.Repetition) {
	st := o.statement
	r = statement.RepetitionOf(st.Verb, st.Rest, o.execution.Schema)
	switch head := st.Head(5); {
	case isQueryOrDML(st.Verb):
	case describes(head):
		r.Restrict(statement.Varies, "it describes the server, a table or a plan")
	case head.Is(0, "do"), head.Match(0, "set", "@"):
		r.Restrict(statement.MustNotRun, "it is not a query")
	default:
		return statement.Repetition{Effects: statement.MustNotExplain, Why: "it is neither a query nor DML"}
	}
	if strings.Contains(st.Text(), "/*!") { // a later version executes more of these comments
		lexer := lexerOfLatest(st)
		first := lexer.Next()
		later := statement.RepetitionOf(first, lexer, o.execution.Schema)
		r.Restrict(later.Effects, later.Why)
		r.Names = append(r.Names, later.Names...)
		if first.Text != st.Verb.Text || st.Verb.Is("explain", "describe", "desc") {
			r.Restrict(statement.MustNotExplain, "it has a comment that a later version may execute")
		}
	}
	if logtext.ClassOf(st) == logtext.Write {
		r.Restrict(statement.MustNotRun, "it changes data")
	}
	switch indirect, complete := programs.Effects(r.Names); {
	case !complete:
		r.Restrict(statement.MustNotExplain, "the definitions of views and stored functions were being read")
	case indirect&statement.MustNotExplain != 0:
		r.Restrict(statement.MustNotExplain, "it may call a stored function")
	case indirect&statement.MustNotRun != 0:
		r.Restrict(statement.MustNotRun, "it may use a view that locks rows")
	case indirect&statement.Varies != 0:
		r.Restrict(statement.Varies, "it may use a view that is not deterministic")
	}
	return r
}
