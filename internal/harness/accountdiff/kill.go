package accountdiff

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/phxsql/phxsql/internal/harness/exception"
)

const killQuery = "KILL QUERY"

// idSource is the place from which a KILL takes its connection ID.
type idSource string

const (
	fromHandshake       idSource = "the handshake"
	fromFunction        idSource = "CONNECTION_ID()"
	fromFunctionAtLogin idSource = "CONNECTION_ID() at login"
	fromProcessList     idSource = "the process list"
	fromLostSession     idSource = "the handshake of a closed session"
)

// kill is a test step that sends KILL for a user's connection or running statement. The step does
// not check other sessions. If the KILL ends the wrong session, the next step that uses that
// session fails.
type kill struct {
	statement // the KILL statement, without the connection ID
	victim    string
	busy      bool // the victim is executing a statement
	source    idSource
	operand   string // the format of the ID in the statement
}

func (k kill) withID(id string) string { return k.text + " " + fmt.Sprintf(k.operand, id) }

// killOutcome holds the response to a KILL, and the state of the target session (the victim)
// afterward.
type killOutcome struct {
	outcome
	victim string
}

const (
	victimConnected = "connected"
	victimClosed    = "closed"
)

func (k kill) run(r *runner) error {
	admin, err := r.session("")
	if err != nil {
		return err
	}
	victim, err := r.session(k.victim)
	if err != nil {
		return err
	}
	killer := admin
	// Send the KILL through a new connection in two cases:
	//   - An ordinary user sends it. This imitates drivers, which open a second connection to
	//     cancel a statement.
	//   - It runs as dynamic SQL in a routine. In a session that has survived a failover, the proxy
	//     may refuse to call such a routine (see exception.LostValueInRoutine).
	if k.user != "" || k.form == inDynamicRoutine {
		if killer, err = r.openAs(k.user); killer == nil {
			return err
		}
		defer killer.close()
	}
	killer.usedRoutine = killer.usedRoutine || k.form >= inDynamicRoutine
	if k.source == fromLostSession {
		return k.killLostSessions(r, killer)
	}
	if victim == nil {
		return nil
	}
	return k.compare(r, admin, killer, victim)
}

func (k kill) compare(r *runner, admin, killer, victim *session) error {
	action := fmt.Sprintf("%s the ID of %s from %s (busy: %t, migrated: %t)", k.describe(killer), k.victim, k.source, k.busy, victim.migrated)
	got, err := k.execute(r, admin.cluster, killer.cluster, victim.cluster)
	if err != nil {
		return fmt.Errorf("%s: on the cluster: %w", action, err)
	}
	outdated := victim.migrated && (k.source == fromHandshake || k.source == fromFunctionAtLogin)
	outdated = outdated || (k.source == fromHandshake && slices.Contains(r.accounts, account{k.victim, "localhost"}))
	if outdated && k.untranslated(got.outcome) && got.says(got.code(), "(hint: ") && got.victim == victimConnected {
		r.allow(exception.OutdatedID)
		return nil
	}
	if got.says(errUnknownThread, "can mean several sessions") && got.victim == victimConnected {
		r.allow(exception.AmbiguousID)
		return nil
	}
	want, err := k.execute(r, admin.stock, killer.stock, victim.stock)
	if err != nil {
		return fmt.Errorf("%s: on the stock server: %w", action, err)
	}
	if want.victim == victimClosed {
		r.end(k.victim)
	}
	return errors.Join(r.compare(action, got.outcome, want.outcome),
		r.compare("state of the victim", outcome{rows: []string{got.victim}}, outcome{rows: []string{want.victim}}))
}

// untranslated reports whether the KILL ran in a stored routine and failed with error 1094 (unknown
// thread) or 1095 (not the owner of the thread). These errors are expected if the connection ID
// dates from an earlier master. The proxy normally replaces such an ID with the session's ID on the
// current master, but cannot do so inside a routine (see exception.OutdatedID).
func (k kill) untranslated(got outcome) bool {
	return k.form >= inDynamicRoutine && (got.code() == errUnknownThread || got.code() == errKillDenied)
}

// killLostSessions sends KILL for the connection ID of each session that was closed by the change
// of master. Each KILL must fail. A successful KILL would mean that the cluster has reused the ID
// for another session.
func (k kill) killLostSessions(r *runner, killer *session) error {
	for _, id := range r.lostIDs {
		if got := killer.cluster.send(r.ctx, k.form, k.withID(id), r.seed); got.code() != errUnknownThread && !k.untranslated(got) {
			return fmt.Errorf("%s %s, from %s\n\tcluster: %v\n\twant error %d", k.describe(killer), id, k.source, got, errUnknownThread)
		}
	}
	return nil
}

// execute sends the KILL to either the cluster or the stock server, and then checks whether the
// target session (the victim) is still connected.
func (k kill) execute(r *runner, admin, killer, victim *client) (o killOutcome, err error) {
	id := victim.greeting.connectionID()
	switch k.source {
	case fromFunctionAtLogin:
		id = victim.loginID
	case fromFunction:
		if id, err = victim.value(r.ctx, "SELECT CONNECTION_ID()"); err != nil {
			return o, err
		}
	}
	if k.busy || k.source == fromProcessList {
		o.outcome, err = k.interrupt(r, admin, killer, victim, id)
	} else {
		o.outcome = killer.send(r.ctx, k.form, k.withID(id), r.seed)
	}
	// Check whether the target session (the victim) is still connected. Error 1317 (query
	// interrupted) also means that it is connected: a KILL QUERY that arrives just after a
	// statement has ended can interrupt the next statement.
	switch next := victim.query(r.ctx, "DO 0"); {
	case next.disconnected():
		o.victim = victimClosed
	case next.err == nil || next.code() == errInterrupted:
		o.victim = victimConnected
	default:
		o.victim = next.String()
	}
	return o, err
}

// interrupt sends the KILL while the target session (the victim) executes a long statement. If the
// KILL fails, interrupt ends the long statement through the administrator's connection.
func (k kill) interrupt(r *runner, admin, killer, victim *client, id string) (outcome, error) {
	sleep := fmt.Sprintf("SELECT SLEEP(30) AS victim_%d", r.seed)
	ended := make(chan outcome, 1)
	go func() { ended <- victim.query(r.ctx, sleep) }()
	var listed outcome
	for pause := time.Millisecond; len(listed.rows) == 0; pause = min(2*pause, time.Second) {
		select {
		case o := <-ended:
			return o, fmt.Errorf("find %q in the process list: it ended with %v", sleep, o)
		case <-time.After(pause):
			listed = admin.query(r.ctx, "SELECT id FROM information_schema.processlist WHERE state = 'User sleep' AND info = "+literal(sleep))
		}
	}
	if k.source == fromProcessList {
		id = listed.rows[0]
	}
	o := killer.send(r.ctx, k.form, k.withID(id), r.seed)
	if o.err != nil {
		admin.query(r.ctx, killQuery+" "+listed.rows[0])
	}
	if slept := <-ended; o.err == nil && len(slept.rows) == 1 && slept.rows[0] == "0" {
		return o, errors.New("interrupt the victim: KILL succeeded, but the statement completed")
	}
	return o, nil
}
