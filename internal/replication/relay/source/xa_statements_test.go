package source

import (
	"fmt"
	"strings"
	"testing"

	"github.com/phxsql/phxsql/internal/harness/testenv"
)

// xaScript runs steps on the master, each named by a letter. It waits for the follower after each step, so
// that the same worker applies all of them.
type xaScript struct {
	*batchRig
	steps    int
	prepared []string
}

// routinesQuery lists the procedures that the step D has created.
const routinesQuery = "SELECT CONCAT(COUNT(*), ' ', COALESCE(MAX(routine_name), '')) FROM information_schema.routines WHERE routine_schema = 'b'"

func (s *xaScript) step(kind rune) {
	s.steps++
	id := fmt.Sprintf("'x%d'", s.steps)
	work := []string{"XA START " + id, "INSERT INTO b.numbers VALUES ()", "XA END " + id}
	switch kind {
	case 'P':
		s.master.mustSession(append(work, "XA PREPARE "+id)...)
		s.prepared = append(s.prepared, id)
	case 'O':
		s.master.mustSession(append(work, "XA COMMIT "+id+" ONE PHASE")...)
	case 'C':
		s.decide("COMMIT")
	case 'R':
		s.decide("ROLLBACK")
	case 'N':
		s.master.exec("DROP TABLE IF EXISTS b.absent")
	case 'E':
		s.master.exec("DROP EVENT IF EXISTS b.absent")
	case 'D':
		s.master.exec(fmt.Sprintf("CREATE PROCEDURE b.p%05d() SELECT 1", s.steps))
	}
	s.catchUp()
}

func (s *xaScript) decide(verb string) {
	if len(s.prepared) > 0 {
		s.master.mustSession("XA " + verb + " " + s.prepared[0])
		s.prepared = s.prepared[1:]
	}
}

// run checks after each step that the follower has the master's procedures.
func (s *xaScript) run(script string) {
	s.t.Helper()
	for i, kind := range script {
		s.step(kind)
		if got, want := s.one(routinesQuery), s.master.one(routinesQuery); got != want {
			s.t.Fatalf("after %s, the follower has the procedures %q, and the master %q", script[:i+1], got, want)
		}
	}
}

// TestStatementsAmongXATransactionsAreCommitted covers the defect of MySQL that dump.separateFromXA avoids.
// Ordinary transactions would hide it, because a worker's next one also commits the earlier statement.
func TestStatementsAmongXATransactionsAreCommitted(t *testing.T) {
	testenv.OnlyFull(t)
	s := &xaScript{batchRig: newBatchRig(t)}
	s.run("PNPD")
	const kinds = "PPPOCRNED"
	var script strings.Builder
	for range 120 {
		script.WriteByte(kinds[s.rng.IntN(len(kinds))])
	}
	s.run(script.String())

	// The backup lock prevents the restart of the applier, so its holder must be ended like any that blocks DDL.
	s.master.exec("GRANT BACKUP_ADMIN ON *.* TO reader@localhost")
	s.run("P")
	holder, err := s.readerPool().Conn(s.ctx)
	must(t, err)
	defer holder.Close()
	_, err = holder.ExecContext(s.ctx, "LOCK INSTANCE FOR BACKUP")
	must(t, err)
	ended, stop := s.endReaders()
	defer stop()
	s.run("D")
	if ended.Load() != 1 {
		t.Errorf("%d sessions were ended, want 1", ended.Load())
	}
}
