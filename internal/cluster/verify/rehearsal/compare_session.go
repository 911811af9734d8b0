package rehearsal

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/phxsql/phxsql/internal/mysql/table"
	"github.com/phxsql/phxsql/internal/mysql/wire"
	"github.com/phxsql/phxsql/internal/sql/sqltext"
	"github.com/phxsql/phxsql/internal/sql/syntax"
)

const (
	// lockPoll is the interval at which a running statement is checked for lock waits.
	lockPoll = 50 * time.Millisecond
	// responseLimit is how long a server may take for anything but a sample. The round ends after that.
	responseLimit = 5 * time.Second
)

// sideSession is a server's session during a round. Its methods return an error only if the session is no longer
// usable; the server's refusal of a statement is part of the response.
type sideSession struct {
	Side
	ctx    context.Context //nolint:containedctx // the value lives for one call of Run
	name   string
	limits Limits
	now    time.Time // the value of NOW() on both servers

	id, version, switches string
	inSnapshot            bool
	schema                string
	settings              [][]byte // the SET statements in effect
	mode                  sqltext.Mode
	adopted               bool // settings is complete
}

func (s *sideSession) begin() error {
	row, err := s.row("SELECT CONNECTION_ID(), @@version, @@optimizer_switch", 3)
	if err == nil {
		s.id = row[0]
		s.version, s.switches = row[1], row[2]
		s.inSnapshot = true
		err = s.must("SAVEPOINT unlocked")
	}
	if err != nil {
		return fmt.Errorf("begin a round on the %s: %w", s.name, err)
	}
	return nil
}

// leaveSnapshot makes the session fit for preparing writes. It could commit nothing even if it executed one.
func (s *sideSession) leaveSnapshot() error {
	s.inSnapshot = false
	if err := s.must("ROLLBACK", "SET SESSION TRANSACTION READ WRITE", "SET autocommit = 0"); err != nil {
		return fmt.Errorf("end the snapshot on the %s: %w", s.name, err)
	}
	return nil
}

// command runs a statement that takes no locks.
func (s *sideSession) command(text string) (*response, error) {
	r := &response{}
	return r, s.within(responseLimit, func() error { return r.read(s, sideQuery{text: text, keepFields: true}, func(string) {}) })
}

// row runs a command that must return one row.
func (s *sideSession) row(text string, columns int) ([]string, error) {
	got, err := s.command(text)
	switch {
	case err != nil:
		return nil, err
	case got.failure != nil:
		return nil, fmt.Errorf("run %s: %w", text, got.failure)
	case len(got.fields) != 1 || len(got.fields[0]) != columns:
		return nil, fmt.Errorf("run %s: unexpected result", text)
	}
	return got.fields[0], nil
}

// must runs commands that have to succeed. During the snapshot, they must leave it intact.
func (s *sideSession) must(texts ...string) error {
	const snapshot = wire.StatusInTransaction | wire.StatusReadOnlyTransaction
	for _, text := range texts {
		got, err := s.command(text)
		switch {
		case err != nil:
			return err
		case got.failure != nil:
			return fmt.Errorf("run %s: %w", text, got.failure)
		case s.inSnapshot && got.status&snapshot != snapshot:
			return errors.New("the session is not in a read-only transaction")
		}
	}
	return nil
}

// within limits the time of an exchange with the server.
func (s *sideSession) within(limit time.Duration, exchange func() error) error {
	if err := s.ctx.Err(); err != nil {
		return err
	}
	if err := s.Conn.NetConn().SetDeadline(time.Now().Add(limit)); err != nil {
		return err
	}
	defer context.AfterFunc(s.ctx, s.abandon)()
	return exchange()
}

// abandon makes the exchange in progress fail.
func (s *sideSession) abandon() { _ = s.Conn.NetConn().SetDeadline(time.Now()) }

// removedMode matches the part of the default sql_mode of MySQL 5.7 that later versions reject. Applications
// copy it from the server, and it affects only GRANT.
var removedMode = regexp.MustCompile(`NO_AUTO_CREATE_USER,|,?NO_AUTO_CREATE_USER`)

// adopt gives the session a default database and the settings of a client, in place of the previous ones.
func (s *sideSession) adopt(schema string, settings [][]byte) (*response, error) {
	schema = cmp.Or(schema, "information_schema") // a session cannot return to having no database
	if s.adopted && schema == s.schema && slices.EqualFunc(settings, s.settings, bytes.Equal) {
		return &response{}, nil
	}
	s.adopted = false
	if err := s.must("SET NAMES utf8mb4, sql_mode = DEFAULT"); err != nil {
		return nil, err
	}
	for _, name := range variablesOf(s.settings) {
		if _, err := s.command("SET SESSION " + sqltext.Name(name) + " = DEFAULT"); err != nil {
			return nil, err
		}
	}
	s.schema, s.settings = schema, settings
	if got, err := s.guarded(func(r *response, stop func(string)) error {
		return r.read(s, sideQuery{text: "USE " + sqltext.Name(schema)}, stop)
	}); err != nil || !got.ok() {
		return got, err
	}
	version := sqltext.ParseVersion(s.version)
	for _, setting := range settings {
		if version >= 80000 {
			setting = removedMode.ReplaceAll(setting, nil)
		}
		if got, err := s.command(string(setting)); err != nil || !got.ok() {
			return got, err
		}
	}
	// The server's own limits apply if this process stops.
	own := fmt.Sprintf("SET lock_wait_timeout = 1, max_execution_time = %d, timestamp = %d", (s.limits.Time + time.Second).Milliseconds(), s.now.Unix())
	if version < 80000 {
		own += ", query_cache_type = OFF"
	}
	if err := s.must(own); err != nil {
		return nil, err
	}
	row, err := s.row("SELECT @@sql_mode, @@character_set_client LIMIT 1", 2)
	if err != nil {
		return nil, err
	}
	s.mode = sqltext.Mode{Encoding: sqltext.EncodingOf(row[1]), Version: version}.WithSQLMode(row[0])
	s.adopted = true
	return &response{}, nil
}

// clearVariables resets the user variables of a query, which an earlier one may have assigned.
func (s *sideSession) clearVariables(query string) error {
	if !strings.Contains(query, "@") {
		return nil
	}
	var assignments []string
	tokens := sqltext.Tokenize(query, s.mode)
	for i, t := range tokens {
		if tokens.Is(i-1, "@") && t.Kind != sqltext.Symbol {
			assignments = append(assignments, "@"+t.Text+" = CAST(NULL AS CHAR)")
		}
	}
	if len(assignments) == 0 {
		return nil
	}
	_, err := s.command("SET " + strings.Join(assignments, ", "))
	return err
}

// execute runs a query in the snapshot.
func (s *sideSession) execute(q sideQuery) (*response, error) {
	if !s.inSnapshot {
		return nil, errors.New("the snapshot has ended")
	}
	if err := s.clearVariables(q.text); err != nil {
		return nil, err
	}
	return s.guarded(func(r *response, stop func(string)) error { return r.read(s, q, stop) })
}

// prepareOnly prepares a statement and discards it. The server evaluates nothing for that.
func (s *sideSession) prepareOnly(text string) (*response, error) {
	return s.guarded(func(r *response, _ func(string)) error {
		id, err := r.prepare(s, text)
		if r.failure != nil && r.failure.Code == wire.CodeCannotPrepare { // the statement has been parsed
			r.failure = nil
			return err
		}
		if err != nil || r.failure != nil {
			return err
		}
		return s.Conn.CloseStatement(id)
	})
}

// guarded does an exchange that takes metadata locks, and then releases them. It interrupts the statement if it
// takes too long, if any session waits for a lock, or if the exchange calls stop with a reason.
func (s *sideSession) guarded(exchange func(r *response, stop func(reason string)) error) (*response, error) {
	r := &response{}
	stops, ended := make(chan string, 1), make(chan struct{})
	watched := make(chan error, 1)
	endWatch := sync.OnceFunc(func() { close(ended) })
	defer endWatch() // the exchange can panic
	go func() {
		reason, err := s.watch(stops, ended)
		if err != nil {
			s.abandon()
		}
		r.interrupted = reason
		watched <- err
	}()
	err := s.within(s.limits.Time+responseLimit, func() error {
		return exchange(r, func(reason string) {
			select {
			case stops <- reason:
			default:
			}
		})
	})
	endWatch()
	watchErr := <-watched
	if err != nil && s.ctx.Err() != nil { // the server would not notice that its client is gone
		_ = s.interrupt()
	}
	if err := cmp.Or(watchErr, err); err != nil {
		return nil, err
	}
	if s.inSnapshot { // unlike ROLLBACK, this keeps the snapshot
		return r, s.must("ROLLBACK TO SAVEPOINT unlocked")
	}
	return r, s.must("ROLLBACK")
}

// watch returns the reason for which it has interrupted the session's statement, if it has.
func (s *sideSession) watch(stops <-chan string, ended <-chan struct{}) (reason string, err error) {
	limit := time.Now().Add(s.limits.Time)
	poll := time.NewTicker(lockPoll)
	defer poll.Stop()
	for {
		select {
		case <-ended:
			return reason, nil
		case reason = <-stops:
		case <-poll.C:
		}
		if reason == "" && time.Now().After(limit) {
			reason = whyTooSlow
		}
		if reason == "" {
			if reason, err = s.lockWait(); err != nil {
				return "", err
			}
		}
		if reason != "" {
			if err := s.interrupt(); err != nil {
				return "", err
			}
		}
	}
}

// lockWait returns a reason if a session waits for a lock that a query can hold. The tables of a sample are not
// known, and MySQL 5.7 does not show metadata locks by default.
func (s *sideSession) lockWait() (reason string, err error) {
	ctx, cancel := context.WithTimeout(s.ctx, responseLimit)
	defer cancel()
	waiters, err := table.Strings(ctx, s.Monitor, `SELECT id FROM information_schema.processlist
		WHERE state LIKE 'Waiting for % metadata lock' OR state = 'Waiting for table flush' LIMIT 1`)
	if err != nil {
		return "", fmt.Errorf("check for lock waits: %w", err)
	}
	if len(waiters) > 0 {
		return whyLocked, nil
	}
	return "", nil
}

func (s *sideSession) interrupt() error {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(s.ctx), responseLimit)
	defer cancel()
	if _, err := s.Monitor.ExecContext(ctx, "KILL QUERY "+s.id); err != nil {
		return fmt.Errorf("interrupt a statement: %w", err)
	}
	return nil
}

// count returns the sum of global status variables.
func (s *sideSession) count(names ...string) (sum uint64, err error) {
	err = s.inspect("SHOW GLOBAL STATUS WHERE variable_name IN ("+sqltext.TextList(names)+")", func(row []string) {
		sum += parseCount(row[1])
	})
	return sum, err
}

// variablesOf returns the system variables that SET statements assign, except for the character sets.
func variablesOf(settings [][]byte) (names []string) {
	for _, setting := range settings {
		for _, a := range syntax.ParseText(string(setting), sqltext.Mode{}).Assignments {
			first := a.Target.At(a.Target.SkipAny(0, "@@", "session", "local", "."))
			name := first.Lower()
			name = name[strings.LastIndexByte(name, '.')+1:]
			if first.IsName() && !first.Is("names", "character", "charset") && !strings.HasPrefix(name, "character_set_") && name != "collation_connection" {
				names = append(names, name)
			}
		}
	}
	return names
}
