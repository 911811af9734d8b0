package replaydiff

import (
	"fmt"
	"slices"
	"strings"
)

// loss is a set of the states that a session can be in after the fault. A client cannot see whether its transaction
// was lost until a statement shows it, so the judge follows all states that agree with the responses so far.
type loss uint8

const (
	// settled means that no transaction was lost, or that its client has been told and has left it.
	settled loss = 1 << iota
	// pending means that the transaction was lost, and that its client has not been told.
	pending
	// reported means that a read has got error 1213. A client may ignore that, so a write or COMMIT must fail too.
	reported
	// replayed means that the transaction has continued with a later snapshot. It is lost at a statement that may show that.
	replayed
)

// category groups the commands that are treated alike after the loss of a transaction.
type category int

const (
	sessionCommand  category = iota // uses no table, and cannot end a transaction on one server
	rollbackCommand                 // ROLLBACK of the whole transaction
	beginCommand                    // commits an open transaction implicitly
	lockingCommand                  // a locking read or COMMIT
	writeCommand                    // it can have a plain read in a view, a trigger or a function
	readCommand                     // a plain read
	// Programs check a mutex with a ping or a query without tables. That is a mutexCheck if the transaction held a row
	// lock at the fault, and otherwise a checkCommand.
	checkCommand
	mutexCheck
	// The text of a statement does not show what a stored program does. The proxy may therefore treat a call either
	// by its effect, or as "any other statement". It must not let a write pass.
	readingProgram
	writingProgram
)

// transition holds the next states after a normal response and after error 1213. An empty set forbids that response.
type transition struct{ normal, refused loss }

// transitions is the specification of error 1213 after a change of master. A settled session never gets that error.
var transitions = map[loss]map[category]transition{
	pending: {
		sessionCommand:  {normal: pending},
		rollbackCommand: {normal: settled},
		beginCommand:    {refused: settled},
		lockingCommand:  {refused: settled},
		writeCommand:    {refused: settled},
		readCommand:     {refused: reported},
		checkCommand:    {normal: pending, refused: pending},
		mutexCheck:      {refused: pending},
		readingProgram:  {refused: settled | reported},
		writingProgram:  {refused: settled | reported},
	},
	reported: {
		sessionCommand:  {normal: reported},
		rollbackCommand: {normal: settled},
		beginCommand:    {normal: settled},
		lockingCommand:  {refused: settled},
		readCommand:     {normal: reported},
		writeCommand:    {refused: settled},
		checkCommand:    {normal: reported},
		mutexCheck:      {normal: reported},
		readingProgram:  {normal: reported, refused: settled},
		writingProgram:  {refused: settled},
	},
	replayed: {
		sessionCommand:  {normal: replayed},
		rollbackCommand: {normal: settled},
		beginCommand:    {normal: settled},
		lockingCommand:  {normal: replayed},
		writeCommand:    {normal: replayed, refused: settled},
		readCommand:     {normal: replayed, refused: reported},
		checkCommand:    {normal: replayed},
		mutexCheck:      {normal: replayed},
		readingProgram:  {normal: replayed, refused: settled | reported},
		writingProgram:  {normal: replayed, refused: settled | reported},
	},
}

// after returns the states that can follow a command, which has got error 1213 from the proxy if refused is true.
func (states loss) after(c category, refused bool) (next loss) {
	if !refused {
		next = states & settled
	}
	for state, row := range transitions {
		switch {
		case states&state == 0:
		case refused:
			next |= row[c].refused
		default:
			next |= row[c].normal
		}
	}
	return next
}

func (s step) category() category {
	has := func(prefixes ...string) bool {
		return slices.ContainsFunc(prefixes, func(prefix string) bool { return strings.HasPrefix(s.before+s.sql, prefix) })
	}
	switch {
	case has("SELECT $_read("):
		return readingProgram
	case has("SELECT $_write(", "DO $_write(", "CALL "):
		return writingProgram
	case s.effect == write:
		return writeCommand
	case s.effect == lockingRead:
		return lockingCommand
	case s.effect == plainRead:
		return readCommand
	case has("BEGIN", "START TRANSACTION"):
		return beginCommand
	case has("ROLLBACK") && !s.usesSavepoint():
		return rollbackCommand
	case has("COMMIT") || strings.Contains(s.sql, "; COMMIT"):
		return lockingCommand
	case s.protocol == pingOnly, has("SELECT ", "DO ") && s.effect == control && s.protocol != prepareOnly && !s.isDriversQuestion():
		return checkCommand
	}
	return sessionCommand
}

// isDriversQuestion reports whether drivers send the query within another call, and would hide the cause of its error.
func (s step) isDriversQuestion() bool { return s.sql == askReadOnly || s.readsLastInsertID() }

// losses is what the responses since the fault say about its effect on the sessions.
type losses struct {
	// victims are the sessions that the fault has closed, or whose transactions it has rolled back.
	victims map[int]bool
	// undecided are the sessions whose responses do not show whether the fault has rolled back their transactions. Either
	// those have ended before any statement could show a loss, or a replayed one could have got the same error.
	undecided []int
	// failed are the sessions that have got error 1213 from the proxy.
	failed map[int]bool
	// refusals holds the accepted responses that only the proxy gives, by step. Any other response must also occur on
	// the stock server.
	refusals map[int]response
	// class and reason describe a response that transitions forbids. The class is empty if there is none.
	class  Class
	reason string
}

func (r *Result) losses() losses {
	l := losses{victims: map[int]bool{}, failed: map[int]bool{}, refusals: map[int]response{}}
	for session := range r.atFault {
		l.follow(r, session)
	}
	return l
}

// follow examines the responses that a session has received since the fault.
func (l *losses) follow(r *Result, session int) {
	states := r.statesAtFault(session)
	shown := false // a response has shown whether the transaction was lost
	for i, e := range r.sinceFault(session) {
		st := r.schedule.steps[e.step]
		switch {
		case e.committedWithoutResult():
			states = settled
			shown = true
		case e.lostCache(), st.readsLastInsertID() && e.lostValue(), l.explainsWarnings(r, e):
			l.refusals[e.step] = e.response
		case e.closed() && e.probe == notProbed && (i == 0 || (i == 1 && r.losesTemporaryTable(session))):
			l.victims[session] = true
			l.refusals[e.step] = e.response
			return
		default:
			c := st.category()
			if e.unprepared {
				c = sessionCommand
			}
			if c == checkCommand && r.atFault[session].locked {
				c = mutexCheck
			}
			if e.probe != notProbed {
				states = l.advance(states, readCommand, e.probe == probeRefused, session, e)
				shown = true
			}
			shown = shown || (states&pending != 0 && c != sessionCommand && c != checkCommand && c != rollbackCommand)
			states = l.advance(states, c, e.rolledBack(), session, e)
			if st.ends || e.deadlocked() {
				states &^= replayed
			}
		}
	}
	if p := r.atFault[session]; p.open && !p.empty && !shown && !l.victims[session] {
		l.undecided = append(l.undecided, session)
	}
}

// losesTemporaryTable reports whether a session was closed with its temporary table, after its waiting statement had got
// error 1213.
func (r *Result) losesTemporaryTable(session int) bool {
	events := r.sinceFault(session)
	if !r.atFault[session].waiting || len(events) != 2 || !events[0].rolledBack() || !events[1].closed() {
		return false
	}
	exists := false
	for _, e := range r.events {
		if st := r.schedule.steps[e.step]; st.session == session && e.code == 0 && strings.Contains(st.sql, "TEMPORARY TABLE") {
			exists = strings.HasPrefix(st.sql, "CREATE")
		}
	}
	return exists
}

// advance returns the states after a response, and records a refusal or a violation.
func (l *losses) advance(states loss, c category, refused bool, session int, e *event) loss {
	switch {
	case !refused, states&pending == 0:
	case (states&replayed).after(c, refused) != 0:
		l.undecided = append(l.undecided, session)
	default:
		l.victims[session] = true
	}
	l.failed[session] = l.failed[session] || refused
	if e.rolledBack() {
		l.refusals[e.step] = e.response
	}
	next := states.after(c, refused)
	switch {
	case next != 0:
		return next
	case l.class != "":
	case refused:
		l.class = MisplacedError
		l.reason = fmt.Sprintf("step %d must not get error 1213", e.step)
	default:
		l.class = ForgottenLoss
		l.reason = fmt.Sprintf("step %d must get error 1213, because no write or COMMIT has reported the loss of the transaction", e.step)
	}
	return settled
}

func (r *Result) statesAtFault(session int) loss {
	p := r.atFault[session]
	next := r.next(session)
	waitsForRows := p.waiting && next != nil && r.schedule.steps[next.step].effect != namedLock
	if p.snapshot {
		return settled | pending | replayed
	}
	if (p.open && !p.empty) || waitsForRows || p.deadlocked {
		return settled | pending
	}
	return settled
}

// explainsWarnings reports whether an event is a SHOW WARNINGS whose result the stock server cannot give. That is one
// warning about the loss of warnings from before the fault, or the error with which the proxy has refused the last statement.
func (l *losses) explainsWarnings(r *Result, e *event) bool {
	if r.schedule.steps[e.step].sql != showWarnings || e.code != 0 || len(e.rows) != 1 {
		return false
	}
	last := r.lastStatement(e)
	if last == nil {
		return false
	}
	if last.began < r.fault && e.lostWarnings() {
		return true
	}
	refusal, refused := l.refusals[last.step]
	return refused && slices.Equal(e.rows[0], []string{"Error", fmt.Sprint(refusal.code)})
}

// lastStatement returns the event whose warnings a session has when it sends the given event, or nil.
func (r *Result) lastStatement(before *event) (last *event) {
	for _, e := range r.events {
		st := r.schedule.steps[e.step]
		if e.began < before.began && st.session == r.schedule.steps[before.step].session && (!st.keepsWarnings() || e.rolledBack()) {
			last = e
		}
	}
	return last
}
