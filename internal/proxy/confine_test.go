package proxy

import (
	"runtime/debug"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/phxsql/phxsql/internal/harness/testenv"
	"github.com/phxsql/phxsql/internal/platform/panics"
	"github.com/phxsql/phxsql/internal/proxy/limit"
	"github.com/phxsql/phxsql/internal/proxy/state"
	"github.com/phxsql/phxsql/internal/proxy/statement"
	"github.com/phxsql/phxsql/internal/sql/sqltext"
)

// faultyAnalysis is a Guard and a catalog of programs that panics once when it is reached from a given function.
type faultyAnalysis struct {
	state.Programs
	Guard
	caller atomic.Pointer[string]
}

func (f *faultyAnalysis) reached() {
	if caller := f.caller.Load(); caller != nil && strings.Contains(string(debug.Stack()), *caller) && f.caller.CompareAndSwap(caller, nil) {
		panic(panics.Planted{})
	}
}

func (f *faultyAnalysis) Checks(*sqltext.Script, *GuardedSession) bool {
	f.reached()
	return false
}

func (f *faultyAnalysis) Effects(names []statement.Name) (statement.Effects, bool) {
	f.reached()
	return f.Programs.Effects(names)
}

func faultyMaster(t *testing.T) (*node, *faultyAnalysis) {
	faulty := new(faultyAnalysis)
	master, _ := masterNode(t, func(o *Options) {
		realMysqld(t).withTracking(t, o)
		faulty.Programs = o.Programs
		o.Programs, o.Guard = faulty, faulty
	})
	return master, faulty
}

func TestPanicInSamplingCostsOnlyTheSample(t *testing.T) {
	testenv.OnlyFull(t)
	master, faulty := faultyMaster(t)
	master.TakeSamples(testLimit)
	faulty.caller.Store(new("(*sampler).count"))
	if _, err := openDB(t, master.rw, "sha2", nil).ExecContext(t.Context(), "SELECT id FROM k"); err != nil {
		t.Fatal(err)
	}
	if taken := master.TakeSamples(0); taken[len(taken)-1].Skipped[panics.ErrRecovered.Error()] != 1 {
		t.Errorf("%+v", taken)
	}
}

func TestPanicEndsOnlyItsSession(t *testing.T) {
	testenv.OnlyFull(t)
	for name, c := range map[string]struct {
		caller, statement string
		forwarded         bool
		meanwhile         func(*node)
	}{
		"stage":           {caller: "consultGuard", statement: "DO @a"},
		"forwarded stage": {caller: "consultGuard", statement: "DO @a", forwarded: true},
		"new rule": {caller: "(*sweep).adopt", statement: "SELECT SLEEP(0.2) FROM k", meanwhile: func(n *node) {
			n.SetRules(nil)
			n.SetRules([]limit.Rule{{Name: "r", User: "sha2", Refuse: true, CountOnly: true}})
			n.EnforceRules()
		}},
	} {
		t.Run(name, func(t *testing.T) {
			master, faulty := faultyMaster(t)
			entry := master
			if c.forwarded {
				entry = trackingMember(t, realMysqld(t), master)
			}
			db := openDB(t, entry.rw, "sha2", nil)
			bystander, err := db.BeginTx(t.Context(), nil)
			if err != nil {
				t.Fatal(err)
			}
			defer bystander.Rollback()
			victim, err := db.Conn(t.Context())
			if err == nil {
				_, err = victim.ExecContext(t.Context(), "DO 1") // the proxy's own statements precede the first command
			}
			if err != nil {
				t.Fatal(err)
			}
			before := panics.Count()
			faulty.caller.Store(&c.caller)
			failed := make(chan error, 1)
			go func() {
				var err error
				for err == nil {
					_, err = victim.ExecContext(t.Context(), c.statement)
				}
				failed <- err
			}()
			testenv.Eventually(t, "the end of the session", func() bool {
				if c.meanwhile != nil {
					c.meanwhile(master)
				}
				return len(failed) > 0
			})
			if err := <-failed; c.caller == "consultGuard" && !strings.Contains(err.Error(), panics.ErrRecovered.Error()) {
				t.Errorf("the client got %v", err)
			}
			if err := victim.PingContext(t.Context()); err == nil || panics.Count() != before+1 {
				t.Errorf("after %d panics, a ping returns %v", panics.Count()-before, err)
			}
			if _, err := bystander.ExecContext(t.Context(), "SELECT v FROM k LIMIT 1"); err != nil {
				t.Errorf("another session: %v", err)
			}
		})
	}
}

// trackingMember starts a node that tracks its sessions, and forwards them to the master.
func trackingMember(tb testing.TB, s *realServer, master *node) *node {
	opt := testOptions(s.socket)
	s.withTracking(tb, &opt)
	opt.Node = 2
	member := startNode(tb, opt)
	member.SetRoute(Remote(master.rw))
	return member
}
