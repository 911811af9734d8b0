package replaydiff

import (
	"fmt"
	"strconv"
)

// history is what the client of a transfer has seen.
type history struct {
	attempts, commits int
	// rollbacks counts the errors 1213 of the proxy.
	rollbacks          int
	deadlocked, closed bool
}

func (r *Result) history(t transfer) (h history) {
	for _, e := range r.events {
		st := r.schedule.steps[e.step]
		h.closed = h.closed || (st.session == t.session && st.transfer <= t.id && e.closed() && h.commits == 0)
		if st.transfer != t.id {
			continue
		}
		h.deadlocked = h.deadlocked || e.deadlocked()
		if st.begins {
			h.attempts++
		}
		if e.rolledBack() {
			h.rollbacks++
		}
		if st.sql == "COMMIT" && e.code == 0 {
			h.commits++
		}
	}
	return h
}

// outcome names the history for the tally.
func (h history) outcome() string {
	switch {
	case h.commits > 0 && h.attempts > 1:
		return fmt.Sprint("committed in attempt ", h.attempts)
	case h.commits > 0:
		return "committed"
	case h.closed:
		return "closed"
	case h.rollbacks > 0:
		return "lost at the fault"
	}
	return "rolled back"
}

// ledgerValue returns how often a row of the ledger was incremented, or -1 if the row is missing.
func (r *Result) ledgerValue(id int) int {
	for _, row := range r.rows {
		if row[0] != ledger || row[1] != strconv.Itoa(id) {
			continue
		}
		if value, err := strconv.Atoi(row[2]); err == nil {
			return value
		}
	}
	return -1
}

// checkTransfers returns an empty class if each transfer is stored whole, and as often as its COMMIT was acknowledged.
// A repeating client must also succeed, unless its session was closed or it has met a real deadlock.
func (r *Result) checkTransfers() (class Class, reason string) {
	for _, t := range r.schedule.transfers {
		debits, credits := r.ledgerValue(t.debitRow()), r.ledgerValue(t.creditRow())
		h := r.history(t)
		reason := fmt.Sprintf("transfer %d of session %c has stored %d debits and %d credits, with %d acknowledged commits in %d attempts",
			t.id, 'A'+t.session, debits, credits, h.commits, h.attempts)
		switch {
		case debits != credits:
			return PartialCommit, reason
		case debits != h.commits:
			return WrongOutcome, reason
		case r.schedule.sessions[t.session].kind == Repeating && h.commits == 0 && !h.closed && !h.deadlocked:
			return NoProgress, reason
		}
	}
	return "", ""
}
