package state

import (
	"cmp"
	"slices"
	"strings"

	"github.com/phxsql/phxsql/internal/mysql/rewrite"
	"github.com/phxsql/phxsql/internal/mysql/wire"
	"github.com/phxsql/phxsql/internal/proxy/protocol"
	"github.com/phxsql/phxsql/internal/proxy/statement"
	"github.com/phxsql/phxsql/internal/sql/charset"
	"github.com/phxsql/phxsql/internal/sql/sqltext"
)

// SubstitutePrepare lets the caller replace the SQL text in each PREPARE statement of the command.
// It must be called after admission.Check. The function substitute receives the original text, and returns
// its replacement, or "" to keep the original. The session records the replacement, so a migration
// also prepares the replacement.
func (c *Command) SubstitutePrepare(substitute func(*sqltext.Script) (string, error)) error {
	if c.Code() != wire.ComQuery || !c.Analysis.Has(statement.Prepare) {
		return nil
	}
	e := sqltext.Editor{Text: c.Text}
	for i, s := range rewrite.ScriptOf(c.Text, c.Mode).Statements {
		t := s.Head(6)
		source := t.From(3)
		literal := len(source) == 1 && source[0].Kind == sqltext.String
		original := c.preparedVariable
		if literal {
			original = source[0].Value()
		}
		if !t.Is(0, "prepare") || !t.Is(2, "from") || (!literal && (i > 0 || len(source) != 2)) {
			continue
		}
		text, err := substitute(rewrite.ScriptOf(original, s.Mode()))
		if err != nil {
			return err
		}
		// The new text is sent as a string literal, which the server reads in the client's
		// character set. A non-ASCII text from a variable therefore requires a UTF-8 client.
		if !literal && !charset.IsASCII(text) && (c.settings == nil || !strings.HasPrefix(c.settings.client, "utf8")) {
			return Unsupported("this text reads a variable of the cluster and is not ASCII, so it cannot be prepared from a user variable",
				"use a literal")
		}
		if text != "" {
			e.Replace(source, s.Mode().Text(text))
		}
	}
	text, head := e.String(), c.payload[:len(c.payload)-len(c.Text)]
	if text != c.Text && len(head)+len(text) < wire.MaxPayload {
		c.Text, c.payload = text, slices.Concat(head, []byte(text))
		c.analyzeQuery()
	}
	return nil
}

// KeepDeniedSetting undoes the rewriting of a SET statement that the command prepares, if the account may not
// call the procedure that replaces it. MySQL denies that SET at its execution, but the call already at its
// preparation. The argument is the payload that was passed to Describe.
func (c *Command) KeepDeniedSetting(conn Conn, original []byte) error {
	if len(c.notices) == 0 {
		return nil
	}
	text := string(c.payload[1:])
	if c.Code() == wire.ComQuery && c.Analysis.Kind() == statement.Prepare {
		text = c.Analysis.Statements[0].Source.Value
	} else if c.Code() != wire.ComStmtPrepare {
		return nil
	}
	if !strings.HasPrefix(text, "CALL mysql."+rewrite.SetProcedure("")) {
		return nil
	}
	in := c.Inspect(conn)
	denial, err := in.TryPrepare(text)
	if err := cmp.Or(UnlessRefused(err), in.Restore()); err != nil || denial == nil || denial.Code != wire.CodeRoutineAccessDenied {
		return err
	}
	c.payload, c.notices = original, nil
	if at, _ := protocol.ArgumentOffset(original, c.session.caps); c.Code() == wire.ComQuery && at > 0 {
		c.Text = string(original[at:])
		c.analyzeQuery()
	}
	return nil
}
