package incidents

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/admin/events"
	"github.com/phxsql/phxsql/internal/harness/testenv"
	"github.com/phxsql/phxsql/internal/lab/drill"
	"github.com/phxsql/phxsql/internal/mysql/wire"
	"github.com/phxsql/phxsql/internal/platform/retry"
	"github.com/phxsql/phxsql/test/e2e/fixture"
)

const (
	// allowance is how much longer than on the stock server a bystander's outage may be.
	allowance = 5 * time.Second
	// stockPatience is how long the drill waits for the stock server, which hangs for minutes on a full disk.
	// The rest of such an outage is not counted.
	stockPatience = 3 * time.Second
)

// lab is a cluster and its oracle. Without the oracle, outages are not judged.
type lab struct {
	*drill.Cluster
	cluster, stock     *system
	onCluster, onStock *bystanders
}

func newLab(t *testing.T, limitsMemory bool, prepare ...func(*testing.T, *drill.Node)) *lab {
	l := &lab{}
	l.Cluster, l.cluster = startCluster(t, limitsMemory, prepare...)
	l.onCluster = startBystanders(t, l.cluster)
	return l
}

func (l *lab) machines() []*machine {
	if l.stock == nil {
		return l.cluster.machines
	}
	return slices.Concat(l.cluster.machines, l.stock.machines)
}

// restrict leaves each machine the fault's room.
func (l *lab) restrict(t *testing.T, f fault) {
	limit := map[string]func(*machine, int64) error{disk: (*machine).leaveSpace, memory: (*machine).leaveMemory}[f.family]
	if limit == nil {
		return
	}
	for _, m := range l.machines() {
		must(t, limit(m, f.room))
	}
	// Real machines do not shrink just as a statement begins. A node that had ample room looks once a second.
	must(t, retry.Sleep(t.Context(), 1100*time.Millisecond))
}

// release undoes restrict.
func (l *lab) release(t *testing.T) {
	for _, m := range l.machines() {
		must(t, errors.Join(m.resize(volumeSize), m.control("memory.limit_in_bytes", -1)))
	}
}

// run injects a fault into both systems, and checks the cluster's response.
func (l *lab) run(t *testing.T, f fault) {
	addr := l.cluster.ports[f.port]
	if f.onFollower {
		addr = fixture.SomeFollower(t, l.Cluster).RO
	}
	if f.family == locks { // their mark is not unique
		testenv.Eventually(t, "the end of the previous pile-up", func() bool {
			status, _ := l.Run(t.Context(), "status")
			return !strings.Contains(status, f.mark)
		})
	}
	defer l.release(t)
	l.restrict(t, f)
	began := time.Now()
	l.onCluster.take()
	ctx, end := context.WithTimeout(t.Context(), 90*time.Second)
	defer end()
	finishStock := l.runOnStock(ctx, t, f)
	var submissions []submission
	var clients sync.WaitGroup
	clients.Go(func() { submissions = f.inject(ctx, t, l.cluster, addr) })
	if !f.lasts() {
		clients.Wait()
	}
	l.checkNamed(t, f)
	if f.lasts() {
		end()
		clients.Wait()
	}
	if f.family == disk {
		l.checkSpaceReturns(t, f)
	}
	oracle := finishStock()
	must(t, l.onCluster.awaitService(fixture.Timeout(t, 2*time.Minute)))
	fixture.AwaitServing(t, l.Cluster)
	got := l.onCluster.take()
	if l.stock != nil && got.outage > oracle.outage+allowance {
		t.Errorf("outage: %v, but %v on the stock server", got.outage, oracle.outage)
	}
	history := l.historySince(t, began)
	lost := checkSubmissions(t, f, submissions, history)
	t.Logf("retries=%v follower=%v masters=%v outage=%v failed=%d stock_outage=%v stock_failed=%d last error: %.110v",
		f.retries, f.onFollower, lost, got.outage, len(got.failures), oracle.outage, len(oracle.failures), submissions[len(submissions)-1].err)
	if f.family == storm { // abandoned statements keep their connections, which the next fault needs
		l.cluster.awaitEndOfStorm(t)
		l.stock.awaitEndOfStorm(t)
	}
	if f.name == "insert" { // a rollback does not shrink a table
		l.cluster.exec(t, "TRUNCATE shop.copies")
	}
}

// runOnStock starts a fault on the stock server. The returned function ends it, and repairs the server.
func (l *lab) runOnStock(ctx context.Context, t *testing.T, f fault) (finish func() harm) {
	if l.stock == nil {
		return func() harm { return harm{} }
	}
	l.onStock.take()
	ctx, cancel := context.WithCancel(ctx)
	var clients sync.WaitGroup
	clients.Go(func() { f.inject(ctx, t, l.stock, l.stock.ports[0]) })
	return func() harm {
		defer cancel()
		impatience := time.AfterFunc(stockPatience, cancel)
		clients.Wait()
		hangs := !impatience.Stop() || l.onStock.awaitService(fixture.Timeout(t, stockPatience)) != nil
		h, m := l.onStock.take(), l.stock.machines[0]
		if hangs {
			m.signal(0, unix.SIGKILL)
		}
		must(t, errors.Join(m.resize(volumeSize), m.control("memory.limit_in_bytes", -1)))
		limited := fixture.Timeout(t, 2*time.Minute)
		for _, statement := range []string{"TRUNCATE shop.copies", "RESET BINARY LOGS AND GTIDS"} {
			must(t, drill.Eventually(limited, func() error {
				_, err := m.admin.ExecContext(limited, statement)
				return err
			}))
		}
		must(t, l.onStock.awaitService(limited))
		return h
	}
}

// checkNamed waits until a line of "phxsql status" or "phxsql why" names the statement and its user.
func (l *lab) checkNamed(t *testing.T, f fault) {
	var text string
	for range retry.Every(fixture.Timeout(t, 20*time.Second), 300*time.Millisecond) {
		status, _ := l.Run(t.Context(), "status") // it fails if there is a problem
		why, _ := l.Run(t.Context(), "why")
		text = status + why
		for line := range strings.Lines(strings.ToLower(text)) {
			if strings.Contains(line, strings.ToLower(f.mark)) && strings.Contains(line, offender) {
				return
			}
		}
	}
	t.Errorf("not named: %s\n%s", f.mark, text)
}

// checkSpaceReturns waits until the temporary files are gone, although the client's pool is still open.
func (l *lab) checkSpaceReturns(t *testing.T, f fault) {
	want := f.room - 32<<20
	if f.name == "insert" {
		want = f.room / 2
	}
	for _, m := range l.cluster.machines {
		err := drill.Eventually(fixture.Timeout(t, 20*time.Second), func() error {
			if m.free()+m.logSize()-m.logBefore < want {
				return fmt.Errorf("space: %s has %d MiB free, but had %d MiB", m.volume, m.free()>>20, f.room>>20)
			}
			return nil
		})
		if err != nil {
			t.Error(err)
		}
	}
}

// historySince returns the cluster's events since a time. None of them may be a rebuild.
func (l *lab) historySince(t *testing.T, since time.Time) []events.Event {
	ctx := fixture.Timeout(t, time.Minute)
	history, err := fixture.Events(ctx, l.Cluster, fixture.Master(t, l.Cluster, ctx))
	must(t, err)
	history = slices.DeleteFunc(history, func(e events.Event) bool { return e.At.Before(since) })
	for _, e := range history {
		if e.Kind == events.Rebuilt || (e.Kind == events.StatementEnded && strings.Contains(e.Reason, secret)) {
			t.Errorf("event: %s", e.Line())
		}
	}
	return history
}

// checkSubmissions checks the outcome of each submission, and returns how many masters each one has cost.
func checkSubmissions(t *testing.T, f fault, submissions []submission, history []events.Event) []int {
	if len(submissions) == 0 {
		t.Fatal("the client could not connect")
	}
	lost := make([]int, len(submissions))
	for _, e := range history {
		if e.Kind != events.MasterStarted {
			continue
		}
		i := len(submissions) - 1
		for i > 0 && submissions[i].at.After(e.At.Add(-e.Took/2)) { // a submission that began later found no master
			i--
		}
		lost[i]++
	}
	allowed := 0
	if !f.onFollower && (f.family == crash || f.family == memory) {
		allowed = 2
	}
	if slices.Max(lost) > allowed {
		t.Errorf("masters: the submissions cost %v, want at most %d each", lost, allowed)
		for _, e := range history {
			t.Log(e.Line())
		}
	}
	for _, s := range submissions {
		if (s.err == nil) != f.lasts() || errors.Is(s.err, context.DeadlineExceeded) {
			t.Errorf("outcome: %v", s.err)
		}
	}
	// A sort has an error code of its own for a full disk, but a temporary table must fail as on one server.
	if f.name == "temporary-table" && !wire.HasCode(submissions[0].err, 1114) {
		t.Errorf("outcome: %v, want error 1114", submissions[0].err)
	}
	return lost
}

// checkNothingRefused checks that there is no rule, and that no statement has been ended since a time.
func (l *lab) checkNothingRefused(t *testing.T, since time.Time) {
	list, err := api.ListRules.Call(t.Context(), l.API())
	must(t, err)
	if len(list.Rules) > 0 {
		t.Errorf("refused: %+v", list.Rules)
	}
	for _, e := range l.historySince(t, since) {
		if e.Kind == events.StatementEnded {
			t.Errorf("refused: %s", e.Line())
		}
	}
}

func (s *system) awaitEndOfStorm(t *testing.T) {
	testenv.Eventually(t, "the storm's statements have ended", func() bool {
		left := 0
		err := s.owner.QueryRow("SELECT COUNT(*) FROM information_schema.processlist WHERE state = 'User sleep'").Scan(&left)
		return err == nil && left == 0
	})
}
