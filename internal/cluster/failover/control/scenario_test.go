package control

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/datadriven"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/cluster/peers"
	"github.com/phxsql/phxsql/paxos"
)

// switchLimit is the time after which a switchover in a test is aborted.
const switchLimit = 15 * time.Second

// scenario is the state of one data-driven test: a loop, its fake environment, and the result of the
// pending request.
type scenario struct {
	w      *fakeEnv
	l      *loop
	answer chan error
}

// TestControlLoopScenarios runs the data-driven tests in testdata. After each command, the loop has
// one second to settle:
//
//	elect N              this node leads, in term N
//	leader N             node N leads; 0 means no leader
//	lapse                this node still leads, but without a lease
//	hear N [master] [counted]
//	                     node N announces that it can lead, with the given flags
//	exit REASON          the server's process exits
//	tail-ends            the tail ends unexpectedly
//	hold ACTION          that slow action blocks until release
//	release ACTION
//	fail ACTION          that slow action fails from now on; without ACTION, none fails
//	set KEY=VALUE...     sets the field lacks, has, chosen, errno or unplaced of the type fakeEnv
//	switchover N [LIMIT] to node N; answer waits for the result
//	answer
//	stop                 stops the node and waits for it
//	log-begins-at N      all other members have trimmed the entries before N
//	data verified|refused|preferred [old]
//	                     a report about the data, or about an older generation
//	failures             prints the failure count of the last failed slow action
//	differs              a check has found rows that cannot be repaired
//	promote [confirmed]  an operator promotes this node; answer waits for the result
//	wait DURATION        advances the fake clock of synctest
//	skipped              the server has skipped a transaction
//	distrust             marks the data as that of a joining node
//
// The output lists the fast actions, then the slow actions, each in order, and the state.
func TestControlLoopScenarios(t *testing.T) {
	datadriven.Walk(t, "testdata", func(t *testing.T, path string) {
		synctest.Test(t, func(t *testing.T) {
			w, l := newTestLoop(t)
			s := &scenario{w: w, l: l, answer: make(chan error, 1)}
			settle()
			w.take()
			datadriven.RunTest(t, path, func(t *testing.T, d *datadriven.TestData) string {
				var args []string
				for _, a := range d.CmdArgs {
					args = append(args, a.String())
				}
				said, err := s.command(d.Cmd, append(args, "", ""))
				if err != nil {
					t.Fatalf("%s: %v", d.Pos, err)
				}
				settle()
				fast, slow, _ := strings.Cut(w.take(), " | ")
				return fmt.Sprintf("%sat once: %s\nslowly: %s\nstate: %s\n", said, cmp.Or(fast, "-"), cmp.Or(slow, "-"), describe(l.last.Load()))
			})
			w.set("lacks", "") // unblocks WaitExecuted
			settle()
		})
	})
}

func describe(s *Snapshot) string {
	text := string(s.State())
	if s.View.Epoch.Own != 0 {
		text += fmt.Sprintf(", epoch %d", s.View.Epoch.Own)
	}
	if s.Unverified {
		text += fmt.Sprintf(", data %d unverified", s.Data)
	}
	if s.Unverified && s.CaughtUp {
		text += ", followed"
	}
	if s.Unverified && s.FromLog {
		text += ", from the log"
	}
	return text
}

func (s *scenario) command(what string, args []string) (said string, err error) {
	w, l := s.w, s.l
	n, _ := strconv.ParseUint(args[0], 10, 64)
	id := paxos.NodeID(n)
	switch what {
	case "elect":
		w.elect(n)
	case "leader":
		w.setLead(paxos.Leadership{Leader: id}, false)
	case "lapse":
		w.setLead(w.Leadership(), false)
	case "hear":
		a := peers.Announcement{Electable: true}
		a.Member.Master = args[1] == "master"
		if args[1] == "counted" {
			a.Counted = w.Chosen()
		}
		l.hear(id, a)
	case "exit":
		w.exit(strings.Trim(args[0], "()"))
	case "tail-ends":
		w.ended(errors.New("connection reset"))
	case "hold":
		w.mu.Lock()
		w.hold[args[0]] = make(chan struct{})
		w.mu.Unlock()
	case "release":
		close(w.hold[args[0]])
	case "fail":
		w.mu.Lock()
		w.fail = map[string]error{args[0]: errors.New("it fails")}
		w.mu.Unlock()
	case "set":
		for _, a := range args {
			key, value, _ := strings.Cut(a, "=")
			w.set(key, value)
		}
	case "switchover":
		limit, err := time.ParseDuration(args[1])
		if err != nil {
			limit = switchLimit
		}
		go func() {
			s.answer <- (&Control{l}).Switchover(context.Background(), SwitchRequest{To: id, Limit: limit, Drain: limit / 2})
		}()
	case "answer":
		err := <-s.answer
		if refused, ok := errors.AsType[*api.Error](err); ok {
			return "refused: " + refused.Name + "\n", nil
		}
		return "done\n", err
	case "stop":
		began := time.Now()
		if l.last.Load().Serves() {
			_ = (&Control{l}).Switchover(context.Background(), SwitchRequest{Shutdown: true, Limit: 5 * time.Second, Drain: 2 * time.Second})
		}
		(&Control{l}).Stop(10 * time.Second)
		if took := time.Since(began); took > time.Second {
			return "", fmt.Errorf("the stop took %v", took)
		}
	case "log-begins-at":
		l.post(func() { l.data.lacks(paxos.Instance(n)) })
	case "failures":
		return fmt.Sprintln("failures:", l.last.Load().View.Failed.Times), nil
	case "differs":
		(&Control{l}).RowsDiffer("its rows differ")
	case "promote":
		go func() {
			_, err := (&Control{l}).Promote(context.Background(), args[0] == "confirmed")
			s.answer <- err
		}()
	case "wait":
		d, err := time.ParseDuration(args[0])
		time.Sleep(d)
		return "", err
	case "skipped":
		(&Control{l}).Skipped("a transaction was skipped")
	case "distrust":
		l.post(func() { l.data.distrust() })
	case "data":
		data := l.last.Load().Data
		if args[1] == "old" {
			data--
		}
		l.post(func() {
			switch args[0] {
			case "verified":
				l.verified(data, "its rows are the same")
			case "refused":
				l.refuse(data, "t, all rows", 2)
			case "preferred":
				l.data.prefer(data, "it is shorter")
			}
		})
	default:
		return "", fmt.Errorf("unknown command %q", what)
	}
	return "", nil
}

// set changes a property of the fake environment.
func (w *fakeEnv) set(key, value string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	switch key {
	case "lacks":
		w.lacks = value
	case "errno":
		w.errno, _ = strconv.Atoi(value)
	case "has":
		w.has = value
	case "unplaced":
		w.unplaced = value == "true"
	case "chosen":
		n, _ := strconv.ParseUint(value, 10, 64)
		w.chosen = paxos.Instance(n)
	}
}
