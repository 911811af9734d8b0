package incident

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/phxsql/phxsql/internal/admin/events"
	"github.com/phxsql/phxsql/internal/mysql/rewrite"
	"github.com/phxsql/phxsql/internal/platform/problem"
	"github.com/phxsql/phxsql/internal/proxy"
	"github.com/phxsql/phxsql/paxos"
)

// runningOf numbers the connections from 1. Later ones have run for longer.
func runningOf(texts ...string) (all []proxy.Running) {
	for i, text := range texts {
		id := uint32(i + 1)
		all = append(all, proxy.Running{
			Connection: id, GreetingID: 100 + id, User: "app", Took: time.Duration(id), Text: text, Syntax: rewrite.Syntax{MultiStatements: true},
		})
	}
	return all
}

func TestOnlyProvenStatementIsCause(t *testing.T) {
	texts := []string{"SELECT f('secret')", "SELECT f(4111)", "UPDATE `t\x1b` SET a = 'secret'"}
	if s := findSuspects(runningOf(texts...), proof{}, 0); s.cause.pattern != "" || s.connections != nil || s.list[0].Statement != "UPDATE `t?` SET a = ?" {
		t.Errorf("without proof: %+v", s)
	}
	s := findSuspects(runningOf(texts...), proof{connection: 1, text: "proof"}, 0)
	want := events.Suspect{Statement: "SELECT f(?)", Account: "app@localhost", Took: 1, Sessions: 2, Proof: "proof"}
	if s.cause.pattern != "select f ( ? )" || !slices.Equal(s.connections, []uint32{101, 102}) || s.list[0] != want || s.list[1].Proof != "" {
		t.Errorf("with proof: %+v", s)
	}
}

func TestRuleNeedsCertainStatement(t *testing.T) {
	for _, c := range [][3]string{
		{"CALL p(1)", "SELECT a FROM t", "call p ( ? )"},
		{"DO 1; SELECT f(1); DO 2", "SELECT f(1)", "select f ( ? )"},
		{"EXECUTE s USING @a", "SELECT f(1)", "select f ( ? )"},
		{"DO 1; CALL p()", "SELECT a FROM t", ""},
		{"DO 1; SELECT f(1)", "", ""},
		{"EXECUTE s", "EXECUTE s", ""},
		{"COMMIT", "COMMIT", ""},
		{"SET autocommit = 1", "", ""},
		{"", "", ""},
	} {
		if got := patternOf(runningOf(c[0])[0], c[1]); string(got) != c[2] {
			t.Errorf("%q, reported as %q: %q, want %q", c[0], c[1], got, c[2])
		}
	}
}

func TestEvidenceFitsIntoEvent(t *testing.T) {
	var all []proxy.Running
	for i := range 100 {
		all = append(all, proxy.Running{Connection: 1, User: strings.Repeat("<", 999), Text: fmt.Sprint("SELECT a", i, strings.Repeat("<", 9999))})
	}
	e := events.Event{ID: "1", Node: 1, Kind: events.FailureExamined, Evidence: &events.Evidence{Suspects: findSuspects(all, proof{}, 0).list}}
	if _, err := events.Decode(e.Encode(), 1); err != nil {
		t.Error(err)
	}
}

// Each letter is a change of master, one per minute: a crash, a stall, or a planned switchover.
func TestRecentFailovers(t *testing.T) {
	for letters, want := range map[string]string{
		"cc": "0 0 false", "ccc": "0 1 false", "ccccc": "1 0 false", "pppppc": "0 0 false", "cccccppppppppp": "0 0 false",
		"s": "0 0 false", "ss": "0 0 true", "ssc": "0 1 false", "cccccp": "0 1 false",
	} {
		now := time.Now()
		node := func(epoch uint64) paxos.NodeID { return paxos.NodeID(epoch%3 + 1) }
		var history []events.Event
		for i, letter := range letters {
			epoch := uint64(i + 1)
			now = now.Add(time.Minute)
			ended := events.Event{ID: fmt.Sprint("e", i), At: now, Kind: events.MasterEnded, Node: node(epoch), Epoch: epoch}
			ended.Cause = map[rune]events.Cause{'c': events.CauseServerDied, 's': events.CauseHealth, 'p': events.CauseSwitchover}[letter]
			ended.Problem = map[rune]string{'s': problem.EngineStalled}[letter]
			history = append(history, ended,
				events.Event{ID: fmt.Sprint("s", i), At: now, Kind: events.MasterStarted, Node: node(epoch + 1), Peer: node(epoch), Epoch: epoch + 1})
		}
		c := recentChanges(history, now)
		problems, notices := c.report(now)
		if got := fmt.Sprint(len(problems), len(notices), c.stallsFollow()); got != want {
			t.Errorf("%s: %s, want %s", letters, got, want)
		}
	}
}
