package applier

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/phxsql/phxsql/internal/mysql/gtid"
	"github.com/phxsql/phxsql/internal/mysql/sqladmin"
	"github.com/phxsql/phxsql/internal/mysql/table"
	"github.com/phxsql/phxsql/internal/platform/display"
)

const (
	// heartbeatSeconds is the heartbeat period requested from the source.
	heartbeatSeconds = 2
	// retryCount is the number of reconnection attempts, one per second. The number is large enough
	// for any outage.
	retryCount = 1_000_000_000
	// waitStep is the timeout of the SQL statement with which Replica.waitFor waits for a GTID set.
	// A longer wait repeats the statement. After the caller cancels, the statement therefore runs
	// on the server for at most this time.
	waitStep = 2 * time.Second
)

// Source is where a server replicates from.
type Source struct {
	Host     string
	Port     int
	User     string
	Password string
}

// Replica controls replication on this server. Its replication source is the node's own agent,
// which serves the replicated log.
//
// The user name and password for the source are supplied each time the receiver starts. The server
// keeps them only in memory, so they appear in no table and in no clone.
type Replica struct {
	*sqladmin.Client
	blockers  Blockers
	spatial   *SpatialIndexes
	variables *Variables
	batched   *Batches
	detection deadlockDetection
	maxDelay  atomic.Pointer[func() time.Duration] // see EndBlockingReaders

	precedence precedence

	// mu is held for each stop and start of replication threads. It guards source and the state of variables.
	mu     sync.Mutex
	source Source // as last passed to Start or SetCredentials

	reading sync.RWMutex   // keeps a suspension from beginning while Status queries the server
	frozen  *ReplicaStatus // the result of Status during a suspension; guarded by reading
}

// Start configures GTID-based replication from the source, and starts the receiver and the applier.
// It replaces any earlier replication configuration.
//
// With the option GTID_ONLY, the GTID set determines where replication resumes. The applier
// therefore need not update the replication metadata repositories in each transaction, which saves
// a third of its work. GTID_ONLY needs REQUIRE_ROW_FORMAT, which is safe because client accounts
// cannot change the binary log format.
func (r *Replica) Start(ctx context.Context, src Source) error {
	if err := r.Stop(ctx, true); err != nil {
		return err
	}
	if err := r.RelaxPasswordPolicy(ctx); err != nil {
		return err
	}
	r.detection.allow()
	r.mu.Lock()
	defer r.mu.Unlock()
	r.source = src
	return r.variables.startWith(ctx, nil, func(ctx context.Context) error { return startChannel(ctx, r.Client, "", src) })
}

// discardRelayLogs is work for a suspension of all threads. The source sends the transactions again, and
// requests their variables again.
func (r *Replica) discardRelayLogs(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), sqladmin.CleanupTimeout) // stopping the receiver may have ended ctx
	defer cancel()
	err := r.Exec(ctx, "discard the relay logs", "RESET REPLICA FOR CHANNEL ''")
	if err == nil {
		r.variables.requested = nil
	}
	return err
}

// startChannel configures and starts a replication channel. Every replication statement must name
// its channel. A statement without a channel name would also affect the channel of a HeldAlter.
func startChannel(ctx context.Context, c *sqladmin.Client, channel string, src Source) error {
	err := c.Exec(ctx, "configure replication", `CHANGE REPLICATION SOURCE TO
		SOURCE_HOST = ?, SOURCE_PORT = ?,
		SOURCE_AUTO_POSITION = 1, REQUIRE_ROW_FORMAT = 1, GTID_ONLY = 1, GET_SOURCE_PUBLIC_KEY = 1, SOURCE_SSL = 0,
		SOURCE_HEARTBEAT_PERIOD = ?, SOURCE_CONNECT_RETRY = 1, SOURCE_RETRY_COUNT = ? FOR CHANNEL ?`,
		src.Host, src.Port, heartbeatSeconds, retryCount, channel)
	if err != nil {
		return err
	}
	return allThreads.start(ctx, c, channel, src)
}

// SetCredentials changes the user name and password that the replica uses for its source. It
// restarts the receiver, while the applier keeps running. Canceling ctx does not interrupt that
// restart, so the receiver is not left stopped. Nothing is restarted if the server is not a
// replica, or if its receiver is not running.
func (r *Replica) SetCredentials(ctx context.Context, src Source) error {
	r.mu.Lock()
	r.source = src
	r.mu.Unlock()
	receives := func(st ReplicaStatus) bool { return st.Configured && st.IOState != "No" }
	return r.suspend(ctx, suspension{threads: receiverOnly, wanted: receives, work: noWork})
}

// removeLeftovers runs RESET REPLICA ALL on a newly started server if an interrupted HeldAlter has
// left its replication channel behind.
func (r *Replica) removeLeftovers(ctx context.Context) error {
	var n int
	err := r.QueryRow(ctx, "read the replication channels", "SELECT COUNT(*) FROM mysql.slave_master_info WHERE Channel_name <> ''", &n)
	if err != nil || n == 0 {
		return err
	}
	return r.Exec(ctx, "reset the replication channels", "RESET REPLICA ALL")
}

// Stop stops replication after the applier has finished its current transactions. If reset is true,
// it also removes the source configuration and the relay logs. It ends the clients that delay it for LockTolerance,
// or only for writerTolerance without a reset, as in a promotion.
func (r *Replica) Stop(ctx context.Context, reset bool) error {
	defer r.precedence.claim()()
	limit := writerTolerance
	if reset {
		limit = LockTolerance
	}
	return r.exclusively(ctx, Tolerate(limit, "its locks have kept replication from stopping, as for a change of master"), func() error {
		if err := r.stopThreads(ctx, allThreads); err != nil {
			return err
		}
		r.variables.statement = ""
		err := errors.Join(r.variables.restoreGlobals(ctx), r.batched.store(ctx), r.spatial.showAtStop(ctx), r.detection.restore(ctx, r.Client))
		if err != nil || !reset {
			return err
		}
		return r.Reset(ctx)
	})
}

// Reset removes the configuration and the relay logs of stopped replication. SHOW REPLICA STATUS is
// then empty, which is how external tools recognize a master.
func (r *Replica) Reset(ctx context.Context) error {
	if err := r.Exec(ctx, "reset replication", "RESET REPLICA ALL FOR CHANNEL ''"); err != nil {
		return err
	}
	_, err := r.batched.Attach(ctx, &gtid.Set{}) // forget the batches that were in the removed relay logs
	r.Ledger().ResetDelay()
	return err
}

// ReplicaStatus is the state of replication.
type ReplicaStatus struct {
	Configured bool
	IO, SQL    bool   // whether the receiver and the applier are running
	IOState    string // "Yes", "No" or "Connecting"
	IOErrno    int
	IOError    string
	SQLErrno   int
	SQLError   string
	// Lag is the replication lag that the server reports, or negative if it is unknown.
	Lag       time.Duration
	Retrieved string // GTID set received since the last start

	startFailure error
}

// Err returns the reason why replication has stopped. It returns nil while replication is running
// or is only waiting for its source.
func (r ReplicaStatus) Err() error {
	switch {
	case !r.Configured, r.IO && r.SQL:
		return nil
	case !r.SQL && r.SQLErrno != 0:
		return fmt.Errorf("apply: error %d: %s", r.SQLErrno, r.SQLError)
	case r.IOState == "No" && r.IOErrno != 0:
		return fmt.Errorf("receive: error %d: %s", r.IOErrno, r.IOError)
	case r.IOState == "Connecting" && r.SQL:
		return nil
	case r.startFailure != nil:
		return fmt.Errorf("replication is stopped: %w", r.startFailure)
	}
	return errors.New("replication is stopped")
}

// Status reads the state of replication. It neither waits for a suspension, nor reports one as stopped replication.
func (r *Replica) Status(ctx context.Context) (ReplicaStatus, error) {
	r.reading.RLock()
	defer r.reading.RUnlock()
	if r.frozen != nil {
		return *r.frozen, nil
	}
	st, err := r.status(ctx)
	return r.reported(ctx, st), err
}

// reported adds the result of the latest start to the server's state, and hides an error that has a remedy.
func (r *Replica) reported(ctx context.Context, st ReplicaStatus) ReplicaStatus {
	if failure := r.variables.startFailure.Load(); failure != nil {
		st.startFailure = *failure
	}
	if r.batched.remedyFor(ctx, st) != noRemedy {
		st.SQL = true
		st.SQLErrno = 0
		st.SQLError = ""
	}
	return st
}

func (r *Replica) status(ctx context.Context) (ReplicaStatus, error) {
	ctx, cancel := context.WithTimeout(ctx, sqladmin.QueryTimeout)
	defer cancel()
	row, err := table.FirstRecord(ctx, r.DB(), "SHOW REPLICA STATUS FOR CHANNEL ''")
	if err != nil {
		return ReplicaStatus{Lag: -1}, fmt.Errorf("read the replica status: %w", err)
	}
	if row == nil {
		return ReplicaStatus{Lag: -1}, nil
	}
	st := ReplicaStatus{
		Configured: true,
		IOState:    row["replica_io_running"],
		IO:         row["replica_io_running"] == "Yes",
		SQL:        row["replica_sql_running"] == "Yes",
		IOError:    row["last_io_error"],
		SQLError:   display.WithoutHashes(row["last_sql_error"]),
		Retrieved:  row["retrieved_gtid_set"],
		Lag:        -1,
	}
	st.IOErrno, _ = strconv.Atoi(row["last_io_errno"])   // 0 if the column is empty
	st.SQLErrno, _ = strconv.Atoi(row["last_sql_errno"]) // 0 if the column is empty
	if n, err := strconv.Atoi(row["seconds_behind_source"]); err == nil {
		st.Lag = time.Duration(n) * time.Second
	}
	if !st.SQL && st.SQLErrno != 0 {
		st.SQLError = workerError(ctx, r.Client, "", st.SQLError)
	}
	return st, nil
}

// workerError returns the error message of the worker that stopped a replication channel. If there
// is no such message, it returns the coordinator's message, which does not name the failed
// statement.
func workerError(ctx context.Context, c *sqladmin.Client, channel, coordinator string) (message string) {
	err := c.DB().QueryRowContext(ctx, `SELECT LAST_ERROR_MESSAGE FROM performance_schema.replication_applier_status_by_worker
		WHERE CHANNEL_NAME = ? AND LAST_ERROR_NUMBER <> 0 ORDER BY LAST_ERROR_TIMESTAMP LIMIT 1`, channel).Scan(&message)
	if err != nil || message == "" {
		message = coordinator
	}
	return display.WithoutHashes(message)
}

// WaitForExecutedKillingClients waits until the server has executed every transaction of the set.
// If ctx ends first, it returns ctx's error. Client locks can block replication indefinitely.
// WaitForExecutedKillingClients therefore kills the sessions in its way whenever LockTolerance passes
// without any progress.
func (r *Replica) WaitForExecutedKillingClients(ctx context.Context, set string) error {
	defer r.precedence.claim()()
	before := "none" // differs from every GTID set
	stalled := false // the previous step made no progress either
	for {
		now, err := r.GTIDExecuted(ctx)
		if err != nil {
			return err
		}
		if now == before {
			const reason = "its locks have blocked replication on a member that must catch up, as for a change of master"
			if err := r.blockers.clear(ctx, replicating, reason, stalled); err != nil {
				return err
			}
		}
		stalled = now == before
		before = now
		if late, err := r.waitFor(ctx, set); err != nil || !late {
			return err
		}
	}
}

// AwaitExecuted waits until the server has executed every transaction of the set. If ctx ends
// first, it returns ctx's error. Unlike WaitForExecutedKillingClients, it kills no sessions.
func (r *Replica) AwaitExecuted(ctx context.Context, set string) error {
	for {
		if late, err := r.waitFor(ctx, set); err != nil || !late {
			return err
		}
	}
}

// waitFor waits up to waitStep for the server to execute the GTID set. During the wait, the agent
// sends each transaction to the applier at once, instead of holding it back to form a batch.
func (r *Replica) waitFor(ctx context.Context, set string) (late bool, err error) {
	defer r.Ledger().AddWaiter()()
	return r.waitOnce(ctx, set, waitStep)
}

func (r *Replica) waitOnce(ctx context.Context, set string, limit time.Duration) (late bool, err error) {
	if err := r.DB().QueryRowContext(ctx, "SELECT WAIT_FOR_EXECUTED_GTID_SET(?, ?)", set, limit.Seconds()).Scan(&late); err != nil {
		return false, fmt.Errorf("wait until the server has executed a GTID set: %w", err)
	}
	return late, nil
}
