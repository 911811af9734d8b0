package proxy

import (
	"cmp"
	"slices"

	"github.com/phxsql/phxsql/internal/proxy/outcome"
	"github.com/phxsql/phxsql/internal/proxy/protocol"
	"github.com/phxsql/phxsql/internal/proxy/statement"
	"github.com/phxsql/phxsql/internal/sql/sqltext"
)

// decideCall is like migration.decide, for a CALL outside a transaction that has committed once. If that must have been
// the procedure's last statement, the response has that statement's row count.
func (m *migration) decideCall(call *outcome.Statement) (outcome.Verdict, protocol.Result, error) {
	final, schema := m.finalCommit()
	if final.Text == "" {
		return outcome.Partial, protocol.Result{}, nil
	}
	last := &outcome.Statement{
		Text: final.Text, Mode: final.Mode, Schema: schema,
		Analysis: new(statement.Analysis), FoundRows: call.FoundRows, Chains: call.Chains, Stored: true,
	}
	last.Analysis.Analyze(last.Text, last.Mode, false)
	done, err := m.findCommits(last)
	verdict, result := outcome.Decide(last, done)
	return verdict, protocol.Result{AffectedRows: result.AffectedRows}, err
}

// finalCommit describes the procedure of the interrupted CALL. The result is empty if its definition at that time is
// not certain, or if an argument may have run a stored function.
func (m *migration) finalCommit() (final statement.FinalCommit, schema string) {
	opt, c := &m.s.port.proxy.opt, &m.s.dispatcher.command
	t := sqltext.Tokenize(c.Text, c.Mode)
	schema, name, arguments := t.QualifiedName(1)
	schema = cmp.Or(schema, c.Schema)
	if opt.Recovery == nil || t.Find(arguments+1, "(") >= 0 || c.AwaitIndirect(opt.Programs)&statement.RunsDynamicSQL != 0 {
		return final, schema
	}
	names := []statement.Name{statement.NameOf(name), statement.NameOf(schema)}
	var candidates []statement.FinalCommit
	for _, in := range opt.Programs.Inputs(names) {
		if cmp.Or(in.Schema, schema) == schema && in.Procedure == t.At(arguments-1).Lower() { // a recent definition has no schema yet
			candidates = append(candidates, in.FinalCommit)
		}
	}
	if len(slices.Compact(candidates)) == 1 && !opt.Recovery.RedefinedAfter(names, m.s.interruption().lost.After) {
		final = candidates[0]
	}
	return final, schema
}
