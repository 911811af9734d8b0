package diagnostics

import (
	"context"
	"regexp"
	"slices"
	"strconv"
	"strings"
)

// TransactionCounters holds the deadlocks since the server's start, and the length of InnoDB's history list.
type TransactionCounters struct{ Deadlocks, HistoryLength uint64 }

// TransactionCounters reads the counters.
func (s Queries) TransactionCounters(ctx context.Context) (c TransactionCounters, err error) {
	err = s.QueryRow(ctx, "read the counters of transactions", `SELECT MAX(IF(name = 'lock_deadlocks', count, 0)),
		MAX(IF(name = 'trx_rseg_history_len', count, 0)) FROM information_schema.innodb_metrics`, &c.Deadlocks, &c.HistoryLength)
	return c, err
}

// DeadlockParty is a transaction in a deadlock.
type DeadlockParty struct {
	Connection uint32
	Statement  string // empty for the node's own statements
	RolledBack bool
}

// LastDeadlock returns the transactions of the latest deadlock, or nil if there has been none.
func (s Queries) LastDeadlock(ctx context.Context) ([]DeadlockParty, error) {
	var engine, name, status string
	err := s.QueryRow(ctx, "read the latest deadlock", "SHOW ENGINE INNODB STATUS", &engine, &name, &status)
	return parseDeadlock(status), err
}

// maxParties limits the transactions that are reported of one deadlock.
const maxParties = 8

var deadlockParty = regexp.MustCompile(`(?s)\((\d+)\) TRANSACTION:\n.*?MySQL thread id (\d+),([^\n]*)(.*?)\n\*\*\* `)

func parseDeadlock(status string) (parties []DeadlockParty) {
	_, report, _ := strings.Cut(status, "\nLATEST DETECTED DEADLOCK\n")
	report, victim, _ := strings.Cut(report, "*** WE ROLL BACK TRANSACTION (")
	for _, m := range deadlockParty.FindAllStringSubmatch(report, maxParties) {
		id, _ := strconv.ParseUint(m[2], 10, 32) // the pattern admits only digits
		p := DeadlockParty{Connection: uint32(id), RolledBack: strings.HasPrefix(victim, m[1]+")")}
		if !slices.ContainsFunc(strings.Fields(m[3]), isOwnUser) {
			p.Statement = strings.ToValidUTF8(strings.TrimSpace(m[4]), "?")
		}
		parties = append(parties, p)
	}
	return parties
}
