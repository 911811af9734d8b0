package proxy

import (
	"errors"

	"github.com/phxsql/phxsql/internal/mysql/wire"
	"github.com/phxsql/phxsql/internal/proxy/protocol"
	"github.com/phxsql/phxsql/internal/proxy/state"
)

// This file is the way of a command. The session's role selects a list of stages. Each stage examines
// dispatcher.payload, and returns a result that says how the command goes on.

// stage is one step of a command. It runs in the goroutine that has acquired the dispatcher.
type stage func(*dispatcher) result

// trackedStages are for a session whose state this node tracks. Those that also appear in
// forwardedStages act only if the session's server is this node's; otherwise the master runs them.
var trackedStages = []stage{
	(*dispatcher).describe,
	(*dispatcher).beginRecord,
	(*dispatcher).beginSample,
	(*dispatcher).limitAttempts,
	exceptSelect((*dispatcher).executeAsText),
	(*dispatcher).migrateIfDraining,
	(*dispatcher).applyRules,
	(*dispatcher).runOnFollower,
	(*dispatcher).checkSession,
	exceptSelect((*dispatcher).awaitDefinitions),
	exceptSelect((*dispatcher).refuseUnreplicable),
	(*dispatcher).restoreMigratedValues,
	(*dispatcher).awaitFreshData,
	(*dispatcher).settleGTIDs,
	(*dispatcher).refuseWrites,
	(*dispatcher).announceIndirectKill,
	exceptSelect((*dispatcher).keepDeniedSetting),
	(*dispatcher).intercept,
	exceptSelect((*dispatcher).substitutePrepare),
	(*dispatcher).consultGuard,
	(*dispatcher).translate,
	exceptSelect((*dispatcher).addWarnings),
	exceptSelect((*dispatcher).editRows),
	exceptSelect((*dispatcher).setGlobals),
	(*dispatcher).bindVariables,
	(*dispatcher).limitTransaction,
	exceptSelect((*dispatcher).watchTableLocks),
	(*dispatcher).send,
}

// forwardedStages are for a session whose state another member tracks.
var forwardedStages = []stage{
	(*dispatcher).answerMember,
	(*dispatcher).rememberPrepared,
	(*dispatcher).intercept,
	(*dispatcher).consultGuard,
	(*dispatcher).setGlobals,
	(*dispatcher).bindVariables,
	(*dispatcher).limitTransaction,
	(*dispatcher).watchTableLocks,
	(*dispatcher).send,
}

// exceptSelect marks a stage that never acts on a command that executes a single SELECT. Not calling it saves
// CPU time, because its code has usually left the processor's cache since the last command.
func exceptSelect(run stage) stage {
	return func(d *dispatcher) result {
		if d.selects {
			return next()
		}
		return run(d)
	}
}

// stagesOf has the stages of each role.
var stagesOf = [...][]stage{
	roleClient:        trackedStages,
	roleForwardedRead: trackedStages,
	roleForwardedOld:  trackedStages,
	roleForwarded:     forwardedStages,
	roleReadRelay:     {(*dispatcher).send},
	roleLink:          {(*dispatcher).advanceLink, (*dispatcher).rememberPrepared, (*dispatcher).sendForLink},
}

// stageStates holds what the stages remember about a session. Each part belongs to the file of its stage.
type stageStates struct {
	recognizer   recognizer
	record       commandRecord
	sample       *state.Execution // nil unless the current command is sampled; the session's mu guards it
	rules        ruleState
	reads        readPolicy
	gtids        gtidState
	interception interception
	tableLocks   tableLockState
	guard        guardState
	bound        boundStatements
	size         sizeState
	link         linkState
}

// resetStages is called after a login or COM_CHANGE_USER. The caller holds mu.
func (d *dispatcher) resetStages() {
	d.s.stages.reads = readPolicy{}
	d.s.split.dropLink()
	d.resetVariables()
}

// commandEnded is called when the current command has been answered, or will not be answered by the
// current server. The caller holds mu.
func (d *dispatcher) commandEnded() {
	d.s.stages.guard.commandEnded()
	d.s.stages.sample = nil
	d.settleRollback()
	d.endMasterRead()
	d.endRules()
}

// result is what a stage has decided. The zero value passes the command to the next stage.
type result struct {
	action  action
	payload []byte      // for actionReplace and actionRestart
	refusal *wire.Error // for actionRefuse
	err     error       // for actionEnd
}

type action uint8

const (
	actionContinue action = iota
	actionReplace
	actionRestart
	actionRefuse
	actionEnd
)

// next passes the command to the next stage.
func next() result { return result{} }

// replace passes another payload to the next stage. If the server is lost, the client's own command is
// dispatched again.
func replace(payload []byte) result { return result{action: actionReplace, payload: payload} }

// restart dispatches another payload from the first stage on, as if the client had sent it.
func restart(payload []byte) result { return result{action: actionRestart, payload: payload} }

// refuse answers the command with an error.
func refuse(e *wire.Error) result { return result{action: actionRefuse, refusal: e} }

// end says that the command has been answered or sent to the server, unless there is an error. After
// errDetached, the command is dispatched again on the next server. Any other error ends the session.
func end(err error) result { return result{action: actionEnd, err: err} }

// nextUnless continues if there is no error, and otherwise is like end.
func nextUnless(err error) result {
	if err != nil {
		return end(err)
	}
	return next()
}

// nextOrRefuse is like nextUnless, but takes a *wire.Error as a refusal.
func nextOrRefuse(err error) result {
	if refusal, ok := errors.AsType[*wire.Error](err); ok {
		return refuse(refusal)
	}
	return nextUnless(err)
}

// dispatch passes dispatcher.packet through the stages, which forward it to the server or answer it. If
// dispatch returns errDetached, the command was neither forwarded nor answered.
func (d *dispatcher) dispatch() error {
	for {
		r := d.runStages()
		d.s.stages.recognizer.forgetCommand()
		d.payload, d.observer = nil, nil
		d.selects = false
		switch r.action {
		case actionRestart:
			d.packet = wire.AppendPacket(nil, d.packet[3], r.payload)
		case actionRefuse:
			return d.refuseCommand(r.refusal)
		default:
			return r.err
		}
	}
}

// runStages returns the first result that does not lead to the next stage. The last stage of each list
// has no other kind.
func (d *dispatcher) runStages() result {
	d.payload = d.packet[wire.HeaderSize:]
	stages := stagesOf[d.role]
	if len(d.payload) == 0 || d.s.handshake.Phase == protocol.PhaseOpaque { // only the server can make sense of it
		return d.send()
	}
	for _, run := range stages {
		switch r := run(d); r.action {
		case actionContinue:
		case actionReplace:
			if d.s.stages.recognizer.replaced(d.payload, r.payload) {
				d.selects = false
			}
			d.payload = r.payload
		default:
			return r
		}
	}
	panic("proxy: no stage has sent or answered the command")
}
