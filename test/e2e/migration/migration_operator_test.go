package migration

import (
	"cmp"
	"context"
	"crypto/sha1"
	"database/sql"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/go-sql-driver/mysql"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/harness/exception"
	"github.com/phxsql/phxsql/internal/harness/testenv"
	"github.com/phxsql/phxsql/internal/lab/drill"
	"github.com/phxsql/phxsql/internal/lab/drill/statements"
	"github.com/phxsql/phxsql/internal/migration/importer"
	"github.com/phxsql/phxsql/internal/platform/retry"
	"github.com/phxsql/phxsql/test/e2e/fixture"
)

// This file performs the operator's migration steps from the manual, and kills processes during
// those steps.

// acceptedFindings lists the warnings of 'import --check' that the test overrides with --accept.
// Accepting not_innodb is safe, because the load does not write to non-InnoDB tables during the
// copy.
var acceptedFindings = []string{"not_innodb"}

func (m *migration) importArgs(more ...string) []string {
	accepted := strings.Join(slices.Concat(acceptedFindings, m.accepted), ",")
	return append([]string{"import", "--source", moverUser + "@" + m.from.addr, cmp.Or(m.from.tls, tlsFlag(m.source)), "--accept", accepted}, more...)
}

// dropInvalidViews drops the source server's views that refer to missing tables or columns. The
// import requires this cleanup.
func (m *migration) dropInvalidViews() (dropped bool) {
	var list sql.NullString
	if err := m.from.db.QueryRowContext(m.ctx, "SELECT GROUP_CONCAT(table_name) FROM information_schema.views WHERE table_schema = ?",
		statements.Schema).Scan(&list); err != nil {
		m.t.Fatal(err)
	}
	for name := range strings.SplitSeq(list.String, ",") {
		view := statements.Schema + "." + name
		const errViewInvalid = 1356
		_, err := m.from.db.ExecContext(m.ctx, "SELECT 1 FROM "+view+" LIMIT 0")
		if refused, ok := errors.AsType[*mysql.MySQLError](err); ok && refused.Number == errViewInvalid {
			dropped = m.load.execute(-1, steps("DROP VIEW "+view)) == 0 || dropped
		}
	}
	return dropped
}

// command is a run of phxsql in the background.
type command struct {
	kill context.CancelFunc
	done chan struct{}
	out  string
	err  error
}

func (m *migration) background(args ...string) *command {
	ctx, kill := context.WithTimeout(m.ctx, 3*time.Minute)
	c := &command{kill: kill, done: make(chan struct{})}
	go func() {
		defer close(c.done)
		c.out, c.err = m.to.Run(ctx, args...)
	}()
	m.t.Cleanup(func() { kill(); <-c.done })
	return c
}

// await waits until cond returns true, and then sleeps for a random time of at most delay. It
// returns early if the background command c ends.
func (m *migration) await(c *command, cond func() bool, delay time.Duration) {
	delay = time.Duration(m.random.Int64N(int64(delay)))
	for !cond() {
		select {
		case <-c.done:
			return
		case <-time.After(20 * time.Millisecond):
		}
	}
	select {
	case <-c.done:
	case <-time.After(delay):
	}
}

func (c *command) running() bool {
	select {
	case <-c.done:
		return false
	default:
		return true
	}
}

func (m *migration) status() (api.FollowStatus, error) {
	return api.GetFollowStatus.Call(m.ctx, m.to.API())
}

// settledStatus returns the import status, and retries while a member restarts.
func (m *migration) settledStatus() (st api.FollowStatus) {
	testenv.EventuallyNil(m.t, "the status of the import", func() (err error) {
		st, err = m.status()
		return err
	})
	return st
}

// copy runs 'phxsql import' until the initial copy is done and the cluster replicates from the
// source server. A failed command is repeated only if the test itself caused the failure, by
// killing a process or through its generated statements.
func (m *migration) copy() {
	c := m.background(m.importArgs()...)
	if m.inCopy != noVictim {
		m.await(c, func() bool {
			var name string
			return m.admin.QueryRowContext(m.ctx, "SHOW DATABASES LIKE 'ledger'").Scan(&name) == nil
		}, time.Second)
		m.t.Logf("kill in the copy: %s; the command is running: %t", m.inCopy, c.running())
		if m.inCopy == victimCommand {
			c.kill()
		}
		m.kill(m.inCopy)
	}
	killed := m.inCopy != noVictim
	for <-c.done; c.err != nil; <-c.done {
		if strings.Contains(c.err.Error(), "is already replicating") { // the killed attempt had succeeded
			return
		}
		// The generated statements keep running after 'import --check', and can make the import
		// fail: they may prepare an XA transaction, or create an object that the import refuses.
		// Tolerate these failures.
		m.load.idle()
		switch {
		case m.acceptVirtual(c.err):
			m.exceptions.Add(exception.ComputedColumn)
		case killed:
			m.exceptions.Add(exception.KilledCopy)
		case strings.Contains(c.err.Error(), "nothing was copied: xa_prepared"):
			m.exceptions.Add(exception.PreparedXA)
		case m.check():
			m.exceptions.Add(exception.NewBlocker)
		default:
			m.t.Fatalf("the import fails: %v\n%s", c.err, c.out)
		}
		killed = false
		m.t.Logf("the import is repeated after: %s", lastError(c.err))
		if m.settledStatus().State != api.FollowNone {
			return
		}
		c = m.background(m.importArgs()...)
	}
}

// acceptVirtual applies the remedy if the copy has stopped at a virtual column that the cluster
// computes differently, such as a division. It reports whether it has.
func (m *migration) acceptVirtual(err error) bool {
	if len(m.accepted) > 0 || !strings.Contains(lastError(err), "computes other values for the virtual column") {
		return false
	}
	m.accepted = []string{importer.AcceptGenerated}
	m.remedies = append(m.remedies, "copy:"+importer.AcceptGenerated)
	return true
}

// lastError returns a command's error message, without the report and the progress output that
// precede it.
func lastError(err error) string {
	text := err.Error()
	if i := strings.LastIndex(text, "error: "); i >= 0 {
		return text[i:]
	}
	first, _, _ := strings.Cut(text, "\n")
	return first
}

// kill kills a server or an agent, and restarts it as an init system does.
func (m *migration) kill(v victim) {
	var err error
	switch v {
	case noVictim, victimCommand:
	case victimSource:
		defer m.load.pause()() // pause the load, because DDL is not crash-safe in MySQL 5.7 or for engines other than InnoDB
		m.from.kill()
		m.from.start(m.ctx)
	case victimAgent:
		n := m.leader()
		err = errors.Join(n.KillAll(), n.Start())
	case victimServer:
		n := m.leader()
		testenv.EventuallyNil(m.t, "a server to kill", n.KillServer)
	}
	if err != nil {
		m.t.Fatal(err)
	}
}

func (m *migration) leader() (leader *drill.Node) {
	testenv.Eventually(m.t, "a leader", func() bool {
		for _, n := range m.to.Nodes {
			if self, err := n.Self(m.ctx); err == nil && int(self.Lease.Holder) == n.ID {
				leader = n
			}
		}
		return leader != nil
	})
	return leader
}

// catchUp waits until the cluster has applied all transactions that the source server has committed
// so far. The whole load must replicate without operator intervention.
func (m *migration) catchUp() {
	arrived := m.ledger.has(fixture.OpenAs(m.t, m.to.Nodes[0].RO, m.to.User, m.to.Password), m.ledger.awaitWrite(m.from.addr))
	for range retry.Every(fixture.Timeout(m.t, 3*time.Minute), 250*time.Millisecond) {
		if st, _ := m.status(); st.Paused != nil { // ignore status errors, because a member may be restarting
			break
		}
		if arrived() == nil {
			return
		}
	}
	m.t.Fatalf("the cluster does not catch up:\n%s", m.describe())
}

func (m *migration) awaitConnected() {
	testenv.Eventually(m.t, "the leader to reach the source server", func() bool {
		st, err := m.status()
		return err == nil && (st.Connected || st.State == api.FollowNone)
	})
}

func (m *migration) describe() string {
	ctx := fixture.Timeout(m.t, 20*time.Second)
	importStatus, _ := m.to.Run(ctx, "import", "status")
	status, _ := m.to.Run(ctx, "status")
	return importStatus + status
}

// resetPasswords sets the passwords of mysql_native_password accounts again on the cluster, if the
// cluster's MySQL release lacks that plugin.
func (m *migration) resetPasswords() {
	if m.target == "8.4" || !fixture.Engine.Version.AtLeast(9, 0) {
		return
	}
	passwords := map[string]string{}
	for _, password := range append([]string{sourcePassword}, statements.Passwords...) {
		once := sha1.Sum([]byte(password))                          // mysql_native_password uses SHA-1
		passwords[fmt.Sprintf("*%X", sha1.Sum(once[:]))] = password // mysql_native_password uses SHA-1
	}
	rows, err := m.from.own.QueryContext(m.ctx,
		"SELECT CONCAT(user, '@', host), authentication_string FROM mysql.user WHERE plugin = 'mysql_native_password' AND account_locked = 'N'")
	if err != nil {
		m.t.Fatal(err)
	}
	defer rows.Close()
	file := filepath.Join(m.t.TempDir(), "password")
	for rows.Next() {
		var account, hash string
		if err := rows.Scan(&account, &hash); err != nil {
			m.t.Fatal(err)
		}
		if password, known := passwords[hash]; known {
			if err := os.WriteFile(file, []byte(password), 0o600); err != nil {
				m.t.Fatal(err)
			}
			m.mustRun(m.to.Run(m.ctx, "account", "reset", account, "--password-file", file))
		}
	}
	if err := rows.Err(); err != nil {
		m.t.Fatal(err)
	}
}

// maxFailedCutOvers limits the repetitions within one migration.
const maxFailedCutOvers = 5

// cutOver finishes the import without --accept data_loss, and retries after a failure. A failure must not
// leave both sides read-only: the source server or the cluster must accept writes without an
// operator's help.
//
// cutOver returns false if the cut-over is correctly refused, because the test has damaged the
// source server on purpose; see refusalOf.
func (m *migration) cutOver() (done bool) {
	if m.from.cluster != nil {
		m.mustRun(m.from.cluster.Run(m.ctx, "read-only", "on"))
	}
	var refusals []string
	for pending := m.inCutOver; ; {
		killed, err := m.finish(pending)
		if killed {
			pending = noVictim
		}
		switch {
		case err == nil && m.refusal != nil:
			m.t.Fatalf("the cut-over succeeds after the action %s", m.action)
		case err == nil:
			m.from.fenced = m.source == "5.7"
			return true
		case m.refusal != nil && m.refusal.MatchString(err.Error()):
			m.ledger.awaitWrite(m.from.addr)
			return false
		}
		// Tolerate a few refused cut-overs. The generated statements may hold a lock, or keep
		// changing tables, for longer than the cut-over waits.
		if refusals = append(refusals, lastError(err)); len(refusals) > maxFailedCutOvers {
			m.t.Fatalf("the cut-over fails:\n%s\n%s", strings.Join(slices.Compact(refusals), "\n"), m.describe())
		}
		m.t.Logf("the cut-over is repeated after: %s", lastError(err))
		switch text := err.Error(); {
		case strings.Contains(text, importer.ComputedColumnHint):
			m.remedies = append(m.remedies, "finish:generated_values")
			m.exceptions.Add(exception.ComputedColumn)
			m.makeOrdinary(text)
		case strings.Contains(text, "phxsql import abort"):
			m.t.Fatalf("the cut-over asks for a second import: %s\n%s", lastError(err), m.describe())
		case killed:
			m.exceptions.Add(exception.KilledCutOver)
		default:
			m.exceptions.Add(exception.FailedCutOver)
		}
		if m.from.cluster != nil { // with a cluster as the source, the operator has stopped the writes, so do not wait for a write
			m.awaitConnected()
			continue
		}
		if m.action == purgeUnread || m.action == resetLog { // the cluster cannot catch up
			continue
		}
		m.ledger.awaitWrite(m.to.Nodes[0].RW)
		if m.settledStatus().State == api.FollowRunning {
			m.catchUp()
		}
	}
}

// finish runs 'phxsql import finish' once, and kills the given process during the cut-over. Nothing
// is killed if the cut-over is refused at the outset.
func (m *migration) finish(v victim) (killed bool, err error) {
	defer m.ledger.hurry()()
	if v == victimSource {
		defer m.load.pause()()
	}
	began := time.Now()
	args := []string{"import", "finish"}
	if len(m.options) > 0 {
		args = append(args, "--accept", importer.AcceptOptions)
	}
	if m.source == "5.7" { // the source gets super_read_only as an option, so that its accounts stay comparable; see migrationSource.fenced
		args = append(args, "--accept", "read_only_not_persisted")
	}
	c := m.background(args...)
	if m.action == unloggedLate {
		m.writeAfterComparison(c, began)
	}
	if v != noVictim {
		m.await(c, func() bool {
			st, _ := m.status() // ignore the error, because a member may be restarting
			return st.State == api.FollowFinishing
		}, 100*time.Millisecond)
		killed = c.running() || c.err == nil
	}
	if killed {
		m.t.Logf("kill in the cut-over: %s; the command is running: %t", v, c.running())
		switch v {
		case victimCommand:
			c.kill()
		case victimSource:
			m.from.kill()
			m.await(c, func() bool { return true }, 2*time.Second)
			m.from.fenced = m.source == "5.7" && m.settledStatus().State == api.FollowNone
			m.from.start(m.ctx)
		default:
			m.kill(v)
		}
	}
	<-c.done
	return killed, c.err
}
