package proxy

import (
	"testing"
	"time"

	"github.com/phxsql/phxsql/internal/mysql/wire"
	"github.com/phxsql/phxsql/internal/proxy/state"
)

// begin sends a query, and returns when the server runs it.
func (l *failoverFixture) begin(t *testing.T, query string) <-chan error {
	t.Helper()
	done := make(chan error, 1)
	go func() {
		_, err := l.conn.ExecContext(t.Context(), query)
		done <- err
	}()
	l.awaitRunning(t, query)
	return done
}

func TestInterruptedStatementIsRepeatedOnce(t *testing.T) {
	l := startFailoverFixture(t)
	cutMaster := func() { l.other.Cut("the master is lost") }
	for _, loseFirst := range []func(){l.loseMaster, cutMaster} { // each statement has its own count
		const query = "SELECT SLEEP(8), 'twice'"
		id := int64(connectionID(t, l.conn))
		l.since = id - 1
		done := l.begin(t, query)
		loseFirst()
		l.since = id
		l.awaitRunning(t, query)
		secondLoss := time.Now()
		cutMaster()
		if err := <-done; !wire.HasCode(err, state.RolledBack.Code) {
			t.Fatalf("after two lost masters: %v, want error %d", err, state.RolledBack.Code)
		}
		if list, _ := l.other.Harmed(secondLoss); len(list) != 1 || list[0].Closed {
			t.Errorf("a switchover would name these sessions: %+v", list)
		}
		l.checkVariable(t, "after the error", "7")
	}
}

func TestStatementThatCrashedItsServerIsNotRepeated(t *testing.T) {
	for before, want := range map[string]uint16{"DO 0": errCausedCrash.Code, "BEGIN": state.RolledBack.Code} {
		l := startFailoverFixture(t)
		l.crashedBy.Store(connectionID(t, l.conn))
		l.run(t, before)
		done := l.begin(t, "SELECT SLEEP(8), 'crash'")
		l.loseMaster()
		if err := <-done; !wire.HasCode(err, want) {
			t.Errorf("after %s: %v, want error %d", before, err, want)
		}
		l.checkVariable(t, "after the error", "7")
	}
}
