package drill

import (
	"database/sql/driver"
	"errors"
	"slices"
	"testing"

	mysql "github.com/go-sql-driver/mysql"
)

func TestSpreadMovesOnlySurplusSessions(t *testing.T) {
	got := spread([]string{"a", "a", "a", "", "c", "b"}, []string{"a", "b", "d"})
	if want := []string{"a", "a", "b", "d", "d", "b"}; !slices.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}

func TestWrongSessionStateIsDetected(t *testing.T) {
	s := &pooledSession{id: 7}
	if err := s.judge("drill 7 107", nil); err != nil {
		t.Error(err)
	}
	for _, state := range []string{"7 107", "drill 107", "drill 8 107", "drill 7 50"} {
		if err := s.judge(state, nil); !errors.Is(err, errWrongState) {
			t.Errorf("%q: %v", state, err)
		}
	}
	if err := s.judge("", &mysql.MySQLError{Number: codeUnknownStatement}); !errors.Is(err, errWrongState) {
		t.Errorf("a lost prepared statement: %v", err)
	}
	if err := s.judge("", driver.ErrBadConn); err == nil || errors.Is(err, errWrongState) {
		t.Errorf("a closed connection: %v", err)
	}
}

func TestOnlySwitchoversMustKeepAllSessions(t *testing.T) {
	failed := []error{driver.ErrBadConn}
	switchover, kill := FaultRecord{Kind: "switchover"}, FaultRecord{Kind: "kill-master"}
	for _, c := range []struct {
		report     PoolReport
		faults     []FaultRecord
		violations int
	}{
		{PoolReport{}, []FaultRecord{switchover}, 0},
		{PoolReport{Lost: failed}, []FaultRecord{switchover}, 1},
		{PoolReport{Lost: failed}, []FaultRecord{kill}, 0},
		{PoolReport{Lost: failed}, []FaultRecord{switchover, kill}, 0},
		{PoolReport{Damaged: failed}, []FaultRecord{kill}, 1},
		{PoolReport{Damaged: failed}, nil, 1},
	} {
		var l poolLoad
		l.note(c.report, c.faults)
		if len(l.violations) != c.violations {
			t.Errorf("%+v after %+v: %q", c.report, c.faults, l.violations)
		}
	}
}
