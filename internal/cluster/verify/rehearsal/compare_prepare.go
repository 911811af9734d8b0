package rehearsal

import (
	"fmt"
	"strings"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/mysql/defects"
	"github.com/phxsql/phxsql/internal/mysql/wire"
	"github.com/phxsql/phxsql/internal/sql/sqltext"
)

// prepare checks a statement that has not run as it is. Both servers prepare it, and the table of defects stands in
// for its execution.
func (c *sampleCheck) prepare() (err error) {
	if ok, err := c.adopt(); !ok {
		return err
	}
	c.tokens = sqltext.Tokenize(string(c.Text), c.mode)
	var got both[*response]
	if got.baseline, err = c.round.baseline.prepareOnly(string(c.Text)); err != nil {
		return fmt.Errorf("prepare a statement on the baseline: %w", err)
	}
	if got.candidate, err = c.round.candidate.prepareOnly(string(c.Text)); err != nil {
		return fmt.Errorf("prepare a statement on the candidate: %w", err)
	}
	if c.isPrepared(got) && c.depth == api.DepthUnchecked {
		c.depth = api.DepthPrepared
	}
	if got.baseline.ok() && got.candidate.ok() {
		c.compareWarnings(got)
	}
	return c.searchDefects()
}

// isPrepared judges the responses to a statement that has succeeded for a client. The baseline can still refuse it,
// for lack of a temporary table or a privilege, but only after it has parsed it.
func (c *sampleCheck) isPrepared(got both[*response]) bool {
	old, now := got.baseline.code(), got.candidate.code()
	switch {
	case old == 0 || now == 0 || got.candidate.obstacle() == whyLocked:
		return c.succeeded(got, "the statement")
	case now == wire.CodeSyntax && old != now:
		c.noteError(got.candidate, "the statement")
	case old != now:
		c.leaveOpen(fmt.Sprintf("it fails with error %d on the baseline, and with error %d on the candidate", old, now))
	case now != wire.CodeSyntax && c.tokens.Is(0, "create", "alter", "drop", "rename", "truncate", "grant", "revoke", "set"):
		return true // its own effect can be the obstacle, and preparing it would check little more than the syntax
	case c.Why == "":
		c.leaveOpen(fmt.Sprintf("both servers refuse it with error %d", now))
	default:
		c.leaveOpen(fmt.Sprintf("%s, and both servers refuse it with error %d", c.Why, now))
	}
	return false
}

// searchDefects notes the known changes that affect a statement, unless a server has already shown their effect.
func (c *sampleCheck) searchDefects() (err error) {
	if summaryOfError(c.differences) != "" {
		return nil
	}
	ran := depthRank(c.depth) >= depthRank(api.DepthRun) && !c.ranInPart
	var columns map[string][]string
	s := defects.Statement{Tokens: c.tokens, Mode: c.mode, From: c.round.baseline.version, To: c.round.candidate.version}
	s.ColumnTypes = func(name string) []string {
		if columns == nil && !ran {
			columns, err = c.round.baseline.columnTypes(ownTraits(c.tokens, false).names)
		}
		return columns[strings.ToLower(name)]
	}
	for _, m := range s.Find() {
		if ran && m.Name != defects.IgnoredSubqueries { // that change depends on rows which the snapshot may lack
			continue
		}
		if !m.Possible || (m.Name == defects.IgnoredSubqueries && c.baselineError == codeSubqueryRows) {
			c.differs(api.DiffersByDefect, m.String()+"; remedy: "+m.Remedy, both[string]{})
			break
		}
		c.leaveOpen("a known change may affect it: " + m.String())
	}
	return err
}
