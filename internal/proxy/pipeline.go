package proxy

import (
	"errors"
	"sync/atomic"
	"time"

	"github.com/phxsql/phxsql/internal/mysql/wire"
	"github.com/phxsql/phxsql/internal/proxy/protocol"
)

// This file lists the way of a command, in both directions. The session's role selects a list of stages. Each
// stage examines dispatcher.payload, and returns a result that says how the command goes on. The response
// passes the filters, and the observers learn of its end; see response.go.

// stage is one step of a command. It runs in the goroutine that has acquired the dispatcher.
type stage struct {
	on commandOrigins
	// exceptSelect marks a stage that never acts on a command that executes a single SELECT. Not calling it saves
	// CPU time, because its code has usually left the processor's cache since the last command.
	exceptSelect bool
	run          func(*dispatcher) result
}

// commandOrigins is a set of the reasons for which a command is dispatched.
type commandOrigins uint8

const (
	fromClient    commandOrigins = 1 << iota
	afterWait                    // the client's command has waited for a server or a switchover, or its server was lost
	withoutServer                // the client's session is between two servers
	fromProxy                    // the client is not waiting for the response

	ofClient  = fromClient | afterWait
	anyOrigin = ofClient | fromProxy
)

// trackedStages are for a session whose state this node tracks. Those that also appear in
// forwardedStages act only if the session's server is this node's; otherwise the master runs them.
var trackedStages = []stage{
	{on: anyOrigin, run: (*dispatcher).describe},
	{on: anyOrigin, run: (*dispatcher).awaitRecovery},
	{on: ofClient, run: (*dispatcher).noteNamedLocks},
	{on: ofClient, run: func(d *dispatcher) result { return d.s.stages.replay.begin(d) }},
	{on: ofClient, run: func(d *dispatcher) result { return d.s.stages.record.begin(d) }},
	{on: ofClient, run: func(d *dispatcher) result { return d.s.stages.sample.begin(d) }},
	{on: fromClient, run: (*dispatcher).limitNesting},
	{on: afterWait, run: (*dispatcher).reviewCommand},
	{on: afterWait, run: (*dispatcher).limitAttempts},
	{on: anyOrigin, exceptSelect: true, run: (*dispatcher).executeAsText},
	{on: ofClient, run: (*dispatcher).migrateIfDraining},
	{on: ofClient, run: (*dispatcher).postponeLongOperation},
	{on: ofClient, run: func(d *dispatcher) result { return nextOrRefuse(d.s.stages.rules.admit(d)) }},
	{on: fromClient, run: (*dispatcher).summarizeNames},
	{on: ofClient, run: (*dispatcher).runOnFollower},
	{on: anyOrigin, run: (*dispatcher).checkSession},
	{on: anyOrigin, exceptSelect: true, run: (*dispatcher).awaitDefinitions},
	{on: anyOrigin, run: (*dispatcher).refuseLostValues},
	{on: ofClient, run: (*dispatcher).saveVariables},
	{on: anyOrigin, exceptSelect: true, run: (*dispatcher).refuseUnreplicable},
	{on: anyOrigin, run: (*dispatcher).restoreMigratedValues},
	{on: anyOrigin, run: (*dispatcher).awaitFreshData},
	{on: anyOrigin, run: (*dispatcher).settleGTIDs},
	{on: anyOrigin, run: (*dispatcher).refuseWrites},
	{on: ofClient, exceptSelect: true, run: (*dispatcher).awaitEarlierCommands},
	{on: ofClient, exceptSelect: true, run: (*dispatcher).reviewCommand}, // some of the following stages execute the command
	{on: anyOrigin, run: (*dispatcher).announceIndirectKill},
	{on: anyOrigin, exceptSelect: true, run: (*dispatcher).keepDeniedSetting},
	{on: anyOrigin, run: (*dispatcher).intercept},
	{on: anyOrigin, exceptSelect: true, run: (*dispatcher).substitutePrepare},
	{on: anyOrigin, run: (*dispatcher).guardSearches},
	{on: anyOrigin, run: (*dispatcher).consultGuard},
	{on: anyOrigin, run: (*dispatcher).noteInserts},
	{on: anyOrigin, run: (*dispatcher).translate},
	{on: afterWait, run: (*dispatcher).confirmRelease},
	{on: anyOrigin, exceptSelect: true, run: (*dispatcher).addWarnings},
	{on: anyOrigin, exceptSelect: true, run: (*dispatcher).editRows},
	{on: anyOrigin, exceptSelect: true, run: (*dispatcher).setGlobals},
	{on: anyOrigin, run: (*dispatcher).bindVariables},
	{on: anyOrigin, run: (*dispatcher).limitTransaction},
	{on: ofClient, run: (*dispatcher).reviewCommand},
	{on: anyOrigin, exceptSelect: true, run: (*dispatcher).watchTableLocks},
	{on: anyOrigin, run: (*dispatcher).send},
}

// detachedStages are for the origin withoutServer. They answer the few commands that must not wait for the next master.
var detachedStages = []stage{
	{on: withoutServer, run: (*dispatcher).describeWithoutServer},
	{on: withoutServer, run: func(d *dispatcher) result { return d.s.stages.record.begin(d) }},
	{on: withoutServer, run: (*dispatcher).reviewWithoutServer},
	{on: withoutServer, run: (*dispatcher).killWithoutServer},
	{on: withoutServer, run: func(*dispatcher) result { return end(errDetached) }},
}

// forwardedStages are for a session whose state another member tracks.
var forwardedStages = []stage{
	{on: anyOrigin, run: (*dispatcher).answerMember},
	{on: anyOrigin, run: (*dispatcher).awaitRecovery},
	{on: anyOrigin, run: (*dispatcher).noteNamedLocks},
	{on: anyOrigin, run: (*dispatcher).rememberPrepared},
	{on: anyOrigin, run: (*dispatcher).intercept},
	{on: anyOrigin, run: (*dispatcher).guardSearches},
	{on: anyOrigin, run: (*dispatcher).consultGuard},
	{on: anyOrigin, run: (*dispatcher).noteInserts},
	{on: anyOrigin, run: (*dispatcher).setGlobals},
	{on: anyOrigin, run: (*dispatcher).bindVariables},
	{on: anyOrigin, run: (*dispatcher).limitTransaction},
	{on: anyOrigin, run: (*dispatcher).reviewCommand},
	{on: anyOrigin, run: (*dispatcher).watchTableLocks},
	{on: anyOrigin, run: (*dispatcher).send},
}

// linkStages are for the queries of another member's splitting port.
var linkStages = []stage{
	{on: anyOrigin, run: (*dispatcher).advanceLink},
	{on: anyOrigin, run: (*dispatcher).rememberPrepared},
	{on: anyOrigin, run: (*dispatcher).guardSearches},
	{on: anyOrigin, run: (*dispatcher).sendForLink},
}

// stagesOf has the stages of each role.
var stagesOf = [...][]stage{
	roleClient:        trackedStages,
	roleForwardedRead: trackedStages,
	roleForwarded:     forwardedStages,
	roleReadRelay:     {{on: anyOrigin, run: (*dispatcher).send}},
	roleLink:          linkStages,
}

// filters see the server's bytes after the protocol's state machines.
var filters = []filter{
	(*session).relayResponse,
	(*session).withholdIntercepted,
	(*session).divertResponse,
	(*session).showPackets,
	(*session).frameRead,
}

// observers learn of the end of each command. serverObservers discard what was valid only for the server that a
// session has left. Both are assigned in init, because their functions can lead to another command.
var (
	observers       []observer
	serverObservers []func(*session)
)

func init() {
	observers = []observer{
		{on: finalCauses, ended: func(s *session, e commandEnd) { s.stages.record.end(s, e) }},
		{on: attemptCauses, ended: func(s *session, e commandEnd) { s.stages.sample.end(s, e) }},
		{on: responded | needsNoResponse, ended: func(s *session, e commandEnd) { s.stages.replay.end(s, e) }},
		{on: responded, ended: (*session).settleRelease},
		{on: serverResponded, ended: (*session).settleTableLocks},
		{on: responded, ended: func(s *session, e commandEnd) { s.stages.reads.scope.end(s, e.response) }},
		{on: serverResponded, ended: (*session).noteUnknownState},
		{on: attemptCauses, ended: func(s *session, _ commandEnd) { s.stages.guard.commandEnded() }},
		{on: attemptCauses, ended: func(s *session, _ commandEnd) { s.dispatcher.settleRollback() }},
		{on: attemptCauses, ended: func(s *session, _ commandEnd) { s.dispatcher.endMasterRead() }},
		{on: attemptCauses, ended: func(s *session, _ commandEnd) { s.stages.rules.end(s) }},
		{on: serverResponded | loginSucceeded, ended: func(s *session, _ commandEnd) { s.drainer.responded() }},
		{on: serverResponded | loginSucceeded, ended: func(s *session, _ commandEnd) { s.leaveWithResponse() }},
	}
	serverObservers = []func(*session){
		func(s *session) { s.drainer.detached() },
		(*session).withdrawClaim,
		func(s *session) { s.migration.claim.leaveQueue() },
		func(s *session) { s.stages.replay.leftServer(s) },
		func(s *session) { s.kill.listed = false },
		func(s *session) { s.split.dropLink() },
		func(s *session) { s.port.proxy.tableLocks.release(s) },
		func(s *session) { release(&s.stages.rules.permits.lent) },
	}
}

// stageStates holds what the stages remember about a session. Each part belongs to the file of its stage.
type stageStates struct {
	recognizer   recognizer
	schemas      selectedSchemas
	record       commandRecord
	sample       commandSample
	rules        ruleState
	reads        readPolicy
	login        loginAge
	unconfirmed  atomic.Bool // the current command is a fresh read; see confirmFreshRead
	gtids        gtidState
	interception interception
	stream       streamState
	tableLocks   tableLockState
	guard        guardState
	bound        boundStatements
	size         sizeState
	link         linkState
	replay       replayState
	holding      holding
	opening      opening
	upkeep       upkeep
	idle         *time.Timer                   // see askIfIdle
	claiming     atomic.Pointer[recoveryPhase] // set on the master while the session makes a claim
}

// resetStages is called after a login or COM_CHANGE_USER. The caller holds mu.
func (d *dispatcher) resetStages() {
	d.s.stages.reads = readPolicy{}
	d.s.split.dropLink()
	d.resetVariables()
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
// errDetached or errPostponed, the command is dispatched again later. Any other error ends the session.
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
func (d *dispatcher) dispatch(origin commandOrigins) error {
	d.origin = origin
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
	if d.origin == withoutServer {
		stages = detachedStages
	}
	if len(d.payload) == 0 || d.s.handshake.Phase == protocol.PhaseOpaque { // only the server can make sense of it
		d.s.awaitRecovery(d.s.done)
		return d.send()
	}
	for _, stage := range stages {
		if stage.on&d.origin == 0 || (stage.exceptSelect && d.selects) {
			continue
		}
		switch r := stage.run(d); r.action {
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
