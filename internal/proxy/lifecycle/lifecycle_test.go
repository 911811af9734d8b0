package lifecycle

import (
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/phxsql/phxsql/internal/harness/golden"
)

var (
	stateNames  = [...]string{"answered", "received", "held", "sent", "lost", "resolved"}
	eventNames  = [...]string{"arrive", "resume", "send", "answer", "resolve", "disconnect", "KILL", "deadline", "lost server", "drain"}
	actionNames = [...]string{"", "end the session", "error 1317", "error 3024", "dispatch again", "interrupt", "impossible"}
	reasonNames = [...]string{
		"", "a server", "earlier commands", "the recovery phase", "a switchover", "a permit", "a permit during a drain", "a follower", "fresh data",
		"the result of a KILL",
	}
)

func TestEachWaitRespondsToEachEvent(t *testing.T) {
	// The columns are Disconnect, Kill, Deadline, LoseServer and Drain.
	want := map[Reason][5]Action{
		Server:            {EndSession, RefuseKilled, RefuseTimedOut, Continue, Continue},
		EarlierCommands:   {EndSession, RefuseKilled, RefuseTimedOut, DispatchAgain, Continue},
		RecoveryPhase:     {EndSession, RefuseKilled, RefuseTimedOut, DispatchAgain, Continue},
		Switchover:        {EndSession, RefuseKilled, RefuseTimedOut, DispatchAgain, Continue},
		Permit:            {EndSession, RefuseKilled, RefuseTimedOut, DispatchAgain, DispatchAgain},
		PermitDuringDrain: {EndSession, RefuseKilled, RefuseTimedOut, DispatchAgain, Continue},
		Follower:          {EndSession, RefuseKilled, RefuseTimedOut, DispatchAgain, Continue},
		FreshData:         {EndSession, RefuseKilled, RefuseTimedOut, DispatchAgain, Continue},
		KillResult:        {EndSession, RefuseKilled, RefuseTimedOut, DispatchAgain, Continue},
	}
	for r := Server; r <= KillResult; r++ {
		held, _ := Hold(Command{State: Received}, r)
		resumed, _ := Step(held, Resume)
		for e := Disconnect; e <= Drain; e++ {
			if next, got := Step(held, e); got != want[r][e-Disconnect] || next != held {
				t.Errorf("held for %s, %s: %q, and the state %v", reasonNames[r], eventNames[e], actionNames[got], next)
			}
			if _, got := Step(resumed, e); e <= Deadline && got != want[r][e-Disconnect] {
				t.Errorf("after a wait for %s, %s: %q", reasonNames[r], eventNames[e], actionNames[got])
			}
		}
	}
}

// No sequence of events may send or refuse a command while a server may have executed it.
func TestCommandIsNeverSentOrRefusedWithUnknownOutcome(t *testing.T) {
	type situation struct {
		Command
		inDoubt bool
	}
	seen := map[situation]bool{}
	var visit func(situation)
	visit = func(s situation) {
		if seen[s] {
			return
		}
		seen[s] = true
		for r := Server; r <= KillResult; r++ {
			if next, action := Hold(s.Command, r); action != Impossible {
				visit(situation{next, s.inDoubt})
			}
		}
		for e := Arrive; e <= Drain; e++ {
			next, action := Step(s.Command, e)
			if action == Impossible {
				continue
			}
			if s.inDoubt && (e == Send || action == RefuseKilled || action == RefuseTimedOut || action == DispatchAgain) {
				t.Errorf("%s, %s: %q", stateNames[s.State], eventNames[e], actionNames[action])
			}
			visit(situation{next, e == Send || (s.inDoubt && e != Resolve && e != Answer)})
		}
	}
	visit(situation{})
	if !seen[situation{Command{State: Resolved}, false}] {
		t.Error("the search has not reached a command that was lost and resolved")
	}
}

func TestDocumentationShowsTheTable(t *testing.T) {
	const page = "../../../docs/internals/proxy-commands.md"
	const begin, end = "<!-- begin lifecycle -->\n", "<!-- end lifecycle -->\n"
	text, err := os.ReadFile(page)
	if err != nil {
		t.Fatal(err)
	}
	before, _, _ := strings.Cut(string(text), begin)
	_, after, _ := strings.Cut(string(text), end)
	golden.CompareFile(t, page, before+begin+diagram()+"\n"+table()+end+after)
}

func diagram() string {
	var b strings.Builder
	b.WriteString("```mermaid\nstateDiagram-v2\n")
	for s := Answered; s <= Resolved; s++ {
		if next, _ := Hold(Command{State: s}, Server); next.State != s {
			fmt.Fprintf(&b, "    %s --> %s: hold\n", stateNames[s], stateNames[next.State])
		}
		for e := Arrive; e <= Drain; e++ {
			if next, _ := Step(Command{State: s}, e); next.State != s {
				fmt.Fprintf(&b, "    %s --> %s: %s\n", stateNames[s], stateNames[next.State], eventNames[e])
			}
		}
	}
	return b.String() + "```\n"
}

func table() string {
	var b strings.Builder
	fmt.Fprintf(&b, "| State | %s |\n|%s\n", strings.Join(eventNames[Disconnect:], " | "), strings.Repeat(" --- |", len(eventNames[Disconnect:])+1))
	row := func(name string, c Command) {
		b.WriteString("| " + name + " |")
		for e := Disconnect; e <= Drain; e++ {
			next, action := Step(c, e)
			cell := actionNames[action]
			if next.State != c.State {
				cell = "becomes " + stateNames[next.State]
			}
			b.WriteString(strings.TrimRight(" "+cell, " ") + " |")
		}
		b.WriteString("\n")
	}
	row(stateNames[Received], Command{State: Received})
	for r := Server; r <= KillResult; r++ {
		row("held for "+reasonNames[r], Command{Held, r})
	}
	for s := Sent; s <= Resolved; s++ {
		row(stateNames[s], Command{State: s})
	}
	return b.String()
}
