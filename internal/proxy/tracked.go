package proxy

import (
	"errors"
	"slices"

	"github.com/phxsql/phxsql/internal/mysql/wire"
	"github.com/phxsql/phxsql/internal/platform/socket"
	"github.com/phxsql/phxsql/internal/proxy/admission"
	"github.com/phxsql/phxsql/internal/proxy/protocol"
	"github.com/phxsql/phxsql/internal/proxy/state"
	"github.com/phxsql/phxsql/internal/proxy/statement"
	"github.com/phxsql/phxsql/internal/sql/syntax"
)

// This file has the stages that connect a command with the session's tracked state; see package state.

// describe analyzes the command. It first enables the server's session trackers, if necessary.
func (d *dispatcher) describe() result {
	d.state.Describe(&d.command, d.payload)
	d.observer = &d.command
	var err error
	if d.command.NeedsTracking() {
		err = d.state.Track(d)
		d.state.Describe(&d.command, d.payload)
	}
	statements := d.command.Analysis.Statements
	d.selects = len(statements) == 1 && statements[0].Kind == statement.Select && d.state.KnowsMode()
	return nextUnless(err)
}

// errTooDeep refuses a statement that has no outline, and that some checks would take long to read.
var errTooDeep = failure(wire.CodeUnknown, stateGeneral,
	"the statement has more than 2,000 levels of parentheses (hint: write a long chain of OR or AND without nested parentheses)")

// limitNesting refuses a text that is nested too deeply.
func (d *dispatcher) limitNesting() result {
	if hasText(d.payload[0]) && len(d.payload) > syntax.MaxDepth && syntax.TooDeep(d.textOf(d.payload), d.command.Mode) {
		return refuse(new(errTooDeep))
	}
	return next()
}

// migrateIfDraining moves the session to the next master during a drain. The command is then dispatched
// there.
func (d *dispatcher) migrateIfDraining() result {
	if !d.draining || !protocol.HasResponse(d.command.Code()) || d.command.NeedsThisServer() {
		return next()
	}
	d.draining = false // one attempt is enough, even if a stage restarts the command
	return nextUnless(d.s.migration.handOff())
}

// checkSession refuses the command if a change of master has rolled back its transaction, has moved the
// snapshot that it reads, or has lost its prepared statement.
func (d *dispatcher) checkSession() result {
	programs := d.s.port.proxy.opt.Programs
	if d.state.HasUnsettledLoss() || d.state.HasMovedSnapshot() { // the decision can wait for the catalog of stored programs
		socket.HandOff(d.s.socket)
	}
	if d.command.ReadsLaterCommit(programs) {
		d.s.stages.replay.giveUp(d.s, state.ReplaySnapshot)
		return refuse(&state.RolledBack)
	}
	return nextOrRefuse(d.command.CheckSession(d, programs))
}

// awaitDefinitions lets this node read the session's own CREATE PROCEDURE from the log, so that the later stages
// know what the procedure does.
func (d *dispatcher) awaitDefinitions() result {
	if d.command.FollowsDefinition() {
		socket.HandOff(d.s.socket)
		d.command.AwaitIndirect(d.s.port.proxy.opt.Programs)
	}
	return next()
}

// refuseLostValues refuses a command that may read a value that a change of master has lost. It precedes the stages
// that evaluate the command's expressions.
func (d *dispatcher) refuseLostValues() result {
	return nextOrRefuse(d.command.CheckValues(d, d.s.port.proxy.opt.Programs))
}

// refuseUnreplicable refuses a statement that followers could not reproduce; see package admission.
func (d *dispatcher) refuseUnreplicable() result {
	if d.isLongText() {
		return d.admitLongText()
	}
	err := admission.Check(&d.command, d.script(), d, d.s.port.proxy.opt.Programs)
	if replaced, ok := errors.AsType[*admission.Replaced](err); ok {
		return restart(replaced.Payload)
	}
	return nextOrRefuse(err)
}

// restoreMigratedValues gives the server what the command needs from the session's previous server.
func (d *dispatcher) restoreMigratedValues() result {
	return nextOrRefuse(d.command.RestoreValues(d))
}

// keepDeniedSetting lets the server prepare the client's own SET, if its replacement would be denied.
func (d *dispatcher) keepDeniedSetting() result {
	return nextUnless(d.command.KeepDeniedSetting(d, d.payload))
}

// translate applies the rules of package rewrite, and replaces the ID of a prepared statement with its ID on
// the current server.
func (d *dispatcher) translate() result {
	payload, err := d.command.Send()
	if err != nil {
		return end(err)
	}
	return replace(payload)
}

// addWarnings answers SHOW WARNINGS if the proxy has rows to add to the server's result.
func (d *dispatcher) addWarnings() result {
	rows := d.command.Conditions()
	if len(rows) == 0 {
		return next()
	}
	r, err := d.roundTrip(d.payload, &d.command)
	if err != nil {
		return end(err)
	}
	if r.Err == nil {
		r.Payloads = slices.Insert(r.Payloads, len(r.Payloads)-1, rows...)
	}
	return end(d.respond(r.Packets()))
}
