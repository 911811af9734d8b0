package operations

import (
	"database/sql"
	"errors"
	"fmt"
	"io"
	"regexp"

	"github.com/go-sql-driver/mysql"

	"github.com/phxsql/phxsql/internal/lab/drill"
	"github.com/phxsql/phxsql/internal/mysql/table"
	"github.com/phxsql/phxsql/test/e2e/fixture"
)

// activity is work that is in progress when an operation begins.
type activity struct {
	name          string
	begin         func(*cell)
	long          bool // an operation may be refused because of its first session
	blocksWriters bool // on a single server too
	brief         bool // it may end during a preview, and is therefore begun again for the operation
	// blocksReplication is like brief, because a follower ends such readers after a while, whatever else happens.
	blocksReplication bool
	// only, if set, selects the operations. The others would only repeat what those show.
	only *regexp.Regexp
}

var overlapActivities = []activity{
	{name: "large-write", begin: (*cell).writeManyRows, long: true, brief: true},
	{name: "rollback", begin: (*cell).rollBackManyRows, long: true, brief: true},
	{name: "ddl", begin: (*cell).copyTable, long: true, brief: true},
	{name: "dump", begin: onReadOnlyPorts((*cell).dump), blocksReplication: true},
	{name: "locks-rw", begin: onReadWritePort((*cell).lockForWriting)},
	{name: "locks-ro", begin: onReadOnlyPorts((*cell).lockForReading)},
	{name: "locks-master-ro", begin: func(x *cell) { x.lockForReading(x.master.RO) }},
	{name: "late-conflict-ro", begin: (*cell).blockLastWrite, blocksReplication: true},
	{name: "flush-rw", begin: onReadWritePort((*cell).flushBehindReport), brief: true},
	{name: "flush-ro", begin: onReadOnlyPorts((*cell).flushBehindReport), brief: true},
	{name: "global-lock-rw", begin: onReadWritePort((*cell).lockGlobally), blocksWriters: true},
	{name: "global-lock-ro", begin: onReadOnlyPorts((*cell).lockGlobally), blocksReplication: true},
	{name: "backup-lock-rw", begin: onReadWritePort((*cell).lockForBackup)},
	{name: "backup-lock-ro", begin: onReadOnlyPorts((*cell).lockForBackup)},
	{name: "backup", begin: (*cell).backUp},
	{name: "check", begin: func(x *cell) { x.inBackground("check-consistency") }},
	{name: "connections", begin: (*cell).fillConnections},
	{name: "event", begin: (*cell).runNightlyEvent, brief: true, only: movesMaster},
	{name: "overlapping-events", begin: (*cell).overlapEvents, only: movesMaster},
	{name: "blocked-event", begin: (*cell).blockEvent, only: switchesOver},
	{name: "jobs", begin: func(x *cell) { x.queueJobs(x.follower) }, only: movesMaster},
	{name: "procedure", begin: (*cell).loopInProcedure, only: switchesOver},
	{name: "export", begin: (*cell).stallExport, only: switchesOver},
	{name: "follower-write", begin: (*cell).writeThroughOtherFollower, brief: true, only: drainsFollower},
	{name: "follower-jobs", begin: func(x *cell) { x.queueJobs(x.other, x.follower) }, only: drainsFollower},
	{name: "follower-locks", begin: func(x *cell) { x.lockForWriting(x.other.RW) }, only: drainsFollower},
}

var (
	switchesOver   = regexp.MustCompile("^(switchover|maintenance)$")
	movesMaster    = regexp.MustCompile("^(switchover|return|maintenance|rolling-restart)$")
	drainsFollower = regexp.MustCompile("^follower-")
)

func onReadWritePort(begin func(*cell, string)) func(*cell) {
	return func(x *cell) { begin(x, x.follower.RW) }
}

// onReadOnlyPorts begins an activity on each follower, because any of them can be promoted.
func onReadOnlyPorts(begin func(*cell, string)) func(*cell) {
	return func(x *cell) {
		begin(x, x.follower.RO)
		begin(x, x.other.RO)
	}
}

func (x *cell) createTarget(definition string) {
	fixture.NoError(x.T, x.cluster.Exec(x.ctx, "CREATE TABLE o.target "+definition))
	x.later(func() { fixture.NoError(x.T, x.cluster.Exec(x.ctx, "DROP TABLE o.target")) })
}

// writeManyRows pauses before its last row, so that it outlasts switchover.drain on any machine.
func (x *cell) writeManyRows() { x.writeManyRowsThrough(x.follower, 6) }

// writeThroughOtherFollower outlasts all steps of a drain.
func (x *cell) writeThroughOtherFollower() { x.writeManyRowsThrough(x.other, 10) }

func (x *cell) writeManyRowsThrough(n *drill.Node, seconds int) {
	x.createTarget("LIKE o.source")
	x.start(n.RW, fmt.Sprintf("INSERT INTO o.target SELECT id, IF(id = 29999, SLEEP(%d), 0) FROM o.source", seconds), "state = 'User sleep' AND time >= 2")
}

// rollBackManyRows inserts rows for four seconds, and then a duplicate.
func (x *cell) rollBackManyRows() {
	x.createTarget("(id BIGINT PRIMARY KEY, v CHAR(64), KEY (v))")
	x.start(x.follower.RW, "INSERT INTO o.target SELECT IF(SYSDATE(3) < NOW(3) + INTERVAL 4 SECOND, a.id * 100000 + b.id, 0), SHA2(b.id, 256)"+
		" FROM o.source a STRAIGHT_JOIN o.source b ON b.id > a.id", "state = 'query end'")
}

func (x *cell) copyTable() {
	x.createTarget("(PRIMARY KEY (id)) SELECT * FROM o.source")
	x.start(x.follower.RW, "ALTER TABLE o.target ADD digest CHAR(128) AS (SHA2(REPEAT(id, 8000), 512)) STORED", "state = 'copy to tmp table'")
}

// dump runs mysqldump, which locks the writer's table too. It stalls, because its output is read only after the operation.
func (x *cell) dump(addr string) {
	args := append(fixture.ClientArgs(x.T, x.cluster, addr), "--user="+overlapUser(len(x.sessions)), "--password="+overlapPassword,
		"--no-tablespaces", "--set-gtid-purged=OFF", "o")
	cmd := fixture.Engine.Command(x.ctx, "mysqldump", args...)
	out, err := cmd.StdoutPipe()
	fixture.NoError(x.T, errors.Join(err, cmd.Start()))
	_, err = io.CopyN(io.Discard, out, 32<<10)
	fixture.NoError(x.T, err)
	x.sessions = append(x.sessions, func() error {
		_, err := io.Copy(io.Discard, out)
		return errors.Join(err, cmd.Wait())
	})
}

// lockForReading gives each kind of lock its own session and table.
func (x *cell) lockForReading(addr string) {
	x.hold(addr, "LOCK TABLES o.read_locked READ")
	x.hold(addr, "FLUSH TABLES o.exported FOR EXPORT")
	x.hold(addr, "BEGIN", "SELECT * FROM o.opened")
	x.hold(addr, "START TRANSACTION READ ONLY", "SELECT * FROM o.source WHERE id = 1 FOR SHARE")
	x.hold(addr, "SET @phxsql_reads = 'any'", "SELECT GET_LOCK('overlap', 60)")
}

func (x *cell) lockForWriting(addr string) {
	x.lockForReading(addr)
	x.hold(addr, "LOCK TABLES o.write_locked WRITE")
	x.hold(addr, "BEGIN", "UPDATE o.row_locked SET v = v + 1")
}

// blockLastWrite lets readers block the replication of a write that commits while the operation holds new transactions.
func (x *cell) blockLastWrite() {
	onReadOnlyPorts(func(x *cell, addr string) { x.hold(addr, "LOCK TABLES o.read_locked READ") })(x)
	x.start(x.follower.RW, "UPDATE o.read_locked SET v = v + 1 + SLEEP(1.8)", "state = 'User sleep'")
}

func (x *cell) flushBehindReport(addr string) {
	x.start(addr, "SELECT SLEEP(4) FROM o.flushed", "state = 'User sleep'")
	x.start(addr, "FLUSH LOCAL TABLES o.flushed", "state = 'Waiting for table flush'")
}

func (x *cell) lockGlobally(addr string) { x.hold(addr, "FLUSH TABLES WITH READ LOCK") }

func (x *cell) lockForBackup(addr string) { x.hold(addr, "LOCK INSTANCE FOR BACKUP") }

func (x *cell) backUp() {
	fixture.EnableBackups(x.T, x.cluster, x.TempDir())
	fixture.NoError(x.T, drill.Eventually(x.ctx, func() error { // until a member is responsible for backups
		_, err := x.command("backup", "now")
		return err
	}))
	x.inBackground("backup", "now")
	x.later(func() { x.mustRun("config", "unset", "backup.target") })
}

// inBackground starts a command. Background work has the lowest precedence, so it may fail, but it must end.
func (x *cell) inBackground(args ...string) {
	done := make(chan error, 1)
	go func() {
		_, err := x.command(append(args, "--addr", x.follower.Admin)...)
		done <- err
	}()
	x.later(func() {
		x.Logf("%s has ended with the error %v", args[0], <-done)
		fixture.NoError(x.T, x.ctx.Err())
	})
	x.awaitWrites()
}

// fillConnections leaves each follower fewer connections than the writers need.
func (x *cell) fillConnections() {
	for range overlapConnections * 3 / 4 {
		onReadOnlyPorts((*cell).openPooled)(x)
	}
	for range overlapConnections / 2 {
		x.hold(x.follower.RW, "DO 1")
	}
}

// openPooled adds an idle session without state.
func (x *cell) openPooled(addr string) {
	x.open(addr, func(conn *sql.Conn) error { return x.checkIdle(addr, conn) })
}

// checkIdle uses a session that had nothing to lose. A server that stops closes such a reader, and a pool replaces it.
func (x *cell) checkIdle(addr string, conn *sql.Conn) error {
	err := table.Exec(x.ctx, conn, "DO 1")
	if x.operation.stopsFollowers && addr != x.follower.RW && errors.Is(err, mysql.ErrInvalidConn) {
		return nil
	}
	return err
}
