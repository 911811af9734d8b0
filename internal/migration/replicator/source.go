package replicator

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/admin/remedy"
	"github.com/phxsql/phxsql/internal/migration/acl"
	"github.com/phxsql/phxsql/internal/migration/hosting"
	"github.com/phxsql/phxsql/internal/mysql/endpoint"
	"github.com/phxsql/phxsql/internal/mysql/gtid"
	"github.com/phxsql/phxsql/internal/mysql/table"
	"github.com/phxsql/phxsql/internal/mysql/wire"
	"github.com/phxsql/phxsql/internal/platform/hint"
	"github.com/phxsql/phxsql/internal/platform/problem"
	"github.com/phxsql/phxsql/internal/sql/sqltext"
	"github.com/phxsql/phxsql/internal/sql/syntax"
)

// queryTimeout is the time limit for one query. lockTimeout is how long the statement that makes
// the source read-only may wait for running transactions.
const (
	queryTimeout = 5 * time.Second
	lockTimeout  = 5 * time.Second
)

// source is an SQL connection to the source server, separate from the binary log dump.
type source struct{ db *sql.DB }

// openSource returns a source that connects on its first query.
func openSource(creds login) (*source, error) {
	c, err := creds.Config()
	if err != nil {
		return nil, err
	}
	c.ReadTimeout = 2 * lockTimeout
	db, err := endpoint.Open(c)
	if err != nil {
		return nil, err
	}
	db.SetMaxOpenConns(1)
	return &source{db}, nil
}

func (s *source) close() { _ = s.db.Close() }

// sourceInfo holds the global variables of the source that matter for replication.
type sourceInfo struct {
	version, uuid     string
	gtids             bool // true if the source writes GTIDs
	binlog            bool
	format, image     string
	readOnly, superRO bool
	lowerCase         int // lower_case_table_names
}

func (s *source) info(ctx context.Context) (sourceInfo, error) {
	ctx, cancel := context.WithTimeout(ctx, queryTimeout)
	defer cancel()
	var a sourceInfo
	var mode string
	err := s.db.QueryRowContext(ctx, `SELECT @@GLOBAL.version, @@GLOBAL.server_uuid, @@GLOBAL.gtid_mode, @@GLOBAL.log_bin, @@GLOBAL.binlog_format,
		@@GLOBAL.binlog_row_image, @@GLOBAL.read_only, @@GLOBAL.super_read_only, @@GLOBAL.lower_case_table_names`).
		Scan(&a.version, &a.uuid, &mode, &a.binlog, &a.format, &a.image, &a.readOnly, &a.superRO, &a.lowerCase)
	if err != nil {
		return a, fmt.Errorf("read the source's variables: %w", err)
	}
	a.gtids = mode == "ON"
	return a, nil
}

// binlogEnd is the end position and executed GTID set of a server's binary log.
type binlogEnd struct {
	file     string
	position uint64
	executed *gtid.Set
}

func (e binlogEnd) pos() binlogPos { return binlogPos{file: e.file, position: e.position} }

// end queries the current end of the binary log.
func (s *source) end(ctx context.Context) (binlogEnd, error) {
	ctx, cancel := context.WithTimeout(ctx, queryTimeout)
	defer cancel()
	e, err := s.status(ctx, "SHOW BINARY LOG STATUS")
	if wire.HasCode(err, wire.CodeSyntax) { // MySQL before 8.2 has only the older statement
		e, err = s.status(ctx, "SHOW MASTER STATUS")
	}
	return e, err
}

func (s *source) status(ctx context.Context, statement string) (binlogEnd, error) {
	row, err := table.FirstRecord(ctx, s.db, statement)
	if err != nil {
		return binlogEnd{}, fmt.Errorf("%s: %w", statement, err)
	}
	if row == nil {
		return binlogEnd{}, fmt.Errorf("%s: binary logging is disabled on the source", statement)
	}
	e := binlogEnd{file: row["file"]}
	if e.position, err = strconv.ParseUint(row["position"], 10, 64); err != nil {
		return binlogEnd{}, fmt.Errorf("%s: position %q: %w", statement, row["position"], err)
	}
	e.executed, err = gtid.ParseSet(strings.Join(strings.Fields(row["executed_gtid_set"]), ""))
	return e, err
}

// quiesce makes the source read-only for all accounts. When quiesce returns, every committed
// transaction is in the source's binary log. It ignores the cancellation of ctx, because an
// abandoned SET statement could take effect after the source has been made writable again.
func (s *source) quiesce(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), 2*lockTimeout)
	defer cancel()
	for _, statement := range []string{fmt.Sprintf("SET SESSION lock_wait_timeout = %d", int(lockTimeout.Seconds())), "SET GLOBAL super_read_only = ON"} {
		if _, err := s.db.ExecContext(ctx, statement); err != nil {
			return readOnlyHint(err)
		}
	}
	return nil
}

// persistsReadOnly reports whether the source has persisted super_read_only = ON. The result is
// false for a server that cannot show persisted variables, such as MySQL 5.7.
func (s *source) persistsReadOnly(ctx context.Context) (persisted bool, err error) {
	ctx, cancel := context.WithTimeout(ctx, queryTimeout)
	defer cancel()
	err = s.db.QueryRowContext(ctx, `SELECT COUNT(*) > 0 FROM performance_schema.persisted_variables
		WHERE variable_name = 'super_read_only' AND variable_value IN ('ON', '1')`).Scan(&persisted)
	if err != nil && !wire.IsServerError(err) {
		return false, fmt.Errorf("read the source's persisted variables: %w", err)
	}
	return persisted, nil
}

// persistReadOnly keeps the source read-only across restarts, and returns a notice if it cannot, as
// on MySQL 5.7. Otherwise, an application that still connects to the source could make writes that
// are never replicated. The statement does not change the current value, because another leader may
// have made the source writable again. Like quiesce, it ignores the cancellation of ctx.
func (s *source) persistReadOnly(ctx context.Context, locked []acl.Name) []api.Problem {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), queryTimeout)
	defer cancel()
	var a sourceInfo
	_, err := s.db.ExecContext(ctx, "SET PERSIST super_read_only = @@GLOBAL.super_read_only")
	if err == nil {
		a, err = s.info(ctx)
	}
	reason := "super_read_only is off"
	switch {
	case a.superRO:
		return nil
	case len(locked) > 0:
		reason = "its MySQL version lacks SET PERSIST; root, the import's account and scheduled events could then write, " +
			"and these accounts are locked there until a failback: " + listAccounts(locked)
	case wire.HasCode(err, wire.CodeSyntax):
		reason = "its MySQL version lacks SET PERSIST"
	case wire.HasCode(err, wire.CodePrivilegeNeeded):
		reason = "the import's account may not run SET PERSIST"
	case err != nil:
		reason = err.Error()
	}
	return []api.Problem{{
		Name: problem.ReadOnlyNotPersisted, Reason: "the source may accept writes again after a restart: " + reason,
		Hint: remedy.Of(problem.ReadOnlyNotPersisted, remedy.English),
	}}
}

// replicates reports whether the source is itself a running replica. This matters because a replica
// keeps applying transactions even when it is read-only.
func (s *source) replicates(ctx context.Context) (running bool, err error) {
	ctx, cancel := context.WithTimeout(ctx, queryTimeout)
	defer cancel()
	channels, err := table.Records[map[string]string](ctx, s.db, "SHOW REPLICA STATUS")
	if wire.HasCode(err, wire.CodeSyntax) { // MySQL before 8.0.22 has only the older statement
		channels, err = table.Records[map[string]string](ctx, s.db, "SHOW SLAVE STATUS")
	}
	if err != nil {
		return false, fmt.Errorf("read the source's replication status: %w", err)
	}
	return slices.ContainsFunc(channels, func(c map[string]string) bool {
		return c["replica_sql_running"] == "Yes" || c["slave_sql_running"] == "Yes"
	}), nil
}

// inGroup reports whether the source belongs to a Galera cluster or a replication group in which
// other members can accept writes. That includes a member that has lost contact with the others.
func (s *source) inGroup(ctx context.Context) (member bool, err error) {
	ctx, cancel := context.WithTimeout(ctx, queryTimeout)
	defer cancel()
	galera, err := table.Strings(ctx, s.db, `SHOW GLOBAL STATUS WHERE variable_name = 'wsrep_cluster_size' AND value NOT IN ('0', '1')
		OR variable_name = 'wsrep_cluster_status' AND value = 'non-Primary'`)
	if err == nil && len(galera) == 0 {
		// Look for the plugin first, because the account may lack access to the Performance Schema.
		err = s.db.QueryRowContext(ctx,
			"SELECT COUNT(*) > 0 FROM information_schema.plugins WHERE plugin_name = 'group_replication' AND plugin_status = 'ACTIVE'").Scan(&member)
	}
	if member {
		err = s.db.QueryRowContext(ctx, `SELECT IFNULL(SUM(member_state <> 'OFFLINE') > 1 OR SUM(member_state = 'ERROR') > 0, 0)
			FROM performance_schema.replication_group_members`).Scan(&member)
	}
	if err != nil && !wire.HasCode(err, wire.CodeNoSuchTable) {
		return false, fmt.Errorf("read the source's group membership: %w", err)
	}
	return (err == nil && member) || len(galera) > 0, nil
}

// checkSoleWriter returns an error if the source receives transactions from other servers, which
// making it read-only does not stop.
func (s *source) checkSoleWriter(ctx context.Context) error {
	if member, err := s.inGroup(ctx); err != nil {
		return err
	} else if member {
		return hint.Add(errors.New("the source is a member of a group that still accepts writes, which the cluster would lose"),
			"stop Group Replication or Galera on the other members, so that the source is the only one")
	}
	if replica, err := s.replicates(ctx); err != nil || !replica {
		return err
	}
	return hint.Add(errors.New("the source is a replica and still applies transactions, which the cluster would lose"),
		"stop writes on its own source, let it catch up, and stop its replication; for a PhxSQL cluster, specify the read-write ports")
}

// checkIdle returns an error if a write has been running on the source for several seconds. Making
// the source read-only would have to wait for that write, and would block all other writers
// meanwhile.
func (s *source) checkIdle(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, queryTimeout)
	defer cancel()
	const long = "SELECT id, time, LEFT(info, 1000) FROM information_schema.processlist " +
		"WHERE command IN ('Query', 'Execute') AND time >= 3 AND info IS NOT NULL"
	return table.Inspect(ctx, s.db, long, nil, func(rows *sql.Rows) error {
		var id, seconds, text string
		if err := rows.Scan(&id, &seconds, &text); err != nil {
			return err
		}
		if h := syntax.HeadingOf(text, sqltext.Mode{}); !h.IsDDL && !h.IsWrite() {
			return nil
		}
		return hint.Add(fmt.Errorf("session %s on the source has been writing for %s s", id, seconds),
			"wait until it ends, or run KILL QUERY "+id+" on the source")
	})
}

// mayQuiesce checks, without changing anything, that the account may make the server read-only.
func (s *source) mayQuiesce(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, queryTimeout)
	defer cancel()
	_, err := s.db.ExecContext(ctx, "SET GLOBAL super_read_only = @@GLOBAL.super_read_only")
	return err
}

// release makes the source writable again after a cut-over has made it read-only; see quiesce.
func (s *source) release(ctx context.Context, st State) error {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), queryTimeout)
	defer cancel()
	statement := "SET GLOBAL read_only = OFF" // this also turns off super_read_only
	if st.HadReadOnly {
		statement = "SET GLOBAL super_read_only = OFF"
	}
	// Ignore a missing privilege: in that case, quiesce has failed too, so there is nothing to undo.
	if _, err := s.db.ExecContext(ctx, statement); err != nil && !wire.HasCode(err, wire.CodePrivilegeNeeded) {
		return hint.Add(fmt.Errorf("make the source writable again: %w", err), "this is retried; or run '"+statement+"' on the source")
	}
	if st.HadPersisted {
		return nil
	}
	// Ignore a refusal: such a server has refused SET PERSIST too.
	if _, err := s.db.ExecContext(ctx, "RESET PERSIST IF EXISTS super_read_only"); err != nil && !wire.IsServerError(err) {
		return fmt.Errorf("remove the source's persisted super_read_only: %w", err)
	}
	return nil
}

func readOnlyHint(err error) error {
	next := makeReadOnlyHint(hosting.None)
	if !wire.IsServerError(err) || wire.HasCode(err, wire.CodeLockWaitTimeout) {
		next = "end long transactions and LOCK TABLES on the source, then repeat the command"
	}
	return hint.Add(fmt.Errorf("make the source read-only: %w", err), next)
}

// validate rejects a server that the cluster cannot replicate from.
func (a sourceInfo) validate(req *api.FollowStart) error {
	refuse := func(reason, next string) error { return api.Refused("source_unfit", reason, next) }
	switch {
	case strings.Contains(strings.ToLower(a.version), "mariadb"):
		return refuse("the source is MariaDB "+a.version, "MySQL cannot apply its binary log: load a dump instead")
	case !a.binlog:
		return refuse("binary logging is disabled on the source", "start it with log_bin")
	case a.format != "ROW":
		return refuse("binlog_format is "+a.format, "run 'SET GLOBAL binlog_format = ROW' there, and reconnect its clients before the copy")
	case req.GTIDs != "" && !a.gtids:
		return refuse("the server's gtid_mode is not ON", "specify a file and position instead of GTIDs")
	}
	return nil
}
