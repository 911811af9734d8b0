package mysqld

import (
	"context"
	"errors"
	"os"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/phxsql/phxsql/internal/harness/testenv"
)

const (
	secretA = "00112233445566778899aabbccddeeff"
	secretB = "ffeeddccbbaa99887766554433221100"
)

// rotated checks that the server accepts only the current passwords.
func rotated(t *testing.T, s *Server, want string, old ...string) {
	t.Helper()
	if s.Agents.password() != want {
		t.Fatalf("the agent uses %s", s.Agents.password())
	}
	for user, password := range map[string]string{AgentUser: want, CopyUser: copySecret(want)} {
		if err := s.Agents.accepts(bounded(t), user, password); err != nil {
			t.Error(err)
		}
	}
	for _, o := range old {
		if s.Agents.accepts(bounded(t), AgentUser, o) == nil || s.Agents.accepts(bounded(t), CopyUser, copySecret(o)) == nil {
			t.Errorf("the old password %s is still accepted", o)
		}
	}
	for _, name := range []string{secretName, accountsName} {
		if b, err := os.ReadFile(s.cfg.path(name)); err != nil || !strings.Contains(string(b), want) {
			t.Errorf("%s does not hold the new password: %v", name, err)
		}
	}
}

func rotate(t *testing.T, s *Server, secret string) {
	t.Helper()
	if err := s.Agents.Rotate(bounded(t), secret); err != nil {
		t.Fatal(err)
	}
	if err := s.Agents.ForgetOld(bounded(t)); err != nil {
		t.Fatal(err)
	}
}

func TestRotate(t *testing.T) {
	t.Parallel()
	s := startServer(t, testConfig(t))
	first := s.Agents.password()
	if err := s.Agents.Rotate(bounded(t), secretA); !errors.Is(err, ErrBusy) {
		t.Errorf("a server between two roles: %v", err)
	}
	set := executed(t, s)

	// The server remains a replica, and nothing is written to the binary log.
	if err := s.Replica.Start(bounded(t), Source{Host: "127.0.0.1", Port: 1, User: "u", Password: "p"}); err != nil {
		t.Fatal(err)
	}
	rotate(t, s, secretA)
	rotated(t, s, secretA, first)
	if ro, err := s.ReadOnly(bounded(t)); err != nil || !ro {
		t.Errorf("the replica is writable: %v", err)
	}
	if got := executed(t, s); got != set {
		t.Errorf("executed %s, was %s", got, set)
	}

	// The agent can log in throughout the rotation.
	if err := s.Replica.Stop(bounded(t), true); err != nil {
		t.Fatal(err)
	}
	writable(t, s, true)
	ctx, stop := context.WithCancel(bounded(t))
	var clients sync.WaitGroup
	for range 2 {
		clients.Go(func() {
			for ctx.Err() == nil {
				user, password := s.Agent()
				if err := s.Agents.accepts(bounded(t), user, password); err != nil {
					t.Error(err)
				}
			}
		})
	}
	if err := s.Agents.Rotate(bounded(t), secretB); err != nil {
		t.Error(err)
	}
	stop()
	clients.Wait()
	if err := s.Agents.accepts(bounded(t), AgentUser, secretA); err != nil {
		t.Errorf("the old password is forgotten too soon: %v", err)
	}
	rotate(t, s, secretB)
	rotated(t, s, secretB, first, secretA)
	if got := executed(t, s); got != set {
		t.Errorf("executed %s, was %s", got, set)
	}
}

// Accounts can be changed while a replica is replicating, but not while its applier waits for a
// lock, because super_read_only could not be set again.
func TestAccountChangeRejectedWhileApplierWaitsForLock(t *testing.T) {
	t.Parallel()
	source, replica := pair(t)
	must(t, source, "CREATE DATABASE d")
	must(t, source, "CREATE TABLE d.t (a INT PRIMARY KEY)")
	caughtUp(t, source, replica)
	reader, end, err := replica.Sessions.Session(bounded(t))
	if err != nil {
		t.Fatal(err)
	}
	defer end()
	for _, q := range []string{"BEGIN", "SELECT * FROM d.t"} {
		if _, err := reader.ExecContext(bounded(t), q); err != nil {
			t.Fatal(err)
		}
	}
	must(t, source, "ALTER TABLE d.t ADD b INT")
	testenv.Eventually(t, "the applier waits", func() bool {
		return scan[int](t, replica, "SELECT COUNT(*) FROM information_schema.processlist WHERE state = 'Waiting for table metadata lock'") > 0
	})
	if err := replica.Agents.AllowCopies(bounded(t), true); !errors.Is(err, ErrBusy) {
		t.Errorf("the applier waits, and accounts change: %v", err)
	}
	if _, err := reader.ExecContext(bounded(t), "COMMIT"); err != nil {
		t.Fatal(err)
	}
	caughtUp(t, source, replica)
	for _, on := range []bool{true, false} {
		testenv.Eventually(t, "the applier is idle", func() bool {
			err := replica.Agents.AllowCopies(bounded(t), on)
			if err != nil && !errors.Is(err, ErrBusy) {
				t.Fatal(err)
			}
			return err == nil
		})
		if replica.Agents.CopiesAllowed() != on || (replica.Copies.PrepareDonor(bounded(t)) == nil) != on {
			t.Errorf("wrong state of the clone account: want %v", on)
		}
	}
	if ro, err := replica.ReadOnly(bounded(t)); err != nil || !ro {
		t.Errorf("the replica is writable: %v", err)
	}
}

// A client's backup lock does not prevent cloning. Neither the lock nor a canceled caller causes
// the server to be killed.
func TestAccountChangesUnderClientLocks(t *testing.T) {
	t.Parallel()
	s := startServer(t, testConfig(t))
	if err := s.Replica.Start(bounded(t), Source{Host: "127.0.0.1", Port: 1, User: "u", Password: "p"}); err != nil {
		t.Fatal(err)
	}
	pid := s.PID()
	for lock, copies := range map[string]bool{"LOCK INSTANCE FOR BACKUP": true, "FLUSH TABLES WITH READ LOCK": false} {
		backup, end, err := s.Sessions.Session(bounded(t))
		if err != nil {
			t.Fatal(err)
		}
		if _, err := backup.ExecContext(bounded(t), lock); err != nil {
			t.Fatal(err)
		}
		if err := s.Agents.Rotate(bounded(t), secretA); !errors.Is(err, ErrBusy) {
			t.Errorf("%s: rotation: %v", lock, err)
		}
		for _, on := range []bool{true, false} {
			err := s.Agents.AllowCopies(bounded(t), on)
			if copies && err != nil || !copies && on && !errors.Is(err, ErrBusy) {
				t.Errorf("%s: allow copies %v: %v", lock, on, err)
			}
			if got := s.Copies.PrepareDonor(bounded(t)) == nil; got != (on && copies) {
				t.Errorf("%s: the account is open: %v, after allow copies %v", lock, got, on)
			}
		}
		ctx, cancel := context.WithTimeout(bounded(t), 300*time.Millisecond)
		if err := s.Agents.Rotate(ctx, secretA); err == nil {
			t.Errorf("%s: rotation succeeded despite the timeout", lock)
		}
		cancel()
		end()
	}
	rotate(t, s, secretA)
	if ro, err := s.ReadOnly(bounded(t)); err != nil || !ro || s.PID() != pid {
		t.Errorf("read-only: %v, %v; another process: %v", ro, err, s.PID() != pid)
	}
}

// An interrupted rotation is completed by a retry, or by a restart.
func TestInterruptedRotationCompletes(t *testing.T) {
	t.Parallel()
	s := startServer(t, testConfig(t))
	writable(t, s, true)
	first := s.Agents.password()
	half := func(secret string) {
		must(t, s, "ALTER USER 'phxsql_agent'@'localhost' IDENTIFIED BY '"+secret+"' RETAIN CURRENT PASSWORD")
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
	start(t, s)
	rotated(t, s, secretB, first, secretA)
	if err := s.Shutdown(bounded(t)); err != nil {
		t.Fatal(err)
	}
	if err := s.Agents.Rotate(bounded(t), secretA); err != nil {
		t.Fatal(err)
	}
	start(t, s)
	rotated(t, s, secretA, secretB)
	if err := s.Agents.Rotate(bounded(t), "x'; DROP"); err == nil {
		t.Error("a malformed password was accepted")
	}
}
