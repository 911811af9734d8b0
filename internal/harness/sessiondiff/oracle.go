package sessiondiff

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"sync"

	"github.com/phxsql/phxsql/internal/harness/exception"
)

// OracleArgs are the mysqld options that make a stock server behave like a cluster's servers, as
// far as a session can observe.
var OracleArgs = []string{
	"--gtid-mode=ON", "--enforce-gtid-consistency=ON", "--log-bin=binlog", "--log-bin-trust-function-creators=ON",
	"--character-set-server=utf8mb4",
	"--loose-mysql-native-password=ON", // without it, 8.4 refuses some unknown users with error 1524 instead of 1045
}

// Oracle is a stock server that was started with OracleArgs.
type Oracle struct {
	DB       *sql.DB // has administrative privileges
	Endpoint Endpoint
}

func (o Oracle) checkAll(ctx context.Context, results []*Result) error {
	const workers = 6
	o.DB.SetMaxIdleConns(workers)
	var errs [workers]error
	var running sync.WaitGroup
	for w := range workers {
		running.Go(func() {
			for i := w; i < len(results) && errs[w] == nil; i += workers {
				results[i].difference, errs[w] = o.check(ctx, results[i], nil)
			}
		})
	}
	running.Wait()
	if err := errors.Join(errs[:]...); err != nil {
		return err
	}
	for _, r := range results { // one at a time, because an emptied cache affects all sessions
		if err := o.checkWithReloads(ctx, r); err != nil {
			return err
		}
	}
	return nil
}

// A loaded stored program keeps the values that some variables had when its statements first ran. A
// server discards the loaded programs of all sessions whenever anybody creates a procedure or a view,
// so it can respond with the old or the current values; see testReloadedPrograms. A
// migrated session has no loaded programs either.
var (
	capturedVariables = []string{"div_precision_increment", "sql_buffer_result", "default_week_format", "lc_time_names", "group_concat_max_len"}
	reloadPrograms    = []string{"CREATE PROCEDURE sd.unrelated() DO 1", "DROP PROCEDURE sd.unrelated"}
)

// checkWithReloads checks a differing session again, if it has set one of capturedVariables. This time,
// the stock server discards its loaded programs at the points at which the session can have migrated.
func (o Oracle) checkWithReloads(ctx context.Context, r *Result) error {
	captures := func(c command) bool {
		return slices.ContainsFunc(capturedVariables, func(name string) bool { return strings.Contains(strings.ToLower(c.text), name) })
	}
	if r.difference == nil || !slices.ContainsFunc(r.session.commands, captures) {
		return nil
	}
	for _, reloads := range r.migrationPoints() {
		if len(reloads) == 0 {
			continue
		}
		if err := restoreRows(ctx, o.DB, r.key); err != nil {
			return err
		}
		switch d, err := o.check(ctx, r, reloads); {
		case err != nil:
			return err
		case d == nil:
			r.difference = nil
			r.exceptions.Add(exception.ReloadedPrograms)
			return nil
		}
	}
	return nil
}

// migrationPoints lists the possible sets of exchanges that were the first on a new master. For each
// fault, that is one of those that overlap the fault, or the next one.
func (r *Result) migrationPoints() [][]int {
	sets := [][]int{nil}
	for fault := range r.faults {
		var extended [][]int
		for i, e := range r.exchanges {
			if e.answered <= 2*fault {
				continue
			}
			for _, set := range sets {
				extended = append(extended, append(slices.Clip(set), i))
			}
			if e.sent > 2*fault+1 {
				break
			}
		}
		if extended != nil {
			sets = extended
		}
	}
	return sets
}

// check replays a session on the stock server, and compares the responses and the final data with
// the cluster's. If the outcome of the last commands is unknown, it tries each possible outcome
// until one matches. The server discards its loaded programs before the exchanges in reloads.
func (o Oracle) check(ctx context.Context, r *Result, reloads []int) (*difference, error) {
	if d := r.checkClaims(); d != nil {
		return d, nil
	}
	var possible []string
	justified := !r.mustBePinned()
	for i, ending := range r.endings() {
		if i > 0 {
			if err := restoreRows(ctx, o.DB, r.key); err != nil {
				return nil, err
			}
		}
		out, err := o.replay(ctx, r, ending, reloads)
		if err != nil || out.difference != nil {
			return out.difference, err
		}
		possible, justified = append(possible, out.data), justified || out.pinned
		if justified && slices.Contains(possible, r.data) {
			return r.checkLabel(), nil
		}
	}
	if !slices.Contains(possible, r.data) {
		return &difference{"final data", len(r.session.commands), strings.Join(slices.Compact(possible), "or "), r.data}, nil
	}
	return &difference{"not migrated: " + r.last().reason(), len(r.exchanges) - 1, "migration at a planned switchover", r.last().summary()}, nil
}

func (r *Result) checkLabel() *difference {
	if e := r.last(); e.claim() == notExecuted && e.reason() == "no label" {
		return &difference{"reason is missing", len(r.exchanges) - 1, "a label in square brackets", e.summary()}
	}
	return nil
}

type replayed struct {
	difference *difference
	data       string
	pinned     bool
}

func (o Oracle) replay(ctx context.Context, r *Result, ending []command, reloads []int) (out replayed, err error) {
	c, err := dial(o.Endpoint, r.session.caps, r.key)
	if err != nil {
		return out, err
	}
	defer c.close()
	if r.last().claim() == unknown {
		defer c.do(command{op: comReset}) // releases locks before the next replay begins
	}
	ids := idMap{}
	before := func(exchange int) {
		if slices.Contains(reloads, exchange) {
			err = errors.Join(err, execAll(ctx, o.DB, reloadPrograms...))
		}
	}
	if out.difference = replayExchanges(c, r, ids, before); out.difference != nil || err != nil {
		return out, err
	}
	for _, cmd := range ending {
		c.do(cmd)
	}
	data, err := readRows(ctx, o.DB, r.key, r.key)
	return replayed{data: ids.translate(data[r.key], r.data), pinned: r.mustBePinned() && pinned(c)}, err
}

var selectsSchema = regexp.MustCompile(`(?i)^USE [^;]*$`)

var lockTables = regexp.MustCompile(`(?is)\bLOCK\b.*\bTABLE`)

func locksTables(c command) bool { return lockTables.MatchString(c.text) }

var characteristics = regexp.MustCompile(`(?is)\bSTART\b.*\bTRANSACTION\b.*\b(READ|SNAPSHOT)\b`)

func startsWithCharacteristics(c command) bool { return characteristics.MatchString(c.text) }

var enablesTracker = regexp.MustCompile(`(?i)^SET session_track_transaction_info = (STATE|CHARACTERISTICS)$`)

// replayExchanges calls before with the index of each exchange, before it sends the command.
func replayExchanges(c *conn, r *Result, ids idMap, before func(int)) *difference {
	r.exceptions = nil
	t := tolerance{unrequested: true}
	texts := map[int]string{}
	// The variables previous and deferred describe the response to the preceding command. previous
	// is the phase of the test in which that response arrived: 2i+1 during fault i, and 2i+2 after
	// it. deferred is true if that response did not end with an OK packet. Only OK packets carry
	// session state information, so the server then sends the information with a later response.
	previous, deferred := 0, false
	for i, e := range r.delivered() {
		cmd := r.session.commands[i]
		before(i)
		switch e.claim() {
		case answered:
			t.rebuilt = len(e.packets) == 1 && r.killed(e.sent, e.answered)
			t.fromLog, t.selects = r.killed(0, e.sent), cmd.op == comInitDB || selectsSchema.MatchString(cmd.text)
			t.migrated, t.repeats = e.answered > 0, cmd.op == comPing || cmd.op == comInitDB || cmd.op == comSetOption
			t.tracker = t.tracker ||
				(deferred && ((previous < 2*len(r.faults) && e.answered > 0) || strings.Contains(cmd.text+texts[cmd.slot], "session_track_")))
			if cmd.op == comPrepare {
				texts[cmd.slot] = cmd.text
			}
			t.inherits = strings.Contains(cmd.text+texts[cmd.slot], "output(")
			assigns := disturbsTransactionTracker(cmd, e.response)
			t.assigned = t.assigned || assigns
			t.unrequested = t.unrequested || assigns || cmd.op == comReset || cmd.op == comChangeUser || cmd.op == comExecute
			if e.reportsLostWarnings() {
				c.do(query("SIGNAL SQLSTATE '01000' SET MESSAGE_TEXT = '" + lostWarnings + "'"))
				t.tracker = true
			}
			want := c.do(cmd)
			if d := ids.compare(want, e.response, t, &r.exceptions); d != nil {
				d.command = i
				return d
			}
			t.noteErrors(want, e.response)
			if cmd.op == comQuery && e.err == nil && enablesTracker.MatchString(cmd.text) {
				t.unrequested = e.packets[0].status&statusInTransaction != 0 || strings.Contains(e.packets[0].tracker, "TRANSACTION") ||
					slices.ContainsFunc(r.session.commands[:i], locksTables)
				t.leftover = slices.ContainsFunc(r.session.commands[:i], startsWithCharacteristics)
			}
			previous, deferred = e.answered, e.err != nil || len(e.packets) == 0 || e.packets[len(e.packets)-1].kind != "OK"
			t.tracker = t.tracker && !slices.ContainsFunc(e.packets, func(p packet) bool { return p.kind == "OK" })
			// Stop comparing session state information until the next OK packet, if this command
			// mentions a session_track_* variable and its response did not end with an OK packet.
			// In that case, a stock server reports the command's state changes in a later response,
			// but the proxy does not.
			t.tracker = t.tracker || (deferred && cmd.op == comQuery && strings.Contains(cmd.text, "session_track_"))
		case executed:
			c.do(cmd)
			t.tracker = true
		case rolledBack, refused:
			simulateError(c, cmd, e.response)
			t.tracker = true
		}
	}
	return nil
}

// disturbsTransactionTracker reports whether a command can make session_track_transaction_info
// report differently through the proxy than on a stock server. This is the case if the command sets
// that variable, or sets another session_track_ variable inside a transaction. The proxy then reads
// the new value with a query of its own. That query changes the tracked transaction state, which
// records whether a result set was sent.
func disturbsTransactionTracker(cmd command, r response) bool {
	return strings.Contains(cmd.text, "session_track_transaction_info") || (r.inTransaction() && strings.Contains(cmd.text, "session_track_"))
}

// simulateError puts the session into the state that it would have if the command had failed with the
// proxy's error. Only a deadlock (error 1213) ends the transaction, unless it asks for a ROLLBACK. The
// cluster must then behave as if the transaction were open, and must not commit it.
func simulateError(c *conn, cmd command, r response) {
	if cmd.op == comExecute {
		c.statement(cmd.slot).choose(cmd)
		c.do(command{op: comResetStmt, slot: cmd.slot})
	}
	if r.claim() == rolledBack && !strings.Contains(r.serverError().message, "send ROLLBACK") && inTransaction(c) {
		c.do(query("ROLLBACK AND NO CHAIN"))
	}
	e := r.serverError()
	c.do(query(fmt.Sprintf("SIGNAL SQLSTATE '%s' SET MYSQL_ERRNO = %d, MESSAGE_TEXT = x'%.128x'", e.state, e.code, e.message)))
}

// inTransaction reports whether the session has an open transaction or a savepoint. A savepoint can
// exist even if the in-transaction status flag is clear. In that case, inTransaction detects the
// savepoint by releasing it, so the savepoint no longer exists afterward.
func inTransaction(c *conn) bool {
	r := c.do(command{op: comPing})
	return (r.err == nil && r.packets[0].status&statusInTransaction != 0) || c.do(query("RELEASE SAVEPOINT sp")).err == nil
}

// pinned reports whether the session has state that cannot migrate to another server, such as a
// lock or an open HANDLER. It finds out with statements such as HANDLER ... CLOSE, which destroy
// that state.
func pinned(c *conn) bool {
	const errTableNotLocked = 1100
	probes := []command{query("HANDLER h CLOSE"), query("SELECT marker FROM sd.t LIMIT 0"), query("SELECT marker FROM sd.scratch")}
	for slot := range c.prepared {
		probes = append(probes, command{op: comFetch, slot: slot, number: 1})
	}
	return inTransaction(c) ||
		slices.ContainsFunc(probes, func(probe command) bool {
			r := c.do(probe)
			return r.err == nil || r.serverError().code == errTableNotLocked
		}) ||
		slices.Contains(c.do(query("SELECT RELEASE_ALL_LOCKS() > 0 LIMIT 1")).packets, packet{kind: "row", text: `"1"`})
}
