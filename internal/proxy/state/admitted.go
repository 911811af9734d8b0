package state

import (
	"slices"

	"github.com/phxsql/phxsql/internal/mysql/wire"
	"github.com/phxsql/phxsql/internal/proxy/protocol"
	"github.com/phxsql/phxsql/internal/proxy/statement"
	"github.com/phxsql/phxsql/internal/sql/charset"
	"github.com/phxsql/phxsql/internal/sql/sqltext"
)

// This file describes a command for the checks of package admission.

// Unsupported returns the error for a statement that a cluster cannot execute.
func Unsupported(reason, hint string) error {
	return &wire.Error{Code: wire.CodeNotSupported, State: "42000", Message: "phxsql: " + reason + " (hint: " + hint + ")"}
}

// AddNotice adds a warning to the command's response, unless it is already there.
func (c *Command) AddNotice(text string) {
	if !slices.Contains(c.notices, text) {
		c.notices = append(slices.Clip(c.notices), text)
	}
}

// SessionMode returns the mode in which the server will log the command's statements. For a prepared
// statement, it can differ from Mode.
func (c *Command) SessionMode() sqltext.Mode { return c.session.Mode() }

// MultiStatements reports whether the server accepts several statements in the session's queries.
func (c *Command) MultiStatements() bool { return c.session.multi }

// SetPreparedVariable records the value of the variable in PREPARE ... FROM @variable.
func (c *Command) SetPreparedVariable(text string) { c.preparedVariable = text }

// FailingAfter returns the payload of a query with the given number of bytes of the command's text, and
// then a statement that fails with the given error.
func (c *Command) FailingAfter(length int, e *wire.Error) []byte {
	return slices.Concat(c.payload[:len(c.payload)-len(c.Text)+length], []byte(signalText(e)))
}

// WithText returns the payload of a query with the command's attributes and another text.
func (c *Command) WithText(text string) []byte {
	return slices.Concat(c.payload[:len(c.payload)-len(c.Text)], []byte(text))
}

// AsQuery returns the payload of a COM_QUERY that takes the place of a query or of a COM_STMT_EXECUTE.
func (c *Command) AsQuery(text string) []byte {
	if c.Code() == wire.ComQuery {
		return c.WithText(text)
	}
	return protocol.Query(text, c.session.caps)
}

// ClientCharset returns the character set of the command's text, or nil if it is not known.
func (c *Command) ClientCharset() *charset.Set {
	if c.settings == nil {
		return nil
	}
	return charset.ByName(c.settings.client)
}

// UsesUTF8MB4 reports whether the client and the connection are known to have that character set.
func (c *Command) UsesUTF8MB4() bool {
	return c.settings != nil && c.settings.client == "utf8mb4" && c.settings.connection == "utf8mb4"
}

// Preparation describes a prepared statement of the session.
type Preparation struct {
	Text     string
	Analysis *statement.Analysis
	// InDoubt is set if a stored program may have replaced or deallocated the statement.
	InDoubt bool

	then, now *settings
}

// Executes returns the statement that a COM_STMT_EXECUTE executes, or nil.
func (c *Command) Executes() *Preparation {
	if c.Code() != wire.ComStmtExecute {
		return nil
	}
	return c.preparation(c.prepared)
}

// Named returns the statement that PREPARE has created under a name, or nil.
func (c *Command) Named(name string) *Preparation {
	return c.preparation(c.session.prepared.byName[name])
}

func (c *Command) preparation(p *prepared) *Preparation {
	if p == nil {
		return nil
	}
	return &Preparation{Text: p.text, Analysis: p.analysis, InDoubt: p.existenceUnknown, then: p.settings, now: c.session.settings}
}

// SettingsKnown reports whether the settings at the time of the preparation are known. Only then may the
// other methods be called.
func (p *Preparation) SettingsKnown() bool { return p.then != nil }

// Changed reports whether a system variable has changed since the preparation.
func (p *Preparation) Changed(name string) bool {
	if name == "character_set_client" {
		return p.then.client != "" && p.then.client != p.now.client
	}
	before, _ := p.then.get(name)
	after, _ := p.now.get(name)
	return before != after
}

// SchemaChanged reports whether the session has another default schema than the statement.
func (p *Preparation) SchemaChanged() bool { return p.then.schema != p.now.schema }

// Modes returns the mode at the time of the preparation, and the current one.
func (p *Preparation) Modes() (then, now sqltext.Mode) { return p.then.mode, p.now.mode }
