package migration

import (
	"errors"
	"math/rand/v2"
	"regexp"
	"time"

	"github.com/go-sql-driver/mysql"

	"github.com/phxsql/phxsql/internal/harness/testenv"
	"github.com/phxsql/phxsql/internal/mysql/table"
)

// action is something that an operator does to the source server while the cluster replicates.
type action string

const (
	noAction     action = "nothing"
	restart      action = "restart"
	purgeRead    action = "purge-read"    // purges the binary logs that the cluster has read
	purgeUnread  action = "purge-unread"  // purges the binary logs while the cluster is down
	resetLog     action = "reset"         // resets the binary log
	unlogged     action = "unlogged"      // changes a row with sql_log_bin = 0
	unloggedLate action = "unlogged-late" // does the same after the cut-over has compared the row
)

// refusalOf maps each action that damages the source server to the error with which the cut-over
// must then be refused.
var refusalOf = map[action]*regexp.Regexp{
	purgeUnread:  regexp.MustCompile(`has purged binary log files`),
	resetLog:     regexp.MustCompile(`binary log was reset`),
	unlogged:     regexp.MustCompile(`rows differ between .*` + settingsTable),
	unloggedLate: regexp.MustCompile(`rows differ between .*` + settingsTable),
}

func drawAction(r *rand.Rand) action {
	if r.IntN(4) == 0 {
		return []action{purgeUnread, resetLog, unlogged, unloggedLate}[r.IntN(4)]
	}
	return []action{noAction, restart, purgeRead}[r.IntN(3)]
}

// act performs the operator action that was selected for this test run, such as a restart of the
// source server. No generated statements may be running.
func (m *migration) act() {
	switch m.action {
	case restart:
		m.restartSource()
	case purgeRead:
		m.purgeLogs(m.catchUp)
	case purgeUnread:
		for _, n := range m.to.Nodes {
			if err := n.KillAll(); err != nil {
				m.t.Fatal(err)
			}
		}
		m.ledger.awaitWrite(m.from.addr)
		m.purgeLogs(func() {})
		for _, n := range m.to.Nodes {
			if err := n.Start(); err != nil {
				m.t.Fatal(err)
			}
		}
		m.leader()
	case resetLog:
		statement := "RESET MASTER"
		if m.source == "8.4" {
			statement = "RESET BINARY LOGS AND GTIDS"
		}
		m.from.server.Exec(m.t, statement)
		m.ledger.awaitWrite(m.from.addr)
	case unlogged:
		m.writeUnlogged()
	}
	m.refusal = refusalOf[m.action]
}

// restartSource shuts the source server down, and starts it with its current options.
func (m *migration) restartSource() {
	defer m.load.pause()()
	m.from.shutDown()
	m.from.start(m.ctx)
}

// purgeLogs rotates the source's binary log, calls a function, and then purges the earlier files.
func (m *migration) purgeLogs(between func()) {
	m.from.server.Exec(m.t, "FLUSH LOCAL BINARY LOGS")
	logs, err := table.Strings(m.ctx, m.from.own, "SHOW BINARY LOGS")
	if err != nil {
		m.t.Fatal(err)
	}
	between()
	newest := logs[len(logs)-1][0]
	testenv.Eventually(m.t, "the source to purge its binary logs", func() bool { // the server keeps a file that a session still reads
		m.from.server.Exec(m.t, "PURGE BINARY LOGS TO '"+newest+"'")
		logs, err := table.Strings(m.ctx, m.from.own, "SHOW BINARY LOGS")
		return err == nil && logs[0][0] == newest
	})
}

// writeUnlogged changes a row without logging it. It reports false if the source is read-only.
func (m *migration) writeUnlogged() (written bool) {
	const errReadOnly = 1290
	conn, err := m.from.db.Conn(m.ctx)
	if err != nil {
		m.t.Fatal(err)
	}
	defer conn.Close()
	err = table.Exec(m.ctx, conn, "SET sql_log_bin = 0", "UPDATE "+settingsTable+" SET value = value + 1")
	if refused, ok := errors.AsType[*mysql.MySQLError](err); err != nil && (!ok || refused.Number != errReadOnly) {
		m.t.Fatal(err)
	}
	if err := table.Exec(m.ctx, conn, "SET sql_log_bin = 1"); err != nil {
		m.t.Fatal(err)
	}
	return err == nil
}

// writeAfterComparison makes an unlogged change just before the cut-over stops writes; the cut-over
// must detect it. It waits until the running 'import finish' has compared all rows, and then
// updates a row on the source server with sql_log_bin = 0. If the source server is already
// read-only by then, the update fails, and the test expects the cut-over to succeed.
func (m *migration) writeAfterComparison(c *command, began time.Time) {
	m.await(c, func() bool {
		st, _ := m.status() // ignore the error, because a member may be restarting
		return st.Compared != nil && st.Compared.Done.After(began)
	}, time.Millisecond)
	m.action = unlogged
	if !m.writeUnlogged() {
		m.action, m.refusal = noAction, nil
	}
}
