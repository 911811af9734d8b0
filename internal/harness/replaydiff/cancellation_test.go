package replaydiff

import (
	"strings"
	"testing"
	"time"
)

func TestCancellationIsJudgedByWhatOneServerCanDo(t *testing.T) {
	at := func(second int64) time.Time { return time.Unix(second, 0) }
	outage := Fault{OutageBegan: at(1), OutageEnded: at(4)}
	for _, c := range []struct {
		name     string
		kill     string // empty if the client abandons write 1, and then sends write 2
		code     uint16 // of the response to write 1
		lockHeld bool
		fault    Fault
		stored   string
		want     Class
	}{
		{name: "abandoned without effect", code: codeLost, fault: outage, stored: "2"},
		{name: "abandoned too late", code: codeLost, stored: "1 2"},
		{name: "abandoned without a master", code: codeLost, fault: outage, stored: "1 2", want: AbandonedRuns},
		{name: "the older write wins", code: codeLost, stored: "2 1", want: Overwritten},
		{name: "the newer write is missing", code: codeLost, stored: "1", want: WrongOutcome},
		{name: "a write is stored twice", code: codeLost, stored: "1 1 2", want: WrongOutcome},
		{name: "interrupted", kill: "KILL QUERY", code: codeInterrupted, lockHeld: true},
		{name: "interrupted, but stored", kill: "KILL QUERY", code: codeInterrupted, stored: "1", want: WrongOutcome},
		{name: "killed too late", kill: "KILL QUERY", stored: "1"},
		{name: "killed behind a lock", kill: "KILL QUERY", lockHeld: true, stored: "1", want: KillIgnored},
		{name: "killed without a master", kill: "KILL QUERY", fault: outage, stored: "1", want: KillIgnored},
		{name: "closed by KILL QUERY", kill: "KILL QUERY", code: codeLost, want: WrongResponse},
		{name: "error 1213 for a KILL", kill: "KILL QUERY", code: codeDeadlock, want: WrongResponse},
		{name: "closed", kill: "KILL", code: codeLost, lockHeld: true},
		{name: "closed during its commit", kill: "KILL", code: codeLost, stored: "1"},
		{name: "closed behind a lock, but stored", kill: "KILL", code: codeLost, lockHeld: true, stored: "1", want: KillIgnored},
	} {
		late := &exchange{response: response{code: c.code}, number: 1, commits: true, sent: at(2)}
		x := &Cancellation{kind: Killed, kill: c.kill, commands: []string{appendNumber}}
		x.observation = observation{exchanges: []*exchange{late}, late: late, canceled: at(3), lockHeld: c.lockHeld, stored: strings.Fields(c.stored)}
		if c.kill == "" {
			x.kind = Abandoning
			x.exchanges = append(x.exchanges, &exchange{number: 2, commits: true, sent: at(5)})
		}
		if got, reason := x.violation(c.fault); got != c.want {
			t.Errorf("%s: got %q (%s), want %q", c.name, got, reason, c.want)
		}
	}
}
