package sessiondiff

import (
	"errors"
	"fmt"
	"os"
	"regexp"
	"slices"
	"strings"
)

// claim is what a response tells the client about whether its command was executed.
type claim int

const (
	answered    claim = iota // a normal response, which must equal the stock server's response
	rolledBack               // not executed; the transaction was rolled back
	refused                  // not executed, because it reads a lost value; nothing else has changed
	executed                 // executed completely; the response was lost
	notExecuted              // not executed; the session has ended
	unknown                  // executed completely, partly or not at all; the session has ended
	invalid                  // a malformed response, or none in time
)

func (c claim) endsSession() bool { return c >= notExecuted }

func (r response) claim() claim {
	e := r.serverError()
	switch {
	case errors.Is(r.err, errProtocol) || errors.Is(r.err, os.ErrDeadlineExceeded):
		return invalid
	case r.err != nil && e.code == 0:
		return unknown
	case !strings.Contains(e.message, "phxsql"):
		return answered
	case e.code == 1213 && e.state == "40001":
		return rolledBack
	case e.code == 1105 && strings.Contains(e.message, "do not repeat it"):
		return executed
	case e.code == 1105 && r.lostValue() != "":
		return refused
	case e.code == 1053 && (strings.Contains(e.message, "nothing was done") || strings.Contains(e.message, "has not run")):
		return notExecuted
	case e.code == 1053:
		return unknown
	}
	return answered
}

var showsWarnings = regexp.MustCompile(`(?i)^\s*show\s+warnings\s*$`)

var reasonLabel = regexp.MustCompile(`\[[a-z_]+\]`)

// reason returns a short label, such as "[lost_value]", that says why the session ended with this
// response.
func (r response) reason() string {
	e := r.serverError()
	switch label := reasonLabel.FindString(e.message); {
	case label != "":
		return label
	case e.code == 0:
		return "no message"
	case r.claim() == unknown:
		return "unknown outcome"
	}
	return "no label"
}

func (r *Result) last() exchange { return r.exchanges[len(r.exchanges)-1] }

// delivered returns the exchanges (commands with their responses) that are known to have reached
// the cluster. If the proxy reported that the last command was not executed, delivered omits that
// command. Some commands, such as COM_STMT_CLOSE, never get a response. If they directly precede
// the omitted command, they are omitted too, because the session may have ended before they
// arrived.
func (r *Result) delivered() []exchange {
	if r.last().claim() != notExecuted {
		return r.exchanges
	}
	n := len(r.exchanges) - 1
	for n > 0 && r.exchanges[n-1].sent > 0 && r.exchanges[n-1].err == nil && len(r.exchanges[n-1].packets) == 0 {
		n--
	}
	return r.exchanges[:n]
}

// killed reports whether a failover (an unplanned change of master) occurred in the test phases
// from through to, inclusive. Phase 0 is before the first fault, phase 1 is during that fault,
// phase 2 is after it, and so on.
func (r *Result) killed(from, to int) bool {
	for i, f := range r.faults {
		if !f.Planned && from <= 2*i+1 && 2*i+1 <= to {
			return true
		}
	}
	return false
}

// checkClaims returns the first violation that is evident from the cluster's responses alone, such
// as a malformed response, or a failure before any fault. It does not use the stock server.
func (r *Result) checkClaims() *difference {
	for i, e := range r.exchanges {
		d := &difference{command: i, want: "the stock server's response"}
		switch c := e.claim(); {
		case c == invalid:
			d.kind = "malformed or missing response"
		case (c != answered || e.reportsLostWarnings()) && e.answered == 0:
			d.kind = "failure without a fault"
		case e.lostValue() != "" && showsWarnings.MatchString(r.session.commands[i].text):
			d.kind = "SHOW WARNINGS has failed"
		case e.reportsLostWarnings() && !r.mayBeCutOff(i):
			d.kind = "warnings were lost in a planned migration"
		case e.lostValue() != "" && !r.mayReadLost(i):
			d.kind = "[lost_value] for a command that reads no such value"
		case e.lostValue() != "" && r.closedTooEarly(i):
			d.kind = "[lost_value] has closed the session"
		default:
			continue
		}
		d.got = fmt.Sprint(e.summary(), " after ", e.packets)
		return d
	}
	return nil
}

// mustBePinned reports whether the session must have been pinned to its server by state that cannot
// migrate: an open transaction, a lock, a temporary table, an open HANDLER or a cursor. The result
// is true if the proxy ended the session at a planned switchover, and no other documented
// limitation explains why.
func (r *Result) mustBePinned() bool {
	e := r.last()
	return e.claim().endsSession() && !r.killed(0, e.answered) && e.reason() != "[lost_value]" && !r.changedTrackers()
}

// changedTrackers reports whether the proxy closed the session because of a documented limitation:
// the session has set a session_track_* variable in a multi-statement query.
func (r *Result) changedTrackers() bool {
	return strings.Contains(r.last().serverError().message, "its session trackers") &&
		slices.ContainsFunc(r.session.commands, func(c command) bool {
			return strings.Contains(c.text, "session_track_") && strings.Contains(c.text, ";")
		})
}

// endings lists the possible outcomes of the commands that were still unanswered when the session
// ended. Each outcome is the list of commands that the cluster may have executed: none, the first
// few, or the first few and part of the next. If the outcome of the last command is known, the only
// element of the result is an empty list.
func (r *Result) endings() [][]command {
	endings := [][]command{nil}
	if r.last().claim() != unknown {
		return endings
	}
	pending := r.session.commands[len(r.exchanges)-1 : r.sent]
	for i, c := range pending {
		endings = append(endings, pending[:i+1])
		for _, text := range c.partial {
			endings = append(endings, append(pending[:i:i], query(text)))
		}
	}
	return endings
}
