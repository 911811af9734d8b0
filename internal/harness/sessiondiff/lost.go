package sessiondiff

import (
	"regexp"
	"slices"
	"strings"
)

var (
	lostName = regexp.MustCompile(`\[lost_value\] the statement may read (.*?), which`)
	// mayStay matches what can keep a session on the old master, although no response shows a transaction.
	mayStay = regexp.MustCompile(`(?i)lock|savepoint|autocommit`)
)

// lostValue returns the name of the value for which the proxy has refused a command, or "".
func (r response) lostValue() string {
	if m := lostName.FindStringSubmatch(r.serverError().message); m != nil {
		return m[1]
	}
	return ""
}

// lostWarnings is the text of the warning with which SHOW WARNINGS reports a loss.
const lostWarnings = "phxsql: any warnings of the previous statement were lost when the master changed"

// reportsLostWarnings reports whether the response is a result with that warning.
func (r response) reportsLostWarnings() bool {
	return slices.ContainsFunc(r.packets, func(p packet) bool { return p.kind == "row" && strings.Contains(p.text, lostWarnings) })
}

// mayReadLost reports whether a command can depend on the value for which it was refused. No stored program of
// the schema reads a user variable.
func (r *Result) mayReadLost(i int) bool {
	cmd, e := r.session.commands[i], r.exchanges[i]
	for _, c := range r.session.commands[:i] {
		if cmd.op == comExecute && c.op == comPrepare && c.slot == cmd.slot {
			cmd.text = c.text
		}
	}
	if name, ok := strings.CutPrefix(e.lostValue(), "@"); ok {
		return r.mayBeCutOff(i) && regexp.MustCompile("(?i)@[`']?"+regexp.QuoteMeta(name)+`\b`).MatchString(cmd.text)
	}
	return cmd.readsValue || r.killed(0, e.answered) || (e.lostValue() == "a user variable" && r.mayBeCutOff(i))
}

// mayBeCutOff reports whether the session may have lost a server before a command, without saving its state.
func (r *Result) mayBeCutOff(i int) bool {
	inTransaction := func(e exchange) bool {
		return e.claim() == rolledBack || e.inTransaction()
	}
	return r.killed(0, r.exchanges[i].answered) || slices.ContainsFunc(r.exchanges[:i], inTransaction) ||
		slices.ContainsFunc(r.session.commands[:i], func(c command) bool { return mayStay.MatchString(c.text) })
}

// closedTooEarly reports whether a lost value has ended the session before two commands were refused for it. The
// proxy cannot refuse a command of several packets in any other way.
func (r *Result) closedTooEarly(i int) bool {
	refusals := 0
	for _, e := range r.exchanges[:i] {
		if e.lostValue() == r.exchanges[i].lostValue() {
			refusals++
		}
	}
	return r.exchanges[i].claim().endsSession() && refusals < 2 && len(r.session.commands[i].text) < 1<<24-1<<10
}
