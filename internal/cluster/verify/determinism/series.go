package determinism

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/phxsql/phxsql/internal/mysql/defects"
	"github.com/phxsql/phxsql/internal/mysql/sqladmin"
	"github.com/phxsql/phxsql/internal/mysql/table"
	"github.com/phxsql/phxsql/internal/proxy"
	"github.com/phxsql/phxsql/internal/sql/sqltext"
)

// During an upgrade, a follower can run a later MySQL series than the master. A statement that it cannot apply would
// stop it for good, because it can clone only a member of its own series.

// loggedVerbs begin the statements that the binary log records as text. SET does so only for accounts.
var loggedVerbs = []string{"create", "alter", "drop", "rename", "truncate", "grant", "revoke", "analyze", "optimize", "repair", "flush"}

// concernsLaterSeries reports whether a member runs a later series, and may have to parse a part of the command.
func (m *Master) concernsLaterSeries(recognized *sqltext.Script) bool {
	for i := range recognized.Statements {
		if m.o.Releases != nil && mayBeLoggedAsText(&recognized.Statements[i]) {
			_, later := m.o.Releases()
			return later != ""
		}
	}
	return false
}

// admitForLaterSeries refuses a command that a member with a later series could not apply, as far as the table of
// defects knows.
func (m *Master) admitForLaterSeries(ctx context.Context, c *proxy.GuardedCommand, s script) error {
	if !m.concernsLaterSeries(c.Script) {
		return nil
	}
	own, later := m.o.Releases()
	parts, err := m.partsThatMayRun(ctx, c, s)
	if err != nil {
		return refusal(err.Error())
	}
	for _, p := range parts {
		if !p.inProgram && !isLoggedAsText(p.Tokens) {
			continue
		}
		if match, found := (defects.Statement{Tokens: p.Tokens, Mode: p.mode, From: own, To: later}).Unappliable(); found {
			return refusalForSeries(later, match.String(), match.Remedy)
		}
		if err := m.admitAccounts(ctx, p.Tokens, later); err != nil {
			return err
		}
	}
	return nil
}

func refusalForSeries(later, reason, remedy string) error {
	return refusal(fmt.Sprintf("a member already runs MySQL %s, and could not replicate this statement: %s (hint: %s)", later, reason, remedy))
}

func mayBeLoggedAsText(s *sqltext.Statement) bool {
	if s.Verb.Is(plainVerbs...) {
		return false
	}
	if s.Verb.Is("set") {
		rest := s.Rest
		return rest.Next().Is("password", "default")
	}
	return s.Verb.Is("call", "prepare") || s.Verb.Is(loggedVerbs...)
}

func isLoggedAsText(t sqltext.Tokens) bool {
	return t.Is(0, loggedVerbs...) || (t.Is(0, "set") && t.Is(1, "password", "default"))
}

// partsThatMayRun returns the statements of a command and of the procedures that it calls. If one of them is a
// PREPARE, their literals and the prepared variable count as statements too.
func (m *Master) partsThatMayRun(ctx context.Context, c *proxy.GuardedCommand, s script) ([]part, error) {
	parts := partsOf(c.Script)
	called, err := m.called(ctx, c.Session, s)
	if err != nil {
		return nil, err
	}
	for _, procedure := range called {
		for _, t := range simpleStatements(storedOutline(procedure.Text)) {
			parts = append(parts, part{Tokens: t, mode: storedMode(procedure.Text)})
		}
	}
	if !runsDynamicSQL(called) && !slices.ContainsFunc(parts, func(p part) bool { return p.Is(0, "prepare") }) {
		return parts, nil
	}
	var texts []string
	if t := parts[0]; t.Is(0, "prepare") && t.Is(3, "@") {
		text, err := sqladmin.SessionsOf(m.o.Server.DB()).UserVariable(ctx, c.Connection, strings.ToLower(t.At(4).Value()))
		if err != nil {
			return nil, err
		}
		texts = append(texts, text)
	}
	for _, p := range parts {
		for _, t := range p.Tokens {
			if isQuoted(t) {
				texts = append(texts, t.Value())
			}
		}
	}
	for _, text := range texts {
		parts = append(parts, partsOf(stored(text))...)
	}
	return parts, nil
}

// admitAccounts refuses a change of an account that keeps a plugin which the later series lacks.
func (m *Master) admitAccounts(ctx context.Context, t sqltext.Tokens, later string) error {
	var accounts sqltext.Tokens
	switch {
	case t.Is(0, "grant"):
		accounts = t.From(t.Find(0, "to") + 1)
	case t.Match(0, "alter", "user"):
		accounts = t.From(t.SkipIfExists(2))
	case t.Match(0, "set", "password", "for"):
		accounts = t.From(3)
	default:
		return nil
	}
	for _, a := range accounts.Split(",") {
		if at := a.Find(0, "identified"); at >= 0 && a.Is(at+1, "with") {
			continue
		}
		host := "%"
		if a.Is(1, "@") {
			host = strings.ToLower(a.At(2).Value())
		}
		found, err := table.Strings(ctx, m.o.Server.DB(), fmt.Sprintf(
			"SELECT 1 FROM mysql.user WHERE HEX(user) = '%X' AND HEX(host) = '%X' AND plugin = '%s'", a.At(0).Value(), host, defects.RemovedPlugin))
		if err != nil {
			return refusal("read the account: " + err.Error())
		}
		if len(found) > 0 {
			return refusalForSeries(later, "the account has "+defects.RemovedPlugin, "first run ALTER USER ... IDENTIFIED WITH caching_sha2_password")
		}
	}
	return nil
}
