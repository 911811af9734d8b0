package state

import (
	"context"
	"slices"

	"github.com/phxsql/phxsql/internal/mysql/rewrite"
	"github.com/phxsql/phxsql/internal/proxy/statement"
	"github.com/phxsql/phxsql/internal/sql/sqltext"
)

// Some values of a session follow from an earlier statement and the definitions of its objects. Examining each statement
// would be too slow, so the session keeps the text, and examines it only if the server is lost.

// maxKept is the number of bytes that a session keeps for one value.
const maxKept = 16 << 10

// Redefinitions reports the DDL in the replicated log.
type Redefinitions interface {
	// RedefinedAfter reports whether DDL after a log position may have changed an object with one of the names.
	RedefinedAfter(names []statement.Name, position uint64) bool
}

// FollowLog makes the session use the log until the next call of LoggedIn. With nil, it derives no value from definitions.
func (s *Session) FollowLog(log Redefinitions) { s.log = log }

// Sending is called before each command of the client, with a log position that is already chosen.
func (s *Session) Sending(position uint64) { s.sentAt = position }

// keptStatement is a statement that a server has executed.
type keptStatement struct {
	text         string // that of the whole command
	index, count int    // its place among the command's statements
	mode         sqltext.Mode
	schema       string
	position     uint64 // it has run with the definitions of this log position, or with later ones
}

// keep describes the command's next statement that is not recorded yet. It returns false if its default schema is in doubt.
func (c *Command) keep() (keptStatement, bool) {
	s := c.session
	k := keptStatement{c.Text, c.recorded, len(c.Analysis.Statements), c.Mode, c.Schema, s.sentAt}
	sameSchema := c.recorded == 0 || (c.settings != nil && c.settings.schema == c.Schema)
	return k, s.log != nil && sameSchema && !s.trackers.staleSchema
}

// parse returns nil unless the statement's tokens are certain.
func (k *keptStatement) parse() *sqltext.Statement {
	all := rewrite.ScriptOf(k.text, k.mode).Statements
	if len(all) != k.count || slices.ContainsFunc(all[:k.index+1], func(s sqltext.Statement) bool { return !s.Certain() }) {
		return nil
	}
	return &all[k.index]
}

// awaitCatalog waits until the catalog and Session.log have all committed definitions. It returns the effects of
// the programs that the session may have run on its current server.
func (s *Session) awaitCatalog(programs Programs) (statement.Effects, bool) {
	ctx, cancel := context.WithTimeout(context.Background(), catalogLimit)
	defer cancel()
	if _, err := programs.EffectsSince(ctx, &s.usage.names, s.usage.since); err != nil {
		return 0, false
	}
	effects, err := s.usage.effects(known(programs))
	return effects, err == nil
}
