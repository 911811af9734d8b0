package rehearsal

import (
	"context"
	"fmt"
	"log/slog"
	"path/filepath"
	"strings"
	"testing"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/admin/config"
	"github.com/phxsql/phxsql/internal/mysql/install"
	"github.com/phxsql/phxsql/internal/platform/panics"
	"github.com/phxsql/phxsql/paxos"
)

func TestHostIsLearnerOrElseFollower(t *testing.T) {
	member := func(id paxos.NodeID, role string, state api.State) api.MemberStatus {
		return api.MemberStatus{ID: id, Role: role, State: state, Alive: true}
	}
	st := api.Status{Members: []api.MemberStatus{
		member(1, "learner", api.StateFollower), member(2, "voter", api.StateFollower), member(3, "voter", api.StateMaster),
		member(4, "voter", api.StateFollower), member(5, "witness", api.StateWitness), member(6, "learner", api.StateVerifying),
	}}
	for who, want := range map[string]string{"": "[1 4 2]", "2": "[2]", "3": "[]", "5": "[]", "6": "[]", "7": "[]"} {
		hosts, err := chooseHosts(st, who, 0)
		var ids []paxos.NodeID
		for _, m := range hosts {
			ids = append(ids, m.ID)
		}
		if fmt.Sprint(ids) != want || (err == nil) != (len(ids) > 0) {
			t.Errorf("hosts for %q: %v, %v; want %s", who, ids, err, want)
		}
	}
	hosts, _ := chooseHosts(st, "", failedHost(api.Rehearsal{Member: 1, Interrupted: "the disk is full"}))
	for able, want := range map[paxos.NodeID]string{4: "[4] <nil>", 1: "[4 2 1] <nil>", 0: "[4 2 1] 4 has no space"} {
		var asked []paxos.NodeID
		err := askInTurn(hosts, func(id paxos.NodeID) error {
			asked = append(asked, id)
			if id != able {
				return fmt.Errorf("%d has no space", id)
			}
			return nil
		})
		if got := fmt.Sprint(asked, err); got != want {
			t.Errorf("after a failure of member 1, with space on %d: %s, want %s", able, got, want)
		}
	}
}

func TestVerdictCoversCheckAndEnd(t *testing.T) {
	finding := func(isNew bool) *api.EngineCheck {
		return &api.EngineCheck{Cluster: &api.EngineReport{Findings: []api.EngineFinding{{New: isNew}}}}
	}
	passed := api.RehearsalReport{Verdict: api.RehearsalPassed}
	for _, c := range []struct {
		state api.Rehearsal
		want  api.RehearsalVerdict
	}{
		{api.Rehearsal{Report: passed, Check: finding(false)}, api.RehearsalPassed},
		{api.Rehearsal{Report: passed, Check: finding(true)}, api.RehearsalDiffers},
		{api.Rehearsal{Report: passed, Incomplete: []string{"member 2"}}, api.RehearsalInconclusive},
		{api.Rehearsal{Report: passed, Failure: "exited"}, api.RehearsalDiffers},
		{api.Rehearsal{Report: passed, Interrupted: "restarted"}, api.RehearsalInconclusive},
		{api.Rehearsal{Report: api.RehearsalReport{Verdict: api.RehearsalDiffers}, Interrupted: "restarted"}, api.RehearsalDiffers},
	} {
		if got := verdictOf(&c.state); got != c.want {
			t.Errorf("%+v: %s, want %s", c.state, got, c.want)
		}
	}
}

func TestCandidateLeavesMemoryToHost(t *testing.T) {
	const gib = 1 << 30
	for _, c := range []struct{ requested, hostPool, memory, want int64 }{
		{0, gib, 64 * gib, gib},
		{0, 32 * gib, 64 * gib, 8 * gib},
		{0, gib, gib, 64 << 20},
		{0, gib, 0, 64 << 20},
		{16 * gib, 32 * gib, 64 * gib, 16 * gib},
		{17 * gib, 32 * gib, 64 * gib, 0},
	} {
		if got, err := poolSize(c.requested, c.hostPool, c.memory); got != c.want || (err == nil) != (c.want > 0) {
			t.Errorf("%+v: %d, %v", c, got, err)
		}
	}
}

func TestLongReportKeepsItsFirstStatements(t *testing.T) {
	s := api.RehearsedStatement{Text: strings.Repeat("x", 1000)}
	if got := mostImportant([]api.RehearsedStatement{s, s, s, s}, 2500); len(got) != 2 {
		t.Errorf("%d statements", len(got))
	}
}

func TestCandidateAdviceNamesRestriction(t *testing.T) {
	t.Setenv(install.EnvBasedir, "/opt/mysql-8.4")
	if got := candidateAdvice(config.Config{}, api.RehearsalRequest{Series: "9.7"}); !strings.Contains(got, install.EnvBasedir) {
		t.Error(got)
	}
}

type panickingSubject struct {
	subject
	closed bool
}

func (*panickingSubject) prepare(context.Context, func(func(*api.Rehearsal))) error {
	panic(panics.Planted{})
}

func (*panickingSubject) check() error { return nil }

func (s *panickingSubject) close(reason error) error {
	s.closed = true
	return reason
}

func TestPanicEndsOnlyTheRehearsal(t *testing.T) {
	r := newRun(&Options{File: filepath.Join(t.TempDir(), "report"), Logger: slog.New(slog.DiscardHandler)}, 0)
	s := new(panickingSubject)
	r.subject = s
	r.renew(r.ticket)
	r.perform(t.Context())
	if got := r.get(); !s.closed || got.Verdict != api.RehearsalInconclusive || string(got.Interrupted) != panics.ErrRecovered.Error() {
		t.Errorf("closed %v: %+v", s.closed, got)
	}
}
