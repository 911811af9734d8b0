package state

import (
	"context"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/phxsql/phxsql/internal/harness/testenv"
	"github.com/phxsql/phxsql/internal/mysql/sqladmin"
	"github.com/phxsql/phxsql/internal/mysql/wire"
	"github.com/phxsql/phxsql/internal/proxy/programs"
	"github.com/phxsql/phxsql/internal/proxy/protocol"
	"github.com/phxsql/phxsql/internal/proxy/statement"
	"github.com/phxsql/phxsql/internal/sql/sqltext"
)

// modelProcedure is a procedure and what a call of it does, also through the procedure that it calls.
type modelProcedure struct {
	name, text string
	locks      bool
	variables  []string
}

// modelSession never forgets what its calls have done.
type modelSession struct {
	Session
	locks     bool
	variables map[string]bool
}

// agingModel is a server whose procedures come and go, in pairs of which one calls the other.
type agingModel struct {
	*testing.T
	*rand.Rand
	catalog *programs.Catalog
	serial  int

	mu    sync.Mutex
	pairs [][2]modelProcedure
}

func (m *agingModel) unique(prefix string) string {
	m.serial++
	return fmt.Sprint(prefix, m.serial)
}

func (m *agingModel) load(context.Context) (all []sqladmin.Program, _ error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, pair := range m.pairs {
		all = append(all, sqladmin.Program{Schema: "s", Definition: pair[0].text}, sqladmin.Program{Schema: "s", Definition: pair[1].text})
	}
	return all, nil
}

// deploy creates a pair, and drops the oldest.
func (m *agingModel) deploy() {
	inner := modelProcedure{name: m.unique("inner"), locks: m.IntN(20) == 0}
	for range 1 + m.IntN(20) {
		inner.variables = append(inner.variables, m.unique("v"))
	}
	body := "SET @" + strings.Join(inner.variables, " = 1, @") + " = 1"
	if inner.locks {
		body += "; DO GET_LOCK('a', 0)"
	}
	inner.text = fmt.Sprintf("CREATE PROCEDURE %s() BEGIN %s; END", inner.name, body)
	outer := inner
	outer.name = m.unique("outer")
	outer.text = fmt.Sprintf("CREATE PROCEDURE %s() CALL %s()", outer.name, inner.name)
	m.mu.Lock()
	m.pairs = append(m.pairs[max(0, len(m.pairs)-2):], [2]modelProcedure{inner, outer})
	m.mu.Unlock()
	m.catalog.Observe(inner.text, sqltext.Mode{})
	m.catalog.Observe(outer.text, sqltext.Mode{})
}

func (m *agingModel) login() *modelSession {
	s := &modelSession{variables: map[string]bool{}}
	s.LoggedIn(&protocol.Handshake{Config: protocol.Config{Track: true}, Status: wire.StatusAutocommit, Schema: "s"}, TrackerSettings{})
	return s
}

func (m *agingModel) send(s *modelSession, code byte, text string) {
	if s.HasManyNames() {
		s.Summarize(m.catalog)
	}
	var c Command
	s.Describe(&c, append([]byte{code}, text...))
	c.Result(&protocol.Result{Status: wire.StatusAutocommit})
	c.Done(0)
}

func (m *agingModel) act(s *modelSession) {
	switch n := m.IntN(200); {
	case n == 0:
		m.send(s, wire.ComReset, "")
		s.locks = false
		clear(s.variables)
	case n < 10:
		p := m.pairs[m.IntN(len(m.pairs))][m.IntN(2)]
		m.send(s, wire.ComQuery, "CALL "+p.name+"()")
		s.locks = s.locks || p.locks
		for _, name := range p.variables {
			s.variables[name] = true
		}
	default:
		for range 20 {
			m.send(s, wire.ComQuery, fmt.Sprintf("UPDATE %s SET %s = 1", m.unique("t"), m.unique("c")))
		}
	}
}

func (m *agingModel) check(s *modelSession) {
	effects, err := s.lastingEffects(m.Context(), m.catalog)
	if err != nil || (effects&statement.TakesLocks != 0) != s.locks || effects&statement.SetsAnyVariable != 0 {
		m.Fatalf("effects %b, %v; the session's programs have acquired a lock: %v", effects, err, s.locks)
	}
	uses, complete := s.usage.assignedVariables(m.catalog)
	if !complete || !slices.Equal(slices.Sorted(maps.Keys(uses)), slices.Sorted(maps.Keys(s.variables))) {
		m.Fatalf("%d assigned variables, complete %v; want %d", len(uses), complete, len(s.variables))
	}
	if size := s.usage.size(); size > 2*maxUsedNames {
		m.Fatalf("the session keeps %d names", size)
	}
}

// Busy, idle and new sessions know exactly what their programs may have done, after any number of names and of dropped
// programs.
func TestOldSessionsMatchModel(t *testing.T) {
	seed := testenv.Seed(t, 1)
	synctest.Test(t, func(t *testing.T) {
		m := &agingModel{T: t, Rand: rand.New(rand.NewPCG(seed, 0))}
		m.catalog = programs.New(programs.Source{Load: m.load, CatchUp: func(context.Context) error { return nil }})
		go m.catalog.Run(t.Context())
		sessions := []*modelSession{m.login(), m.login(), m.login(), m.login()}
		const steps, busySteps = 1500, 100
		for step := range steps {
			m.deploy()
			time.Sleep(time.Duration(m.IntN(2)) * 10 * time.Second)
			if m.IntN(100) == 0 {
				sessions[0] = m.login()
			}
			for i, s := range sessions {
				if i < 2 || step < busySteps {
					m.act(s)
				}
				if s.NeedsSummary(m.catalog) {
					s.Summarize(m.catalog)
				}
			}
			m.check(sessions[m.IntN(len(sessions))])
		}
		if effects, _ := m.catalog.KnownEffectsSince(new(statement.NameSet), time.Now().Add(-24*time.Hour)); effects == 0 {
			t.Error("the catalog has evicted nothing")
		}
	})
}
