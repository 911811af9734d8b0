// Package failback turns the source server of a completed migration into a replica of the cluster,
// and can later make that server writable again. The package communicates only with the source
// server. Package binlogserver converts the cluster's binary log for that server.
package failback

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/go-sql-driver/mysql"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/migration/importer"
	"github.com/phxsql/phxsql/internal/mysql/endpoint"
	"github.com/phxsql/phxsql/internal/mysql/sqladmin"
	"github.com/phxsql/phxsql/internal/mysql/table"
	"github.com/phxsql/phxsql/internal/mysql/wire"
	"github.com/phxsql/phxsql/internal/platform/display"
	"github.com/phxsql/phxsql/internal/platform/hint"
	"github.com/phxsql/phxsql/internal/platform/retry"
)

// User is the replication account that the former source uses in the cluster.
const User = "cluster-failback"

// pollInterval is how often the replica's status is read.
const pollInterval = 50 * time.Millisecond

// Server is the MySQL server that was the source of the migration.
type Server struct {
	db      *sql.DB
	version importer.Version
	// About holds the UUID, version and GTID mode of this server. The cluster needs them to send
	// the server a binary log that it can apply.
	About api.FormerSource
	// ReadOnly is the server's super_read_only.
	ReadOnly bool
	// Plain means that the operator has turned TLS off for this server. Its replication may then also
	// be unencrypted.
	Plain bool
}

// Open connects to the server.
func Open(ctx context.Context, c *mysql.Config) (*Server, error) {
	c = c.Clone()
	c.InterpolateParams = true
	db, err := endpoint.Open(c)
	if err != nil {
		return nil, err
	}
	s := &Server{db: db, Plain: c.TLS == nil}
	err = s.db.QueryRowContext(ctx, "SELECT @@GLOBAL.server_uuid, @@GLOBAL.version, @@GLOBAL.gtid_mode = 'ON', @@GLOBAL.super_read_only").
		Scan(&s.About.UUID, &s.About.Version, &s.About.GTIDs, &s.ReadOnly)
	if err == nil {
		s.version, err = importer.ParseVersion(s.About.Version)
	}
	allowed := false
	if err == nil {
		allowed, err = importer.MayFailBack(ctx, s.db)
	}
	if wire.HasCode(err, wire.CodeAccountLocked) {
		err = hint.Add(err, lockedHint)
	}
	if err != nil {
		return nil, errors.Join(fmt.Errorf("connect to %s: %w", c.Addr, err), s.Close())
	}
	if !allowed {
		return nil, errors.Join(hint.Add(fmt.Errorf("the account %s lacks privileges on the source server", c.User), privilegesHint), s.Close())
	}
	s.About.NoKeyring = s.lacksKeyring(ctx)
	return s, nil
}

// lacksKeyring reports whether the server has neither a keyring plugin nor a keyring component. It returns false if that is
// unknown, because replication that stops is better than tables that lose their encryption unnoticed.
func (s *Server) lacksKeyring(ctx context.Context) bool {
	query := "SELECT NOT EXISTS (SELECT 1 FROM information_schema.plugins WHERE plugin_type = 'KEYRING' AND plugin_status = 'ACTIVE')"
	if !s.version.Before(8, 0, 24) {
		query += " AND NOT EXISTS (SELECT 1 FROM performance_schema.keyring_component_status)"
	}
	var lacks bool
	return s.db.QueryRowContext(ctx, query).Scan(&lacks) == nil && lacks
}

const privilegesHint = "use an account with SUPER, RELOAD and EVENT on *.*, such as root"

// Close closes all connections.
func (s *Server) Close() error { return s.db.Close() }

// NeedsNativePassword reports whether the server is too old to replicate with
// caching_sha2_password, and needs mysql_native_password instead.
func (s *Server) NeedsNativePassword() bool { return s.version.Before(8, 0, 4) }

// oldTerms converts a statement to the MASTER and SLAVE syntax of MySQL versions before 8.0.23.
// newTerms converts the lowercase column names of SHOW SLAVE STATUS to those of SHOW REPLICA
// STATUS.
var (
	oldTerms = strings.NewReplacer("REPLICATION SOURCE", "MASTER", "SOURCE", "MASTER", "REPLICA", "SLAVE")
	newTerms = strings.NewReplacer("master", "source", "slave", "replica")
)

func (s *Server) dialect(statement string) string {
	if s.version.Before(8, 0, 23) {
		return oldTerms.Replace(statement)
	}
	return statement
}

func (s *Server) exec(ctx context.Context, statement string, args ...any) error {
	statement = s.dialect(statement)
	_, err := s.db.ExecContext(ctx, statement, args...)
	if err == nil {
		return nil
	}
	err = fmt.Errorf("execute %.25s on the source server: %w", statement, err)
	if wire.HasCode(err, wire.CodePrivilegeNeeded) {
		return hint.Add(err, privilegesHint)
	}
	return err
}

// Position is a position in a binary log.
type Position struct {
	File   string
	Offset uint64
}

// String returns file:offset.
func (p Position) String() string { return fmt.Sprintf("%s:%d", p.File, p.Offset) }

func (p Position) before(o Position) bool {
	if p.File == o.File {
		return p.Offset < o.Offset
	}
	return len(p.File) < len(o.File) || (len(p.File) == len(o.File) && p.File < o.File)
}

// Replica is the state of the server's replication.
type Replica struct {
	Configured bool
	User, Host string
	// Running is true while the receiver and applier threads both run, and the receiver is
	// connected.
	Running bool
	Applied Position
	// Problem is the last error of the receiver or applier thread.
	Problem string

	receiverErrno           string
	applying, applierFailed bool
	filters                 []string // replication filters, as "name = value"
}

// Replica reads the state of the default replication channel.
func (s *Server) Replica(ctx context.Context) (Replica, error) {
	channels, err := table.Records[map[string]string](ctx, s.db, s.dialect("SHOW REPLICA STATUS"))
	if err != nil {
		return Replica{}, fmt.Errorf("read the replica status of the source server: %w", err)
	}
	for _, channel := range channels {
		if channel["channel_name"] != "" {
			continue
		}
		row := map[string]string{}
		for name, value := range channel {
			row[newTerms.Replace(name)] = value
		}
		return replicaOf(row), nil
	}
	return Replica{}, nil
}

func replicaOf(row map[string]string) Replica {
	offset, _ := strconv.ParseUint(row["exec_source_log_pos"], 10, 64)
	var filters []string
	for name, value := range row {
		if strings.HasPrefix(name, "replicate_") && value != "" {
			filters = append(filters, name+" = "+value)
		}
	}
	return Replica{
		Configured: true, filters: filters, User: row["source_user"], Host: row["source_host"],
		Running:       row["replica_io_running"] == "Yes" && row["replica_sql_running"] == "Yes",
		Applied:       Position{row["relay_source_log_file"], offset},
		Problem:       strings.TrimSpace(display.WithoutHashes(row["last_sql_error"]) + " " + row["last_io_error"]),
		receiverErrno: row["last_io_errno"],
		applying:      row["replica_sql_running"] == "Yes", applierFailed: row["last_sql_errno"] != "0",
	}
}

// Link holds the address and password with which the server connects to the cluster.
type Link struct {
	Host     string
	Port     int
	Password string // password of the failback account; see the constant User
	CAFile   string // the cluster's CA certificate on the server's machine; if empty, any certificate is accepted
}

// Start makes the former source server replicate from the cluster. The parameters from and through
// are positions in the cluster's binary log: replication begins at the first, and Start returns
// when the server has reached the second. It reports whether TLS is used.
func (s *Server) Start(ctx context.Context, l Link, from, through Position) (tls bool, err error) {
	change := "CHANGE REPLICATION SOURCE TO SOURCE_HOST = ?, SOURCE_PORT = ?, SOURCE_USER = ?, SOURCE_PASSWORD = ?, SOURCE_SSL = ?, SOURCE_SSL_CA = ?," +
		" SOURCE_LOG_FILE = ?, SOURCE_LOG_POS = ?, SOURCE_AUTO_POSITION = 0, SOURCE_CONNECT_RETRY = 1, SOURCE_RETRY_COUNT = 1000000"
	if !s.NeedsNativePassword() {
		change += ", GET_SOURCE_PUBLIC_KEY = 1"
	}
	for ssl := 1; ; ssl = 0 {
		if err := s.exec(ctx, change, l.Host, l.Port, User, l.Password, ssl, l.CAFile, from.File, from.Offset); err != nil {
			return false, err
		}
		if err := s.CheckAppliesAll(ctx); err != nil { // the server shows its filters only once the channel exists
			return false, err
		}
		if err := s.exec(ctx, "START REPLICA"); err != nil {
			return false, err
		}
		r, err := s.await(ctx, through, true)
		if ssl == 0 || r.receiverErrno != errnoTLS {
			return ssl == 1, err
		}
		if err := s.exec(ctx, "STOP REPLICA"); err != nil {
			return false, err
		}
		if !s.Plain || l.CAFile != "" {
			return false, hint.Add(errors.New("the source server cannot connect to the cluster with TLS: "+r.Problem),
				"check --cluster-ca and --via; if the two have no TLS version in common, --tls false allows plain text")
		}
	}
}

// Pause stops replication, and returns the position from which it can continue.
func (s *Server) Pause(ctx context.Context) (Position, error) {
	if err := s.exec(ctx, "STOP REPLICA"); err != nil {
		return Position{}, err
	}
	r, err := s.Replica(ctx)
	if err != nil || !r.applierFailed {
		return r.Applied, err
	}
	// Close any gaps in the applied transactions first. When a transaction fails, parallel workers
	// can leave earlier transactions unapplied. While gaps exist, no single position describes what
	// was applied.
	if err := s.exec(ctx, "START REPLICA SQL_THREAD UNTIL SQL_AFTER_MTS_GAPS"); err != nil {
		return Position{}, err
	}
	for r.applying = true; r.applying && err == nil; {
		if err = retry.Sleep(ctx, pollInterval); err == nil {
			r, err = s.Replica(ctx)
		}
	}
	if err == nil && r.applierFailed {
		err = r.stopped()
	}
	return r.Applied, err
}

func (r Replica) stopped() error {
	return hint.Add(fmt.Errorf("replication on the source server has stopped at %v: %s", r.Applied, r.Problem),
		"see SHOW REPLICA STATUS and the error log there")
}

// Await returns when the server has applied the cluster's binary log up to the given position. It
// fails as soon as the server reports an error.
func (s *Server) Await(ctx context.Context, through Position) error {
	_, err := s.await(ctx, through, false)
	return err
}

func (s *Server) await(ctx context.Context, through Position, starting bool) (Replica, error) {
	for {
		r, err := s.Replica(ctx)
		switch {
		case err != nil:
			return r, err
		case r.Configured && !r.Applied.before(through):
			return r, nil
		case r.Problem != "" || (!r.Running && !starting):
			return r, r.stopped()
		}
		if err := retry.Sleep(ctx, pollInterval); err != nil {
			return r, fmt.Errorf("wait for the source server, which has applied %v of %v: %w", r.Applied, through, err)
		}
	}
}

// Detach stops replication and removes its configuration.
func (s *Server) Detach(ctx context.Context) error {
	if err := s.exec(ctx, "STOP REPLICA FOR CHANNEL ''"); err != nil {
		return err
	}
	return s.exec(ctx, "RESET REPLICA ALL FOR CHANNEL ''")
}

// ErrUnknownOutcome is returned if the server may or may not have become writable.
var ErrUnknownOutcome = errors.New("it is not known whether the source server is writable")

// MakeWritable ends read-only mode, including the setting that persists across restarts.
func (s *Server) MakeWritable(ctx context.Context) error {
	if !s.version.Before(8, 0, 0) {
		if err := s.exec(ctx, "RESET PERSIST IF EXISTS super_read_only"); err != nil {
			return err
		}
	}
	err := s.exec(ctx, "SET GLOBAL read_only = OFF")
	if err != nil && !wire.IsServerError(err) {
		return fmt.Errorf("%w: %w", ErrUnknownOutcome, err)
	}
	return err
}

// EnableEvents enables the scheduled events that are disabled on this server only because it was a
// replica. Events that are disabled in the cluster, or have ended there, become DISABLED.
func (s *Server) EnableEvents(ctx context.Context, cluster api.ReadOnlyResult) error {
	disabled := func(schema, name string) bool {
		return slices.ContainsFunc(cluster.DisabledEvents, func(d api.EventName) bool {
			return strings.EqualFold(d.Schema, schema) && strings.EqualFold(d.Name, name)
		})
	}
	return sqladmin.TakeOverEvents(ctx, s.db, cluster.EventsStartedThrough, disabled)
}
