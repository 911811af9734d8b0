package tracker

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/admin/events"
	"github.com/phxsql/phxsql/internal/cluster/insight/alert/receiver"
	"github.com/phxsql/phxsql/internal/platform/problem"
)

// describe returns a notification as one line. A problem begins with + if it is new, = if it is open, and - if it is
// resolved.
func describe(n receiver.Notification) string {
	var parts []string
	for _, e := range n.Events {
		words := []string{string(e.Kind), e.From, e.Member, e.Cause, e.Problem, e.By}
		if e.Pause > 0 {
			words = append(words, e.Pause.String())
		}
		if e.Count > 1 {
			words = append(words, fmt.Sprint("x", e.Count))
		}
		parts = append(parts, strings.Join(words, " "))
	}
	for i, list := range [][]receiver.Problem{n.Began, n.Open, n.Resolved} {
		for _, p := range list {
			text := "+=-"[i:i+1] + strings.TrimSpace(p.Member+" "+p.Name)
			if p.Planned {
				text += " (planned)"
			}
			parts = append(parts, text)
		}
	}
	return strings.Join(strings.Fields(strings.Join(parts, "; ")), " ")
}

// story returns three members whose receiver knows the master.
func story(t *testing.T) (w *world, db []*node) {
	w = newWorld(t, 3, 1)
	w.expect(2*time.Minute, "master_changed db1")
	return w, append([]*node{nil}, w.nodes...)
}

// expect lets time pass, and checks the messages since the last call.
func (w *world) expect(d time.Duration, texts ...string) {
	w.t.Helper()
	w.pass(d)
	for i := range w.texts {
		w.texts[i] = strings.ReplaceAll(w.texts[i], " ;", ";")
	}
	if !slices.Equal(w.texts, texts) {
		w.t.Fatalf("received %q, want %q", w.texts, texts)
	}
	w.texts = nil
}

var lowDisk = api.AlertProblem{Name: problem.DiskLow, Member: "db2"}

func TestCrashAndSwitchoverReadDifferently(t *testing.T) {
	w, db := story(t)
	w.movedBy = map[uint64]string{1: "ann", 2: "too late"}
	w.handOver(events.CauseSwitchover)
	w.expect(10*time.Second, "switchover db1 db2 switchover ann 1s")
	w.crashServer(db[2])
	w.expect(10*time.Second, "failover db2 db3 server_died 1s")
	w.crashServer(db[1])
	w.expect(time.Hour, "crash db1 server_died")
}

func TestChangeOfMasterWaitsForItsCause(t *testing.T) {
	w, db := story(t)
	w.elect(db[2], events.CauseNamedSuccessor)
	w.expect(10 * time.Second)
	w.publish(events.Event{Kind: events.MasterEnded, Node: 1, Epoch: 1, Cause: events.CauseHealth, Problem: problem.DataStalled, At: w.now})
	w.expect(time.Minute, "failover db1 db2 unhealthy data_stalled 1s")
	w.elect(db[3], events.CauseNamedSuccessor)
	w.expect(time.Minute, "master_changed db2 db3 1s")
}

func TestPauseWithoutChangeOfMasterIsReported(t *testing.T) {
	w, _ := story(t)
	for _, cause := range []events.Cause{events.CauseSwitchover, events.CauseLease} {
		w.publish(events.Event{Kind: events.MasterEnded, Node: 1, Epoch: 1, Cause: cause, At: w.now})
		w.publish(events.Event{Kind: events.MasterResumed, Node: 1, Epoch: 1, Took: 2 * time.Second, At: w.now})
	}
	w.expect(time.Minute, "failover db1 db1 lease_expired 2s")
}

func TestStormBecomesOneMessage(t *testing.T) {
	w, db := story(t)
	for range 23 {
		w.crashServer(db[2])
		w.pass(20 * time.Second)
	}
	const crash = "crash db2 server_died"
	w.expect(time.Hour, crash, crash, crash, crash+" x20")
}

func TestLossOfQuorumIsOneMessage(t *testing.T) {
	w, db := story(t)
	w.kill(db[1])
	w.kill(db[2])
	w.expect(40*time.Second, "+no_master; +db1 unreachable; +db2 unreachable")
}

func TestRecurringFaultIsOpenUntilItStaysAway(t *testing.T) {
	w, _ := story(t)
	occur := func(times int) {
		for range times {
			w.setFault(lowDisk, true)
			w.pass(5 * time.Second)
			w.setFault(lowDisk, false)
			w.pass(2 * time.Minute)
		}
	}
	occur(2)
	w.expect(10 * time.Minute)
	occur(10)
	w.expect(2*time.Minute, "recurring db2 disk_low x3; +db2 disk_low")
	w.expect(2*time.Minute, "-db2 disk_low")
}

func TestRollingRestartsResolveNothingAndRaiseNoAlarm(t *testing.T) {
	w, _ := story(t)
	w.setFault(backupFault, true)
	w.expect(time.Minute, "+db1 backup_stopped")
	for range 3 {
		for _, i := range []int{1, 2, 0} {
			w.stop(w.nodes[i])
			w.pass(40 * time.Second)
			w.start(w.nodes[i])
			w.pass(5 * time.Second)
		}
	}
	w.pass(10 * time.Minute)
	for _, text := range w.texts {
		if strings.Contains(text, "unreachable") || strings.Contains(text, "crash") || (!strings.Contains(text, "=db") && !strings.Contains(text, "+db")) {
			t.Errorf("received %q", text)
		}
	}
}

// The new writer of the backups needs an hour to find that its full backup fails too.
func TestUncheckedProblemStaysOpen(t *testing.T) {
	for _, name := range []string{problem.BackupStopped, problem.BackupNotTried, problem.BackupNotRestorable} {
		w, db := story(t)
		db[1].amend = func(m *api.MemberStatus) { m.Problems = []api.Problem{{Name: name}} }
		w.expect(time.Minute, "+db1 "+name)
		db[1].amend = nil
		db[2].amend = func(m *api.MemberStatus) { m.Unchecked = []string{name} }
		db[3].amend = db[2].amend // it does not write the backups, so it matters only for its own problems
		var last receiver.Notification
		w.onCall = func(f *flight) { last = f.Notification }
		w.handOver(events.CauseSwitchover)
		w.expect(time.Hour, "switchover db1 db2 switchover 1s; =db1 "+name)
		if !last.Open[0].Unconfirmed {
			t.Errorf("%s reads as if the status showed it", name)
		}
		db[2].amend = func(m *api.MemberStatus) { m.Problems = []api.Problem{{Name: name}} }
		w.expect(time.Minute, "+db2 "+name+"; -db1 "+name)
		db[2].amend = nil
		w.expect(40*time.Second, "-db2 "+name)
	}
}

func TestMemberThatDoesNotWriteBackupsChecksItsOwnAccess(t *testing.T) {
	w, db := story(t)
	db[2].amend = func(m *api.MemberStatus) { m.Problems = []api.Problem{{Name: problem.BackupTargetUnwritable}} }
	w.expect(time.Minute, "+db2 backup_target_unwritable")
	db[2].amend = func(m *api.MemberStatus) { m.Unchecked = []string{problem.BackupTargetUnwritable} }
	w.expect(time.Hour)
	db[2].amend = nil
	w.expect(40*time.Second, "-db2 backup_target_unwritable")
}

func TestLossOfBackupsOutlastsTheMemberThatNoticedIt(t *testing.T) {
	w, db := story(t)
	db[1].amend = func(m *api.MemberStatus) { m.Problems = []api.Problem{{Name: problem.BackupLost}} }
	w.expect(time.Minute, "+db1 backup_lost")
	db[1].amend = nil
	w.expect(time.Hour)
	w.now = w.now.Add(api.BackupLostFor)
	w.expect(2*time.Minute, "-db1 backup_lost")
}

// delayNextCall makes the next call arrive late, and returns when it has begun.
func (w *world) delayNextCall(d time.Duration) {
	calls := w.calls
	w.onCall = func(f *flight) { f.arrives, f.ends = w.now.Add(d), w.now.Add(d) }
	for w.calls == calls {
		w.pass(time.Second)
	}
	w.onCall = func(*flight) {}
}

// The end of a problem is under way when its sender dies and the problem returns. It must not arrive last.
func TestNextSenderWaitsForAnUnansweredCall(t *testing.T) {
	w, db := story(t)
	w.setFault(lowDisk, true)
	w.expect(time.Minute, "+db2 disk_low")
	w.setFault(lowDisk, false)
	w.delayNextCall(25 * time.Second)
	w.pass(time.Second)
	w.setFault(lowDisk, true)
	w.kill(db[1])
	w.pass(5 * time.Minute)
	w.checkBelief()
}

// A call can consist of many requests, and outlast the wait of the next sender. Its end reveals the overlap.
func TestOverlappingSendersAreCorrected(t *testing.T) {
	for _, outcome := range []answer{accepts, losesReplies} {
		w, _ := story(t)
		w.setFault(lowDisk, true)
		w.delayNextCall(2 * time.Minute)
		w.setFault(lowDisk, false)
		w.handOver(events.CauseSwitchover)
		w.pass(119 * time.Second)
		w.answer = outcome
		w.pass(time.Second)
		w.answer = accepts
		w.pass(time.Minute)
		w.checkBelief()
	}
}

// A member that is cut off repeats a problem after the others have resolved it, and dies during that call.
func TestRepetitionByAnotherSenderIsCorrected(t *testing.T) {
	w, db := story(t)
	w.webhook.Refresh = time.Minute
	w.setFault(lowDisk, true)
	w.expect(time.Minute, "+db2 disk_low")
	alone := db[3].tracker
	before := alone.Shared().Records[""]
	w.setFault(lowDisk, false)
	w.pass(2 * time.Minute)
	box := &outbox{record: before}
	if _, due := alone.next("", box); !due {
		t.Fatal("the problem is not repeated")
	}
	if _, known := db[1].tracker.Shared().Records[""].merge(box.record).find(lowDisk); !known {
		t.Error("the repeated problem would never be resolved")
	}
}

func TestStoppedMemberIsReportedUnlessItIsInMaintenance(t *testing.T) {
	w, db := story(t)
	w.stop(db[3])
	w.expect(130*time.Second, "+db3 unreachable")
	w.start(db[3])
	db[3].maintenance = true
	w.expect(40*time.Second, "-db3 unreachable")
	w.kill(db[3])
	w.expect(time.Minute, "+db3 unreachable (planned)")
	w.stop(db[2]) // the next sender has never heard from db3
	w.start(db[2])
	w.pass(10 * time.Second)
	w.handOver(events.CauseSwitchover)
	w.expect(time.Minute, "switchover db1 db2 switchover 1s; =db3 unreachable (planned)")
}

func TestUnreachableMemberHasOnlyTheProblemsThatOthersSee(t *testing.T) {
	st := api.Status{Members: []api.MemberStatus{{Name: "db1", Problems: []api.Problem{
		{Name: problem.DiskLow}, {Name: problem.Unreachable}, {Name: problem.MemberLeftOut},
	}}}}
	if got := describe(TestNotification(&st, Record{})); got != "=db1 member_left_out; =db1 unreachable" {
		t.Error(got)
	}
}

func TestNewURLHearsOfOpenProblemsAndOfTheirEnd(t *testing.T) {
	w, db := story(t)
	w.setFault(lowDisk, true)
	w.expect(time.Minute, "+db2 disk_low")
	w.kill(db[2])
	w.setURL()
	w.expect(time.Minute, "master_changed db1; +db2 disk_low", "+db2 unreachable; =db2 disk_low")
	w.setFault(lowDisk, false)
	w.start(db[2])
	w.expect(20*time.Second, "crash db2 agent_died; =db2 disk_low; =db2 unreachable")
	w.setURL()
	w.expect(time.Minute, "master_changed db1", "-db2 disk_low; -db2 unreachable")
}

func TestUncheckedProblemIsInATestAndReachesAFurtherWebhook(t *testing.T) {
	w, db := story(t)
	w.setFault(lowDisk, true)
	w.expect(time.Minute, "+db2 disk_low")
	w.kill(db[2])
	w.pass(5 * time.Second)
	o := w.observation(db[1])
	if got := describe(TestNotification(&o.Status, db[1].tracker.Shared().Records[""])); got != "=db2 disk_low; =db2 unreachable" {
		t.Errorf("the test lists %q", got)
	}
	o.Webhooks["pager"] = Webhook{ID: 100}
	calls := db[1].tracker.Observe(o)
	if len(calls) != 1 || !strings.Contains(describe(calls[0].Notification), "+db2 disk_low") {
		t.Errorf("the new webhook gets %d calls, and not the open problem", len(calls))
	}
}

func TestRestartOfAllMembersForgetsNothing(t *testing.T) {
	w, _ := story(t)
	w.setFault(lowDisk, true)
	w.expect(time.Minute, "+db2 disk_low")
	for _, n := range w.nodes {
		n.stopping = true
		w.kill(n)
	}
	w.setFault(lowDisk, false)
	for _, n := range w.nodes {
		w.start(n)
	}
	w.expect(time.Minute, "-db2 disk_low")
}

func TestPartialPartitionHasOneSender(t *testing.T) {
	w, db := story(t)
	w.elect(db[2], events.CauseSilent)
	w.cut = func(a, b *node) bool { return a.id+b.id == 3 }
	w.expect(time.Hour, "failover db1 db2 silent 1s", "+db1 unreachable")
}

func TestOpenProblemsAreRepeatedIfTheReceiverNeedsIt(t *testing.T) {
	w, _ := story(t)
	w.webhook.Refresh = time.Minute
	w.expect(time.Hour)
	w.setFault(lowDisk, true)
	w.expect(3*time.Minute, "+db2 disk_low", "=db2 disk_low", "=db2 disk_low")
}

func TestReceiverCanAskForAPause(t *testing.T) {
	w, _ := story(t)
	w.answer = refuses
	w.onCall = func(f *flight) { f.result.RetryAfter = 15 * time.Minute }
	w.setFault(lowDisk, true)
	w.pass(time.Minute)
	w.answer = accepts
	w.expect(14 * time.Minute)
	w.expect(time.Minute, "+db2 disk_low")
}

func TestRecordStaysBounded(t *testing.T) {
	w, db := story(t)
	for i := range 2 * maxWriters {
		db[1].stopping = true
		w.kill(db[1])
		w.start(db[1])
		w.setFault(lowDisk, i%2 == 0)
		w.expect(45*time.Second, "+-"[i%2:i%2+1]+"db2 disk_low")
	}
	if r := db[3].tracker.Shared().Records[""]; len(r.Version) != maxWriters || len(r.Problems) != 0 {
		t.Errorf("%+v", r)
	}
}

// Members of different releases exchange and store this encoding.
func TestEncoding(t *testing.T) {
	const text = `{"candidate":1,"records":{"":{"webhook":5,"version":{"boot":7},"master":"db1","epoch":2,"through":9,` +
		`"unanswered":"2027-01-01T00:00:01Z","problems":[` +
		`{"name":"disk_low","member":"db2","state":"opening","since":"2027-01-01T00:00:00Z","planned":true,"recurring":true}]}}}`
	var s Shared
	err := json.Unmarshal([]byte(text), &s)
	if again, _ := json.Marshal(s); err != nil || string(again) != text {
		t.Errorf("%s, %v", again, err)
	}
}
