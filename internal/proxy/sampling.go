package proxy

import (
	"math"
	"slices"
	"strings"

	"github.com/phxsql/phxsql/internal/mysql/logtext"
	"github.com/phxsql/phxsql/internal/mysql/rewrite"
	"github.com/phxsql/phxsql/internal/mysql/sqltext"
	"github.com/phxsql/phxsql/internal/mysql/wire"
	"github.com/phxsql/phxsql/internal/platform/panics"
	"github.com/phxsql/phxsql/internal/proxy/state"
	"github.com/phxsql/phxsql/internal/proxy/statement"
)

// The node that tracks a session's state samples its statements for the rehearsal of an upgrade. This file
// turns commands into samples, and samples.go keeps them.

// maxSampledCommand limits the length of a sampled text, and of its parameters, in bytes.
const maxSampledCommand = 64 << 10

// These are the keys of Sampled.Skipped.
const (
	skipFailed    = "it failed for the client"
	skipLong      = "its text is longer than 64 KiB, or is not known"
	skipSecret    = "it may contain a password or a key"
	skipTemporary = "it may use a temporary table"
	skipSettings  = "the settings of its session are not known"
	skipLimit     = "there were too many different statements at a time"
	skipOpaque    = "its session's TLS or compression passes through the proxy"
	skipUnparsed  = "the proxy could not follow its session on the source server"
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
func (s *session) sampleOpaque(b []byte) {
	switch {
	case s.tap != nil:
		s.confineLocked(func() { s.tap.fromClient(b) })
	case !s.isForwarded():
		s.port.proxy.sampler.skip(skipOpaque)
	}
}

// sample counts the statements of a command that has been answered, and offers each of them as a sample.
func (p *Proxy) sample(e *state.Execution, user string, failed bool) {
	switch {
	case failed: // after a syntax error, even the fingerprint can contain a password
		p.sampler.skip(skipFailed)
		return
	case e.Text == "" || len(e.Text) > maxSampledCommand:
		p.sampler.skip(skipLong)
		return
	}
	var script sqltext.Script
	rewrite.Recognize(&script, e.Text, e.Syntax)
	known := e.KnowsSettings()
	for i := range script.Statements {
		st := &script.Statements[i]
		o := offer{execution: e, statement: st, user: user}
		switch {
		case !st.Certain(): // its fingerprint could contain a part of a string
			p.sampler.skip(skipSettings)
			return
		case mayHaveSecret(st):
			o.skipped = skipSecret
		case !known:
			o.skipped = skipSettings
		case e.Temporary:
			o.skipped = skipTemporary
		}
		p.sampler.add(&o, p.opt.Programs)
		known = known && (i == len(script.Statements)-1 || !changesSettings(st))
	}
}

func isQueryOrDML(verb sqltext.Token) bool {
	return verb.Is("select", "insert", "update", "delete", "replace", "with", "(", "table", "values")
}

// mayHaveSecret reports whether a statement must not leave its session. Queries and DML may mention a column
// named password, whose values are row data like any other.
func mayHaveSecret(st *sqltext.Statement) bool {
	if !isQueryOrDML(st.Verb) {
		assignsVariable := st.Verb.Is("set") && slices.ContainsFunc(st.Tokens(), func(t sqltext.Token) bool { return t.Is("@") })
		return assignsVariable || st.Verb.Is("prepare") || logtext.ClassOf(st) == logtext.Account || logtext.MentionsSecret(st.Text())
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
	skipped   string // why it cannot be a sample
}

// sample copies the execution, and decides what may be done with it.
func (o *offer) sample(programs state.Programs) Sample {
	s := Sample{User: validText(o.user), Settings: o.execution.Settings(), Text: []byte(o.statement.Text()), Prepared: o.execution.Binary}
	parameters, bound := o.execution.Parameters()
	s.Params = append(s.Params, parameters...)
	r := o.repetition(programs)
	if !bound {
		r.Restrict(statement.MustNotExplain, "the values of its parameters are too long, or are not known")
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

func (o *offer) repetition(programs state.Programs) (r statement.Repetition) {
	st := o.statement
	if !isQueryOrDML(st.Verb) {
		r.Restrict(statement.MustNotExplain, "it is neither a query nor DML")
		return r
	}
	r = statement.RepetitionOf(st.Verb, st.Rest, o.execution.Schema)
	if strings.Contains(st.Text(), "/*!") { // a later version executes more of these comments
		mode := st.Mode()
		mode.Version = math.MaxInt32
		lexer := sqltext.NewLexer(st.Text(), mode)
		first := lexer.Next()
		later := statement.RepetitionOf(first, lexer, o.execution.Schema)
		r.Restrict(later.Effects, later.Why)
		r.Names = append(r.Names, later.Names...)
		if first.Text != st.Verb.Text {
			r.Restrict(statement.MustNotExplain, "it begins with a comment that a later version executes")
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
