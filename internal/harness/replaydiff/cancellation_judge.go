package replaydiff

import (
	"context"
	"database/sql"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"
)

// Fault is what the judge of a Cancellation knows about the change of master.
type Fault struct {
	// From OutageBegan to OutageEnded, certainly no server executed commands. Both are zero if no such time is known.
	OutageBegan, OutageEnded time.Time
	// NodeLost means that the old master's node has stopped, with the connections of its clients.
	NodeLost bool
}

// Judge reads the stored numbers from the master, and compares the cancellation with a model of one server. The
// caller should allow some time after Play, in which a command that was wrongly kept can run.
func (c *Cancellation) Judge(ctx context.Context, master *sql.DB, f Fault) (Verdict, error) {
	trace := rowsResponse(master.QueryContext(ctx, named(readTrace, c.name)))
	if trace.code != 0 {
		return Verdict{}, fmt.Errorf("read the stored numbers: %s", trace)
	}
	c.stored = numbers(trace)
	if class, reason := c.violation(f); class != "" {
		return Verdict{class, c.report(reason, f)}, nil
	}
	return Verdict{Class: Possible}, nil
}

// numbers returns the numbers in a result of readTrace.
func numbers(trace response) (list []string) {
	for _, row := range trace.rows {
		list = append(list, strings.Fields(strings.Join(row[1:], " "))...)
	}
	return list
}

func (c *Cancellation) violation(f Fault) (class Class, reason string) {
	for _, check := range []func(Fault) (Class, string){c.checkOrder, c.checkCancellation, c.checkErrors, c.checkStored} {
		if class, reason := check(f); class != "" {
			return class, reason
		}
	}
	return "", ""
}

func (c *Cancellation) isStored(x *exchange) bool {
	return slices.Contains(c.stored, strconv.Itoa(x.number))
}

func (c *Cancellation) checkOrder(Fault) (Class, string) {
	if c.kind != Abandoning || c.late == nil {
		return "", ""
	}
	older := slices.Index(c.stored, strconv.Itoa(c.late.number))
	if newer := slices.Index(c.stored, strconv.Itoa(c.late.number+1)); newer >= 0 && older > newer {
		return Overwritten, fmt.Sprintf("write %d was abandoned, and is stored after its successor", c.late.number)
	}
	return "", ""
}

// checkCancellation requires that a command has no effect if it was canceled before it could run. At any later time,
// the cancellation can come too late on one server too.
func (c *Cancellation) checkCancellation(f Fault) (Class, string) {
	if c.late == nil {
		return "", ""
	}
	inOutage := c.late.sent.After(f.OutageBegan) && c.canceled.Before(f.OutageEnded)
	switch {
	case c.kind == Abandoning && inOutage && c.isStored(c.late):
		return AbandonedRuns, fmt.Sprintf("write %d was sent and abandoned while there was no master, and is stored", c.late.number)
	case c.kind == Abandoning || c.killed.code != 0:
	case (inOutage || c.lockHeld) && (c.late.code == 0 || c.isStored(c.late)):
		return KillIgnored, fmt.Sprintf("%s has returned before write %d could run, but has not ended it", c.kill, c.late.number)
	case c.kill == "KILL" && c.readBack != nil && !c.readBack.closed():
		return KillIgnored, "the session is still open after KILL"
	}
	return "", ""
}

func (c *Cancellation) checkErrors(f Fault) (Class, string) {
	for _, x := range c.exchanges {
		if x.code != 0 && !c.mayFail(x, f) {
			return WrongResponse, fmt.Sprintf("%s must not get %s", x.text, x.response)
		}
	}
	if c.killed.code != 0 && !c.killMayFail(f) {
		return WrongResponse, fmt.Sprintf("%s must not get %s", c.kill, c.killed)
	}
	return "", ""
}

// mayFail reports whether a command's error is accepted.
func (c *Cancellation) mayFail(x *exchange, f Fault) bool {
	switch {
	case x.committedWithoutResult():
		return x.commits
	case x.closed():
		gone := f.NodeLost && c.client.Node == 0
		abandoned := c.kind == Abandoning && x == c.late
		return gone || abandoned || (c.kill == "KILL" && c.late != nil && !x.sent.Before(c.late.sent))
	case x.code == codeInterrupted:
		return c.kind == Killed && x == c.late
	case x.rolledBack(): // an open transaction can be lost, but a statement with autocommit is sent again
		return len(c.commands) > 1 && x.number != 0 && x.text != "BEGIN"
	}
	return false
}

// killMayFail reports whether the KILL's error is accepted. The target is unknown if it has lost its node. After a
// change of master, its ID can also be that of another session, and the proxy then refuses to choose. A KILL that
// has lost its server can only report that.
func (c *Cancellation) killMayFail(f Fault) bool {
	if c.killed.code == codeNoSuchThread {
		return (f.NodeLost && c.client.Node == 0) || strings.Contains(c.killed.message, "several sessions")
	}
	if strings.Contains(c.killed.message, "the master was lost during this KILL") {
		return !f.OutageBegan.IsZero()
	}
	return c.killed.closed() && f.NodeLost && c.killer.Node == 0
}

// checkStored requires the acknowledged writes once each and in order, and no write that has failed. A write whose
// connection was closed during its last command may be stored or not.
func (c *Cancellation) checkStored(Fault) (Class, string) {
	var want []string
	for _, x := range c.exchanges {
		if x.commits && (x.code == 0 || x.committedWithoutResult() || (x.closed() && c.isStored(x))) {
			want = append(want, strconv.Itoa(x.number))
		}
	}
	if !slices.Equal(want, c.stored) {
		return WrongOutcome, fmt.Sprintf("the responses mean that %v is stored", want)
	}
	if c.readBack != nil && c.readBack.code == 0 && !slices.Equal(numbers(c.readBack.response), c.stored) {
		return WrongResponse, "the client has read other numbers than those that are stored in the end"
	}
	return "", ""
}

// outcome names the end of the late command for the tally.
func (c *Cancellation) outcome() string {
	if c.late == nil {
		if c.exchanges[len(c.exchanges)-1].code != 0 {
			return "failed before it was late"
		}
		return "never late"
	}
	effect := "no effect"
	if c.isStored(c.late) {
		effect = "stored"
	}
	switch {
	case c.kind == Abandoning:
		return "abandoned and " + effect
	case c.killed.code != 0:
		return fmt.Sprint("KILL got error ", c.killed.code)
	case c.late.code == 0:
		return "normal response"
	case c.late.closed():
		return "closed and " + effect
	}
	return fmt.Sprint("error ", c.late.code, " and ", effect)
}

func (c *Cancellation) report(reason string, f Fault) string {
	const clock = "15:04:05.000"
	const shown = 8
	var b strings.Builder
	fmt.Fprintln(&b, reason)
	fmt.Fprintf(&b, "  client: %s, %+v %s, timeout %v\n", c.kind, c.client, c.protocol, c.timeout)
	if !f.OutageBegan.IsZero() {
		fmt.Fprintf(&b, "  no master from %s to %s\n", f.OutageBegan.Format(clock), f.OutageEnded.Local().Format(clock))
	}
	for _, x := range c.exchanges[max(0, len(c.exchanges)-shown):] {
		fmt.Fprintf(&b, "  %s to %s: %s -> %s\n", x.sent.Format(clock), x.received.Format(clock), x.text, x.response)
		if x == c.late && c.kind == Killed {
			fmt.Fprintf(&b, "    until %s: %s %s by %+v -> %s\n", c.canceled.Format(clock), c.kill, c.connectionID, c.killer, c.killed)
			fmt.Fprintf(&b, "    another session has held the row's lock until then: %t\n", c.lockHeld)
		}
	}
	fmt.Fprintf(&b, "  stored: %v\n", c.stored)
	return named(b.String(), "t")
}
