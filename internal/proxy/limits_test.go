package proxy

import (
	"testing"
	"time"

	"github.com/go-sql-driver/mysql"

	"github.com/phxsql/phxsql/internal/mysql/reconnect"
	"github.com/phxsql/phxsql/internal/mysql/rewrite"
	"github.com/phxsql/phxsql/internal/mysql/wire"
	"github.com/phxsql/phxsql/internal/proxy/limit"
	"github.com/phxsql/phxsql/internal/proxy/protocol"
	"github.com/phxsql/phxsql/internal/proxy/state"
	"github.com/phxsql/phxsql/internal/sql/sqltext"
)

// isRollback accepts a command only if it is a single statement that rolls back the whole
// transaction.
func TestRollbackStatementIsRecognized(t *testing.T) {
	for text, want := range map[string]bool{
		"ROLLBACK":                         true,
		"rollback work;":                   true,
		"/* pool */ ROLLBACK -- reset":     true,
		"ROLLBACK AND CHAIN":               true,
		"ROLLBACK AND NO CHAIN NO RELEASE": true,
		"":                                 false,
		"COMMIT":                           false,
		"ROLLBACK WORK TO chain":           false,
		"ROLLBACK; COMMIT":                 false,
		"/*!990000 ROLLBACK */":            false,
		"ROLLBACK /*!260000 TO s */":       false,
	} {
		if got := isRollback(rewrite.ScriptOf(text, sqltext.Mode{Version: 260700})); got != want {
			t.Errorf("%q: got %v, want %v", text, got, want)
		}
	}
}

// When KILL QUERY interrupts a function such as SLEEP(), the function returns a value instead of an
// error. The killed command can then still change data, so the proxy must detect these functions.
func TestFunctionsThatReturnNoErrorAfterKillQueryAreDetected(t *testing.T) {
	for text, want := range map[string]bool{
		"UPDATE t SET a = SLEEP (1)":                   true,
		"UPDATE t SET a = `get_lock`/**/('a', 1)":      true,
		"DO BENCHMARK(9, 1)":                           true,
		`SET sql_mode = ''; DO "a", SLEEP(1)`:          true, // the second statement cannot be tokenized with certainty
		"PREPARE p FROM 'DO SLEEP(1)'; EXECUTE p":      true,
		"UPDATE t SET sleep = 1":                       false,
		"UPDATE benchmark SET a = ABS(get_lock) + (1)": false,
	} {
		var session state.Session
		var c state.Command
		session.LoggedIn(&protocol.Handshake{Caps: wire.CapMultiStatements}, state.TrackerSettings{})
		session.Describe(&c, append([]byte{wire.ComQuery}, text+"; COMMIT"...))
		if got := c.HidesInterruption(nil); got != want {
			t.Errorf("%s: got %v, want %v", text, got, want)
		}
	}
}

// If no rule has a time limit, EnforceRules must not lock the mutex of a session that it has
// already checked.
func TestRulesWithoutTimeLimitsDoNotRecheckSessions(t *testing.T) {
	p := &Proxy{ro: &port{}}
	s := &session{}
	p.rw = &port{proxy: p, sessions: map[*session]struct{}{s: {}}}
	s.port = p.rw
	p.SetRules([]limit.Rule{{Name: "r", Concurrency: 1}})
	p.EnforceRules()

	s.mu.Lock()
	defer s.mu.Unlock()
	done := make(chan struct{})
	go func() {
		p.EnforceRules()
		close(done)
	}()
	select {
	case <-done:
	case <-time.After(10 * time.Second):
		t.Fatal("EnforceRules waits for the session's lock")
	}
}

// Imports and restores are clients of the proxy. They must continue after a change of master.
func TestFailoverErrorsAreRetriedByOwnClients(t *testing.T) {
	for _, e := range []wire.Error{errCommitted, outcomeUnknown("the master is lost"), state.RolledBack} {
		if !reconnect.IsTransient(&mysql.MySQLError{Number: e.Code, Message: e.Message}) {
			t.Errorf("%v ends an import", &e)
		}
	}
}
