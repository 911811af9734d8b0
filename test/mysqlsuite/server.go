package mysqlsuite

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"io"
	"net"
	"path/filepath"
	"strings"
	"sync"

	"github.com/go-sql-driver/mysql"
)

// Server is the target of the tests: a port of a cluster, or a single server.
type Server struct {
	Name string
	// Addr, User and Password identify an account that has every privilege available to clients.
	// Addr is host:port or the path of a Unix socket.
	Addr, User, Password string
}

func (s Server) network() string {
	if filepath.IsAbs(s.Addr) {
		return "unix"
	}
	return "tcp"
}

// session holds the connection and the listeners for a server while tests run on it.
type session struct {
	Server
	db *sql.DB
	// socket and port are the Unix socket and the port on 127.0.0.1 at which the tests connect to
	// the server.
	socket, port string
	listeners    []net.Listener
	relays       sync.WaitGroup
}

func (s Server) connect() (*sql.DB, error) {
	c := mysql.NewConfig()
	c.User = s.User
	c.Passwd = s.Password
	c.Net = s.network()
	c.Addr = s.Addr
	c.TLSConfig = "preferred"
	connector, err := mysql.NewConnector(c)
	if err != nil {
		return nil, err
	}
	return sql.OpenDB(connector), nil
}

// open connects to a server and unlocks the account that tests log in with: root@localhost, without
// a password.
func (s Server) open(ctx context.Context, socket string) (*session, error) {
	db, err := s.connect()
	if err != nil {
		return nil, err
	}
	one := &session{Server: s, db: db, socket: socket}
	for _, endpoint := range [][2]string{{"unix", socket}, {"tcp", "127.0.0.1:0"}} {
		l, err := net.Listen(endpoint[0], endpoint[1])
		if err != nil {
			one.close()
			return nil, err
		}
		one.listeners = append(one.listeners, l)
		one.relays.Go(func() { one.relay(l) })
	}
	_, one.port, _ = net.SplitHostPort(one.listeners[1].Addr().String())
	for _, statement := range []string{
		"ALTER USER root@localhost IDENTIFIED BY '' ACCOUNT UNLOCK",
		"GRANT ALL PRIVILEGES ON *.* TO root@localhost WITH GRANT OPTION",
	} {
		if _, err := one.db.ExecContext(ctx, statement); err != nil {
			one.close()
			return nil, fmt.Errorf("prepare the %s: %s: %w", s.Name, statement, err)
		}
	}
	return one, nil
}

// openBoth opens a cluster and a single server, in that order, with their sockets in dir.
func openBoth(ctx context.Context, cluster, single Server, dir string) (both [2]*session, err error) {
	if both[0], err = cluster.open(ctx, filepath.Join(dir, "socket0")); err != nil {
		return both, err
	}
	if both[1], err = single.open(ctx, filepath.Join(dir, "socket1")); err != nil {
		both[0].close()
	}
	return both, err
}

func (s *session) close() {
	for _, l := range s.listeners {
		_ = l.Close()
	}
	_ = s.db.Close()
	s.relays.Wait()
}

// relay forwards the tests' connections to the server until the listener is closed.
func (s *session) relay(l net.Listener) {
	for {
		client, err := l.Accept()
		if err != nil {
			return
		}
		server, err := net.Dial(s.network(), s.Addr)
		if err != nil {
			_ = client.Close()
			continue
		}
		for _, way := range [][2]net.Conn{{client, server}, {server, client}} {
			s.relays.Go(func() {
				_, _ = io.Copy(way[0], way[1])
				_ = way[0].Close()
				_ = way[1].Close()
			})
		}
	}
}

// clean drops the schemas and accounts that an earlier test has left, and creates the schemas that
// tests expect.
func (s *session) clean(ctx context.Context) error {
	left, err := s.queryStrings(ctx, "SELECT CONCAT('DROP DATABASE `', REPLACE(schema_name, '`', '``'), '`') FROM information_schema.schemata"+
		" WHERE schema_name NOT IN ('mysql', 'sys', 'information_schema', 'performance_schema', 'mtr')")
	if err != nil {
		return err
	}
	accounts, err := s.queryStrings(ctx, `SELECT CONCAT('DROP USER ', QUOTE(user), '@', QUOTE(host)) FROM mysql.user
		WHERE user NOT LIKE 'mysql.%' AND user NOT LIKE 'phxsql\_%' AND user <> 'root' AND CONCAT(user, '@', host) <> CURRENT_USER()`)
	if err != nil {
		return err
	}
	for _, statement := range append(append(left, accounts...),
		"CREATE DATABASE test CHARACTER SET utf8mb4 COLLATE utf8mb4_0900_ai_ci",
		"CREATE DATABASE IF NOT EXISTS mtr",
		"CREATE PROCEDURE IF NOT EXISTS mtr.add_suppression(pattern VARCHAR(255)) BEGIN END") {
		if _, err := s.db.ExecContext(ctx, statement); err != nil {
			return fmt.Errorf("%s: %w", statement, err)
		}
	}
	return nil
}

func (s *session) queryStrings(ctx context.Context, query string, args ...any) (list []string, err error) {
	rows, err := s.db.QueryContext(ctx, query, args...)
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, rows.Close()) }()
	for rows.Next() {
		var text string
		if err := rows.Scan(&text); err != nil {
			return nil, err
		}
		list = append(list, strings.TrimSpace(text))
	}
	return list, rows.Err()
}
