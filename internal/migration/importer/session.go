package importer

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"strconv"

	"golang.org/x/sync/errgroup"

	"github.com/phxsql/phxsql/internal/mysql/reconnect"
	"github.com/phxsql/phxsql/internal/mysql/table"
	"github.com/phxsql/phxsql/internal/mysql/wire"
)

// sourceSettings are statements that make a session's results independent of the source server's
// options. Older MySQL versions lack some of the variables, and do not need those settings.
var sourceSettings = []string{
	table.Settings + ", sql_quote_show_create = 1, collation_connection = utf8mb4_bin, autocommit = 1, max_execution_time = 0, wait_timeout = 86400" +
		", net_write_timeout = 900", // allow long stalls, because the import stops reading while the cluster fails over
	"SET SESSION TRANSACTION ISOLATION LEVEL REPEATABLE READ",
	"SET SESSION information_schema_stats_expiry = 0", "SET SESSION show_gipk_in_create_table_and_information_schema = ON",
	"SET SESSION print_identified_with_as_hex = ON",
}

// session connects to the source server.
func (o *Source) session(ctx context.Context) (*sql.Conn, error) {
	conn, err := o.db.Conn(ctx)
	if err != nil {
		return nil, fmt.Errorf("connect to the source server: %w", err)
	}
	for _, q := range o.dialect().settings {
		if _, err := conn.ExecContext(ctx, q); err != nil && !wire.HasCode(err, wire.CodeUnknownVariable) {
			return nil, errors.Join(fmt.Errorf("prepare a session of the source server: %w", err), conn.Close())
		}
	}
	return conn, nil
}

// session is a connection to the source server that another session can interrupt.
type session struct {
	*sql.Conn
	id       uint64
	server   string // identifies the server; the result of the SQL expression in the identity field
	identity string // see dialect
}

// sessions opens n sessions. If one fails, it closes all of them.
func (o *Source) sessions(ctx context.Context, n int) ([]*session, error) {
	all := make([]*session, n)
	var g errgroup.Group
	for i := range all {
		g.Go(func() error {
			conn, err := o.session(ctx)
			if err != nil {
				return err
			}
			all[i] = &session{Conn: conn, identity: o.dialect().identity}
			return all[i].identify(ctx)
		})
	}
	err := g.Wait()
	if err == nil {
		return all, nil
	}
	for _, s := range all {
		if s != nil {
			reconnect.Discard(s.Conn)
		}
	}
	return nil, err
}

func (s *session) identify(ctx context.Context) error {
	if err := s.QueryRowContext(ctx, "SELECT CONNECTION_ID(), "+s.identity).Scan(&s.id, &s.server); err != nil {
		return fmt.Errorf("identify a session of the source server: %w", err)
	}
	return nil
}

// kill runs KILL QUERY or KILL CONNECTION on another session. This needs no privilege, because both
// sessions use the same account. The statement first checks that both sessions are on the same
// server, and does nothing otherwise. After a failover, the source's address may lead to another
// server, where the same connection ID belongs to an unrelated session.
func (s *session) kill(ctx context.Context, what string, other *session) error {
	_, err := s.ExecContext(ctx, "KILL "+what+" IF("+s.identity+" = ?, "+strconv.FormatUint(other.id, 10)+", 0)", other.server)
	if wire.HasCode(err, wire.CodeNoSuchThread) {
		return nil
	}
	return err
}
