package state

import (
	"slices"
	"strings"

	"github.com/phxsql/phxsql/internal/mysql/charset"
	"github.com/phxsql/phxsql/internal/mysql/rewrite"
	"github.com/phxsql/phxsql/internal/mysql/sqltext"
	"github.com/phxsql/phxsql/internal/mysql/wire"
	"github.com/phxsql/phxsql/internal/proxy/statement"
)

// SubstitutePrepare lets the caller replace the SQL text in each PREPARE statement of the command.
// It must be called after Admit. The function substitute receives the original text, and returns
// its replacement, or "" to keep the original. The session records the replacement, so a migration
// also prepares the replacement.
func (c *Command) SubstitutePrepare(substitute func(text []byte) string) error {
	if c.Code() != wire.ComQuery || !c.Analysis.Has(statement.Prepare) {
		return nil
	}
	e := sqltext.Editor{Text: c.Text}
	for i, s := range rewrite.Split(sqltext.Tokenize(c.Text, c.Mode)) {
		switch source := s.From(3); {
		case !s.Is(0, "prepare") || !s.Is(2, "from"):
		case len(source) == 1 && source[0].Kind == sqltext.String:
			if text := substitute([]byte(source[0].Value())); text != "" {
				e.Replace(source, c.Mode.Text(text))
			}
		case i == 0 && len(source) == 2:
			text := substitute([]byte(c.preparedVariable))
			// The new text is sent as a string literal, which the server reads in the client's
			// character set. A non-ASCII text therefore requires a UTF-8 client.
			if !charset.IsASCII(text) && (c.settings == nil || !strings.HasPrefix(c.settings.client, "utf8")) {
				return unreplicable("this text reads a variable of the cluster and is not ASCII, so it cannot be prepared from a user variable",
					"use a literal")
			}
			if text != "" {
				e.Replace(source, c.Mode.Text(text))
			}
		}
	}
	text, head := e.String(), c.payload[:len(c.payload)-len(c.Text)]
	if text != c.Text && len(head)+len(text) < wire.MaxPayload {
		c.Text, c.payload = text, slices.Concat(head, []byte(text))
		c.analyzeQuery()
	}
	return nil
}
