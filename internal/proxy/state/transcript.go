package state

import (
	"slices"
	"time"

	"github.com/phxsql/phxsql/internal/mysql/wire"
	"github.com/phxsql/phxsql/internal/proxy/protocol"
	"github.com/phxsql/phxsql/internal/proxy/statement"
	"github.com/phxsql/phxsql/internal/sql/sqltext"
)

const (
	// A transaction is no longer recorded once its record or its responses exceed maxTranscript bytes.
	maxTranscript = 1 << 20
	// stepSize is the approximate memory use of a step, in bytes.
	stepSize = 208
	// maxIdleTranscript is the size of the largest buffers that are kept for the next transaction.
	maxIdleTranscript = 16 << 10
)

// Transcript records the statements of a session's open transaction, and a hash of each response. It does not
// record how the transaction began, because Restore recreates that. The zero value is empty.
//
// Recording runs for each statement and is kept cheap. Replay makes the remaining checks.
type Transcript struct {
	steps   []step
	data    []byte
	failure ReplayFailure // why the open transaction has no steps
	culprit string        // the fingerprint of the statement that is the reason, if there is one
	suspect *step         // the step that the replay is examining or running
	mode    sqltext.Mode  // these two are the session's at the last plan, and decode the suspect
	caps    uint32
	start   *sessionPoint // the session before the first step of classSession; nil if there is none

	texts, responses int // in bytes; texts counts what the steps keep alive, such as prepared statements

	// These fields belong to the current command.
	class        commandClass
	text         string // the command no longer has it at its end
	began        time.Time
	digest       protocol.Digest
	log          LogPositions
	before       sessionPoint // only for classSession
	earlier      []earlierVariable
	longData     [][]byte
	justPrepared bool
}

// LogPositions says which part of the replicated log certainly precedes a command.
type LogPositions struct {
	Chosen   uint64 // these transactions have committed
	Received uint64 // these have run all their statements
}

// span is a part of Transcript.data.
type span struct{ from, to int }

// step is a recorded command.
type step struct {
	payload, types span
	row            span // the beginning of the response's last row
	prepared       *prepared
	longData       [][]byte
	earlier        []earlierVariable
	after          *sessionPoint // only for classSession
	began          time.Time
	took           time.Duration
	sum, insertID  uint64
	position       uint64 // see LogPositions.Chosen
	affected       uint64
	duplicates     uint32 // see protocol.Digest
	failed         bool
	guarded        bool // the session held a named lock
	justPrepared   bool // no statement has run between its preparation and this execution
	lockFollows    bool // a command of classLock has come before the next step
}

// point is the state of a session between two statements, with the response to the first of them.
type point struct {
	at                           time.Time
	tx                           transaction
	session                      sessionPoint
	user                         *userVariables // always the current ones
	knowsSettings, hasNamedLocks bool
	response                     protocol.Summary
	changed                      bool // see statement.Part
}

func (c *Command) point() point {
	s := c.session
	return point{at: time.Now(), tx: s.tx, session: s.sessionPoint(), user: &s.user, knowsSettings: c.settings != nil, hasNamedLocks: s.HasNamedLocks()}
}

type commandClass uint8

const (
	classIgnored commandClass = iota // it does not affect the transaction
	classLock                        // the same, but its result says whether the session holds a named lock
	classRecorded
	classNotAtomic // recorded, but an error would not undo all of its effects
	classSession   // the same, and it changes settings or temporary tables
	classUnsafe
	classTooLarge
	classBatch // each of its statements gets a class when it has ended
)

func (c commandClass) recorded() bool { return c >= classRecorded && c <= classSession }

var (
	wordLoad = statement.NameOf("load")
	// recordedVerbs begin the statements of the kind statement.Show that are recorded.
	recordedVerbs = []statement.Name{
		statement.NameOf("show"), statement.NameOf("describe"), statement.NameOf("desc"), statement.NameOf("explain"),
		statement.NameOf("savepoint"), statement.NameOf("rollback"), statement.NameOf("release"),
	}
)

// unsafeEffects change the session, so that a statement would not be repeated from the same state.
const unsafeEffects = statement.ChangesSession&^(statement.SetsInsertID|statement.SetsSavepoint) |
	statement.ReadsPrepared | statement.RunsDynamicSQL | statement.WaitsForGTIDs | statement.Kills

func (c *Command) classify() commandClass {
	p := c.prepared
	switch c.Code() {
	case wire.ComPing, wire.ComStmtPrepare, wire.ComStmtClose, wire.ComStmtReset, wire.ComStatistics:
		return classIgnored
	case wire.ComStmtLongData: // the data is recorded with the execution
		return classIgnored
	case wire.ComSetOption: // each step is a single statement, which has the same effect with either option
		return classIgnored
	case wire.ComInitDB:
		return classSession
	case wire.ComQuery:
	case wire.ComStmtExecute:
		if p == nil || p.text == "" || p.overflow || protocol.RequestsCursor(c.payload) || c.keepsEarlierCharset() {
			return classUnsafe
		}
	default:
		return classUnsafe
	}
	if len(c.Analysis.Statements) != 1 || len(c.Analysis.Names) == 0 {
		return classUnsafe
	}
	return classifyStatement(&c.Analysis.Statements[0], c.Analysis.Names[0])
}

func classifyStatement(s *statement.Statement, first statement.Name) commandClass {
	switch {
	case s.Effects&(unsafeEffects|statement.SetsReadPolicy) != 0:
	case s.Lock == nil && (len(s.Variables) > 0 || s.Schema != "" || s.Kind == statement.CreateTemporary || s.Kind == statement.DropTable):
		return classSession
	case len(s.Assigned) > 0:
		if (s.Kind == statement.Set || s.Kind == statement.Call) && s.Lock == nil {
			return classNotAtomic
		}
	case s.Lock != nil:
		if len(s.Variables) == 0 && s.Lock.Certain && (s.Lock.Name != nil || s.Lock.Action == statement.ReleaseAll) {
			return classLock
		}
	case s.Kind == statement.Call:
		return classNotAtomic
	case s.Kind == statement.Select, s.Kind == statement.Update, s.Kind == statement.Insert && first != wordLoad,
		s.Kind == statement.ShowWarnings,
		s.Kind == statement.Show && slices.Contains(recordedVerbs, first):
		return classRecorded
	}
	return classUnsafe
}

// Concerns reports whether a Transcript must see the command.
func (c *Command) Concerns() bool {
	s, all := c.session, c.Analysis.Statements
	return s.tracked && (s.tx.open() || !s.tx.autocommit() || len(all) != 1 || all[0].Kind != statement.Select || all[0].Lock != nil)
}

// Begin is called before each attempt to run a command, with the client's payload. If it returns true, the
// response must be passed to Packets.
func (t *Transcript) Begin(c *Command, payload []byte, log LogPositions) (wantsPackets bool) {
	tx := &c.session.tx
	if !tx.open() && t.failure != ReplayOff {
		t.Discard("")
	}
	t.log, t.text = log, c.Text
	before := c.point()
	t.beginStatement(c.classify(), payload, &before)
	if t.class.recorded() {
		t.keepInputs(c)
	}
	if t.class == classLock && c.Analysis.Statements[0].Lock.Action != statement.Acquire && t.guarded() {
		t.Discard(ReplayStatement) // the statements that the lock has protected would run again without it
		t.culprit = c.summary()
	}
	c.beginBatch(payload)
	if c.batch != nil && c.batch.mayUseTransaction() {
		t.class = classBatch
	}
	return t.class.recorded() || t.class == classBatch || c.returnedLockCall() != nil
}

// keepInputs saves what a single statement reads, and what the session no longer has afterward.
func (t *Transcript) keepInputs(c *Command) {
	if c.prepared != nil {
		t.longData = c.prepared.longData
		t.justPrepared = c.prepared.preparedAt == c.session.commands
	}
	if all := c.Analysis.Statements; len(all) == 1 && len(all[0].Assigned) > 0 {
		t.earlier = c.session.earlierVariables(all[0].Assigned)
	}
}

func (t *Transcript) guarded() bool {
	return slices.ContainsFunc(t.steps, func(s step) bool { return s.guarded })
}

func (t *Transcript) beginStatement(class commandClass, payload []byte, before *point) {
	t.data = t.data[:t.pending().from]
	t.class = class
	if class == classSession {
		t.before = before.session
	}
	t.earlier, t.longData = nil, nil
	switch {
	case !class.recorded():
	case t.failure != "":
		t.class = classIgnored
	case !before.knowsSettings, !before.tx.active() && before.tx.autocommit():
		t.class = classUnsafe
	case t.Size()+len(payload) > maxTranscript:
		t.class = classTooLarge
	default:
		t.keep(payload)
		t.began = before.at
	}
	t.digest.Reset()
}

// pending returns the data that belongs to no step yet: the current statement's payload, or a batch's response.
func (t *Transcript) pending() span {
	if t.Empty() {
		return span{0, len(t.data)}
	}
	last := &t.steps[len(t.steps)-1]
	return span{max(last.payload.to, last.row.to, last.types.to), len(t.data)}
}

func (t *Transcript) keep(b []byte) span {
	t.data = append(t.data, b...)
	return span{len(t.data) - len(b), len(t.data)}
}

func (t *Transcript) bytes(s span) []byte { return t.data[s.from:s.to:s.to] }

// Packets consumes a part of the current response.
func (t *Transcript) Packets(b []byte) {
	if t.class != classBatch {
		t.hash(b)
	} else if len(t.data) <= maxTranscript {
		t.keep(b)
	}
}

func (t *Transcript) hash(b []byte) {
	if t.digest.Size <= maxTranscript {
		t.digest.Add(b)
	}
}

// End is called when the command has been answered, and the session reflects its response.
func (t *Transcript) End(c *Command, response protocol.Summary) {
	if response.RowsSent == 1 && response.Code == 0 {
		c.lockAnswered(t.digest.LastRow)
	}
	recording := t.failure == ""
	t.end(c, response)
	if recording && t.failure != "" {
		t.culprit = summarize(t.text, c.Mode)
	}
	t.text = ""
}

func (t *Transcript) end(c *Command, response protocol.Summary) {
	b := c.batch
	c.batch = nil
	if b != nil && c.session.tx.open() && response.Code == 0 && b.Answered == len(b.statements) && b.split() {
		t.addBatch(b, c.session.caps)
		return
	}
	if t.class == classBatch {
		t.class = classUnsafe
	}
	after := c.point()
	after.response = response
	t.endStatement(c.prepared, &after)
}

func (t *Transcript) endStatement(p *prepared, after *point) {
	switch tx, response := &after.tx, after.response; {
	case !tx.open(), tx.work == noWork && tx.empty() && t.beginsAnew(after):
		t.Discard("")
	case t.failure != "", t.class == classIgnored && response.Code == 0:
	case response.Code != 0 && (!keepsTransaction(response.Code) || t.class == classNotAtomic || t.class == classSession):
		t.Discard(ReplayError)
	case t.class.recorded():
		t.add(p, after)
	case t.class == classTooLarge:
		t.Discard(ReplayLimit)
	case t.class != classIgnored && t.class != classLock:
		t.Discard(ReplayStatement)
	case t.class == classLock && !t.Empty():
		t.steps[len(t.steps)-1].lockFollows = true
	}
	t.class = classUnsafe
	t.earlier, t.longData = nil, nil
}

// beginsAnew reports whether the steps of a transaction that is still empty can be forgotten after the current statement.
// A replay of those steps is needed for the user variables whose values only the server knows.
func (t *Transcript) beginsAnew(after *point) bool {
	return t.class == classUnsafe || (t.class == classSession && after.user.known())
}

func (t *Transcript) add(p *prepared, after *point) {
	response := after.response
	s := step{payload: t.pending(), prepared: p, began: t.began, position: t.log.Chosen, guarded: after.hasNamedLocks}
	s.took = after.at.Sub(s.began)
	s.sum, s.insertID = t.digest.Sum(), t.digest.InsertID
	s.affected = t.digest.Affected
	s.failed, s.duplicates = response.Code != 0, t.digest.Duplicates
	if response.RowsSent > 0 {
		s.row = t.keep(t.digest.LastRow)
	}
	if p != nil {
		s.types, s.justPrepared = t.keep(p.types), t.justPrepared
		t.texts += len(p.text)
	}
	t.addSessionChanges(&s, after)
	t.steps = append(t.steps, s)
	t.responses += t.digest.Size
	if max(t.responses, t.Size()) > maxTranscript {
		t.Discard(ReplayLimit)
	}
}

func (t *Transcript) addSessionChanges(s *step, after *point) {
	s.earlier, s.longData = t.earlier, t.longData
	for _, v := range s.earlier {
		t.texts += entrySize + len(v.sql)
	}
	for _, part := range s.longData {
		t.texts += entrySize + len(part)
	}
	if t.class != classSession {
		return
	}
	s.after = new(after.session)
	t.texts += stepSize + len(s.after.settings.variables)*entrySize/2
	if t.start == nil {
		t.start = new(t.before)
	}
}

// Discard empties the record. If a reason is given, the rest of the open transaction is not recorded.
func (t *Transcript) Discard(why ReplayFailure) {
	if cap(t.data)+cap(t.steps)*stepSize > maxIdleTranscript {
		t.steps, t.data = nil, nil
	}
	clear(t.steps)
	t.steps, t.data = t.steps[:0], t.data[:0]
	if why != t.failure {
		t.culprit = ""
	}
	t.failure, t.suspect = why, nil
	t.start = nil
	t.texts, t.responses = 0, 0
}

// Failure returns the reason why the open transaction is not being recorded, if there is one.
func (t *Transcript) Failure() ReplayFailure { return t.failure }

// TooSlow reports whether a replay is unlikely to fit into a recovery phase that waits for the
// given time without progress. Many short statements may take longer than one, because each of them
// is progress.
func (t *Transcript) TooSlow(stallTimeout time.Duration) bool {
	if t.Empty() {
		return false
	}
	var sum time.Duration
	slowest := &t.steps[0]
	for i := range t.steps {
		sum += t.steps[i].took
		if t.steps[i].took > slowest.took {
			slowest = &t.steps[i]
		}
	}
	if slowest.took <= stallTimeout/2 && sum <= 2*stallTimeout {
		return false
	}
	t.suspect = slowest
	return true
}

// Began returns when the first recorded statement was sent, or the zero time.
func (t *Transcript) Began() time.Time {
	if t.Empty() {
		return time.Time{}
	}
	return t.steps[0].began
}

// Empty reports whether no statement is recorded.
func (t *Transcript) Empty() bool { return len(t.steps) == 0 }

// Size returns the approximate memory use in bytes.
func (t *Transcript) Size() int { return len(t.data) + len(t.steps)*stepSize + t.texts }
