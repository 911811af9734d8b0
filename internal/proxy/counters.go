package proxy

import (
	"context"
	"slices"
	"strings"

	"github.com/phxsql/phxsql/internal/mysql/wire"
	"github.com/phxsql/phxsql/internal/proxy/programs"
	"github.com/phxsql/phxsql/internal/sql/sqltext"
)

// Counters carries AUTO_INCREMENT counters from one master to the next.
type Counters interface {
	// Note is called for each command that may insert rows on the local server. The schema is the
	// default one, or "" if that is not known. Note must be cheap, and must not keep its arguments.
	Note(script *sqltext.Script, schema string)
	// Restore is called at the end of a recovery phase, while the other clients still wait.
	Restore(context.Context)
}

// selectedSchemas lists the default schemas that a forwarded session has selected since its login.
// The proxy does not track such a session's state, so any of them can apply: a selection may have
// failed, and a prepared statement keeps the schema of its preparation.
type selectedSchemas []string

// maxSelectedSchemas limits selectedSchemas. At the limit, the schema counts as not known.
const maxSelectedSchemas = 8

func (s *selectedSchemas) add(schema string) {
	switch {
	case slices.Contains(*s, ""), slices.Contains(*s, schema):
	case len(*s) == maxSelectedSchemas:
		*s = selectedSchemas{""}
	default:
		*s = append(*s, strings.Clone(schema))
	}
}

// noteInserts is the stage that shows a command to Options.Counters.
func (d *dispatcher) noteInserts() result {
	s, opt := d.s, &d.s.port.proxy.opt
	if opt.Counters == nil || !s.port.rw || s.target.Kind != RouteLocal {
		return next()
	}
	selected, code := &s.stages.schemas, d.payload[0]
	if code == wire.ComInitDB {
		selected.add(string(d.payload[1:]))
	}
	if code != wire.ComQuery && code != wire.ComStmtExecute {
		return next()
	}
	if d.selects && opt.Programs.Index().Queried()&programs.InsertsRows == 0 {
		return next()
	}
	script := d.script()
	if d.role.tracksState() {
		opt.Counters.Note(script, d.command.Schema)
		return next()
	}
	if s.handshake.Schema != "" || len(*selected) == 0 {
		opt.Counters.Note(script, s.handshake.Schema)
	}
	for _, schema := range *selected {
		opt.Counters.Note(script, schema)
	}
	for i := range script.Statements {
		if use := &script.Statements[i]; use.Verb.Is("use") {
			selected.add(use.Head(2).At(1).Value())
		}
	}
	return next()
}
