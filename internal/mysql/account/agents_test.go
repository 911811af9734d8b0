package account

import (
	"context"
	"errors"
	"os"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/phxsql/phxsql/internal/harness/mysqltest/sqltest"
	"github.com/phxsql/phxsql/internal/harness/testenv"
	"github.com/phxsql/phxsql/internal/mysql/applier"
	"github.com/phxsql/phxsql/internal/mysql/sqladmin"
)

const (
	secretA = "00112233445566778899aabbccddeeff"
	secretB = "ffeeddccbbaa99887766554433221100"
)

// rotated checks that the server accepts only the current passwords.
func rotated(t *testing.T, s *Server, want string, old ...string) {
	t.Helper()
	if s.Agents.Password() != want {
		t.Fatalf("the agent uses %s", s.Agents.Password())
	}
	for user, password := range map[string]string{sqladmin.AgentUser: want, sqladmin.CopyUser: copySecret(want)} {
		if err := s.Agents.accepts(sqltest.Context(t), user, password); err != nil {
			t.Error(err)
		}
	}
	for _, o := range old {
		if s.Agents.accepts(sqltest.Context(t), sqladmin.AgentUser, o) == nil || s.Agents.accepts(sqltest.Context(t), sqladmin.CopyUser, copySecret(o)) == nil {
			t.Errorf("the old password %s is still accepted", o)
		}
	}
	for _, name := range []string{s.Agents.files.Secret, s.Agents.files.InitFile} {
		if b, err := os.ReadFile(name); err != nil || !strings.Contains(string(b), want) {
			t.Errorf("%s does not hold the new password: %v", name, err)
		}
	}
}

func rotate(t *testing.T, s *Server, secret string) {
	t.Helper()
	if err := s.Agents.Rotate(sqltest.Context(t), secret); err != nil {
		t.Fatal(err)
	}
	if err := s.Agents.DiscardOldPasswords(sqltest.Context(t)); err != nil {
		t.Fatal(err)
	}
}

// Rotate changes the passwords of the agent accounts without locking the agent out.
func TestAgentPasswordRotation(t *testing.T) {
	t.Parallel()
	s := startServer(t, sqltest.Config{})
	first := s.Agents.Password()
	if err := s.Agents.Rotate(sqltest.Context(t), secretA); !errors.Is(err, sqladmin.ErrBusy) {
		t.Errorf("a server between two roles: %v", err)
	}
	set := sqltest.Executed(t, s)

	// The server remains a replica, and nothing is written to the binary log.
	if err := s.Replica.Start(sqltest.Context(t), applier.Source{Host: "127.0.0.1", Port: 1, User: "u", Password: "p"}); err != nil {
		t.Fatal(err)
	}
	rotate(t, s, secretA)
	rotated(t, s, secretA, first)
	if ro, err := s.ReadOnly(sqltest.Context(t)); err != nil || !ro {
		t.Errorf("the replica is writable: %v", err)
	}
	if got := sqltest.Executed(t, s); got != set {
		t.Errorf("executed %s, was %s", got, set)
	}

	// The agent can log in throughout the rotation.
	if err := s.Replica.Stop(sqltest.Context(t), true); err != nil {
		t.Fatal(err)
	}
	sqltest.SetWritable(t, s, true)
	ctx, stop := context.WithCancel(sqltest.Context(t))
	var clients sync.WaitGroup
	for range 2 {
		clients.Go(func() {
			for ctx.Err() == nil {
				user, password := s.Agent()
				if err := s.Agents.accepts(sqltest.Context(t), user, password); err != nil {
					t.Error(err)
				}
			}
		})
	}
	if err := s.Agents.Rotate(sqltest.Context(t), secretB); err != nil {
		t.Error(err)
	}
	stop()
	clients.Wait()
	if err := s.Agents.accepts(sqltest.Context(t), sqladmin.AgentUser, secretA); err != nil {
		t.Errorf("the old password is forgotten too soon: %v", err)
	}
	rotate(t, s, secretB)
	rotated(t, s, secretB, first, secretA)
	if got := sqltest.Executed(t, s); got != set {
		t.Errorf("executed %s, was %s", got, set)
	}
}

// The agent accounts can be changed while a replica is replicating, except while its applier waits
// for a lock. A change briefly turns off super_read_only, and could not turn it back on during such
// a wait. The change must therefore be rejected with ErrBusy.
func TestAccountChangeRejectedWhileApplierWaitsForLock(t *testing.T) {
	testenv.OnlyFull(t)
	t.Parallel()
	source, replica := pair(t)
	sqltest.Exec(t, source, "CREATE DATABASE d")
	sqltest.Exec(t, source, "CREATE TABLE d.t (a INT PRIMARY KEY)")
	caughtUp(t, source, replica)
	reader, end, err := replica.Sessions.Session(sqltest.Context(t))
	if err != nil {
		t.Fatal(err)
	}
	defer end()
	for _, q := range []string{"BEGIN", "SELECT * FROM d.t"} {
		if _, err := reader.ExecContext(sqltest.Context(t), q); err != nil {
			t.Fatal(err)
		}
	}
	sqltest.Exec(t, source, "ALTER TABLE d.t ADD b INT")
	testenv.Eventually(t, "the applier waits", func() bool {
		return sqltest.Scan[int](t, replica, "SELECT COUNT(*) FROM information_schema.processlist WHERE state = 'Waiting for table metadata lock'") > 0
	})
	if err := replica.Agents.AllowCopies(sqltest.Context(t), true); !errors.Is(err, sqladmin.ErrBusy) {
		t.Errorf("the applier waits, and accounts change: %v", err)
	}
	if _, err := reader.ExecContext(sqltest.Context(t), "COMMIT"); err != nil {
		t.Fatal(err)
	}
	caughtUp(t, source, replica)
	for _, on := range []bool{true, false} {
		testenv.Eventually(t, "the applier is idle", func() bool {
			err := replica.Agents.AllowCopies(sqltest.Context(t), on)
			if err != nil && !errors.Is(err, sqladmin.ErrBusy) {
				t.Fatal(err)
			}
			return err == nil
		})
		if replica.Agents.CopiesAllowed() != on || (replica.Copies.PrepareDonor(sqltest.Context(t)) == nil) != on {
			t.Errorf("wrong state of the clone account: want %v", on)
		}
	}
	if ro, err := replica.ReadOnly(sqltest.Context(t)); err != nil || !ro {
		t.Errorf("the replica is writable: %v", err)
	}
}

// An account change can be blocked by a client's lock, or canceled by the caller. Neither case may
// kill the server. The test also checks that the clone account can be unlocked while a client holds
// the backup lock.
func TestServerIsNotKilledWhenClientBlocksAccountChange(t *testing.T) {
	testenv.OnlyFull(t)
	t.Parallel()
	s := startServer(t, sqltest.Config{})
	if err := s.Replica.Start(sqltest.Context(t), applier.Source{Host: "127.0.0.1", Port: 1, User: "u", Password: "p"}); err != nil {
		t.Fatal(err)
	}
	pid := s.PID()
	for lock, copies := range map[string]bool{"LOCK INSTANCE FOR BACKUP": true, "FLUSH TABLES WITH READ LOCK": false} {
		backup, end, err := s.Sessions.Session(sqltest.Context(t))
		if err != nil {
			t.Fatal(err)
		}
		if _, err := backup.ExecContext(sqltest.Context(t), lock); err != nil {
			t.Fatal(err)
		}
		if err := s.Agents.Rotate(sqltest.Context(t), secretA); !errors.Is(err, sqladmin.ErrBusy) {
			t.Errorf("%s: rotation: %v", lock, err)
		}
		for _, on := range []bool{true, false} {
			err := s.Agents.AllowCopies(sqltest.Context(t), on)
			if (copies && err != nil) || (!copies && on && !errors.Is(err, sqladmin.ErrBusy)) {
				t.Errorf("%s: allow copies %v: %v", lock, on, err)
			}
			if got := s.Copies.PrepareDonor(sqltest.Context(t)) == nil; got != (on && copies) {
				t.Errorf("%s: the account is open: %v, after allow copies %v", lock, got, on)
			}
		}
		ctx, cancel := context.WithTimeout(sqltest.Context(t), 300*time.Millisecond)
		if err := s.Agents.Rotate(ctx, secretA); err == nil {
			t.Errorf("%s: rotation succeeded despite the timeout", lock)
		}
		cancel()
		end()
	}
	rotate(t, s, secretA)
	if ro, err := s.ReadOnly(sqltest.Context(t)); err != nil || !ro || s.PID() != pid {
		t.Errorf("read-only: %v, %v; another process: %v", ro, err, s.PID() != pid)
	}
}

// An interrupted rotation is completed by a retry, or by a restart.
func TestInterruptedRotationCompletes(t *testing.T) {
	testenv.OnlyFull(t)
	t.Parallel()
	s := startServer(t, sqltest.Config{})
	sqltest.SetWritable(t, s, true)
	first := s.Agents.Password()
	half := func(secret string) {
		sqltest.Exec(t, s, "ALTER USER 'phxsql_agent'@'localhost' IDENTIFIED BY '"+secret+"' RETAIN CURRENT PASSWORD")
	}
	half(secretA)
	rotate(t, s, secretA)
	rotated(t, s, secretA, first)
	half(secretB)
	if err := s.Agents.storePassword(secretB); err != nil {
		t.Fatal(err)
	}
	if err := s.Kill(); err != nil {
		t.Fatal(err)
	}
	sqltest.Start(t, s)
	rotated(t, s, secretB, first, secretA)
	if err := s.Shutdown(sqltest.Context(t)); err != nil {
		t.Fatal(err)
	}
	if err := s.Agents.Rotate(sqltest.Context(t), secretA); err != nil {
		t.Fatal(err)
	}
	sqltest.Start(t, s)
	rotated(t, s, secretA, secretB)
	if err := s.Agents.Rotate(sqltest.Context(t), "x'; DROP"); err == nil {
		t.Error("a malformed password was accepted")
	}
}
