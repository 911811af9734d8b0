package control

import (
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/phxsql/phxsql/internal/admin/events"
	"github.com/phxsql/phxsql/internal/cluster/failover/decide"
)

// The error message of a crash determines whether the data counts as damaged. For example, a crash
// because of a full disk must not mark the data as damaged.
func TestErrorMessageDeterminesWhetherCrashIndicatesDamagedData(t *testing.T) {
	causes := map[error]bool{
		fmt.Errorf("start mysqld: %w", HarmlessError{errors.New("no progress")}): false,
	}
	for reason, want := range map[string]bool{
		"exit status 1: [ERROR] [MY-012960] [InnoDB] Cannot create redo log files":                                     true,
		"exit status 1: [ERROR] [MY-012640] [InnoDB] Error number 28 means 'No space left on device'":                  false,
		"exit status 1: [ERROR] [MY-010907] [Server] Disk is full writing './binlog.000002' (OS errno 28 - No space…)": false,
		"write /var/lib/phxsql/mysqld/my.cnf: no space left on device":                                                 false,
		"signal: killed": false,
		"[ERROR] [MY-011087] [Server] Different lower_case_table_names settings for server ('1') and data dictionary ('0').":                         false,
		"[ERROR] [MY-012222] [InnoDB] Data file './ibdata1' uses page size 16384, but the innodb_page_size start-up parameter is 8192":               false,
		"Space ID in fsp header is 16, but in the page header it is 18. | uses page size 1024, but the innodb_page_size start-up parameter is 16384": true,
	} {
		causes[errors.New(reason)] = want
	}
	for cause, want := range causes {
		s := &server{view: decide.Engine{StartFailed: true}}
		for range maxDataFaults {
			s.crashed(cause, 0, time.Now())
		}
		if s.dataDamaged() != want {
			t.Errorf("after %d exits with %q the data counts as damaged: %v", maxDataFaults, cause, !want)
		}
	}
}

func TestCrashOfRunningServerNeedsEvidenceOfDamage(t *testing.T) {
	crash := errors.New("exit status 2: mysqld got signal 11 (SIGSEGV)")
	for cause, want := range map[error]bool{crash: false, DamageError{crash}: true} {
		s, now := &server{}, time.Now()
		for range 20 {
			s.crashed(cause, 0, now)
		}
		if wait := s.at(now).Wait; s.dataDamaged() != want || (wait > maxRestartDelay) != want {
			t.Errorf("%T: damaged %v, next start in %v", cause, s.dataDamaged(), wait)
		}
	}
}

// The agent kills a server that has lost prepared XA transactions. The loop restarts that server
// without counting a crash.
func TestDeliberateRestartIsNotCountedAsCrash(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, l := newTestLoop(t)
		settle()
		for crashes, cause := range []error{HarmlessError{errors.New("killed on purpose")}, errors.New("signal: killed")} {
			w.exitWith(cause)
			settle()
			if e := l.last.Load().View.Engine; e.State != decide.EngineRunning || e.Crashes != crashes {
				t.Errorf("%v: state %v after %d crashes", cause, e.State, e.Crashes)
			}
		}
	})
}

// delayedServer is a server whose supervisor refuses to start it before the time retry.
type delayedServer struct {
	*fakeEnv
	retry time.Time
}

func (s delayedServer) Crashed() time.Duration { return time.Until(s.retry) }

// After a crash, the loop must not start mysqld before the supervisor's restart delay has passed.
// The supervisor would refuse the start, and the loop would count the refusal as another crash.
func TestRestartWaitsForSupervisorDelay(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newFakeEnv()
		s := delayedServer{w, time.Now().Add(time.Second)}
		slow := Reporter{Record: func(events.Event) { time.Sleep(time.Millisecond) }}
		l := newLoop(Options{Server: s, Gate: w, Reporter: slow, Logger: slog.New(slog.DiscardHandler)})
		l.exited(l.server.run, errors.New("signal: killed"))
		if early := s.retry.Sub(l.server.waitUntil); early > 0 {
			t.Errorf("the next start is %v too early", early)
		}
	})
}

// fullDiskServer is a server that cannot be started.
type fullDiskServer struct{ *fakeEnv }

func (fullDiskServer) Crashed() time.Duration { return time.Minute }

func TestFailedStartIsNotReportedAsExit(t *testing.T) {
	w := newFakeEnv()
	l := newLoop(Options{Server: fullDiskServer{w}, Gate: w, Logger: slog.New(slog.DiscardHandler)})
	reported := func() string {
		return fmt.Sprint(decide.Decide(decide.View{Member: true, Engine: l.server.at(time.Now())}))
	}
	l.failed(decide.KindStartEngine, errors.New("write option file: no space left on device"))
	if got := reported(); !strings.Contains(got, "cannot be started") || strings.Contains(got, "exited") {
		t.Errorf("after a failed start: %s", got)
	}
	l.server.prepare(decide.KindStartEngine)
	l.exited(l.server.run, errors.New("signal: killed"))
	if got := reported(); !strings.Contains(got, "exited unexpectedly") {
		t.Errorf("after a crash: %s", got)
	}
}
