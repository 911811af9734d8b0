package main

import (
	"database/sql"
	"fmt"
	"strings"
	"time"

	"github.com/phxsql/phxsql/test/e2e/fixture"
)

// tally counts the requests through one kind of address during the runs of an event.
type tally struct {
	requests  int
	failed    []int // in each run
	committed int   // failed, although the transaction is stored
	cutOff    int   // failed after the first statement, and not stored
	connect   int   // failed while getting a connection
	checking  int   // failed in a stack that checks its connections
	longest   time.Duration
}

const tallyHeading = `| Event | Address | Requests | Failed in each run | Committed | Cut off | Not connected | In checking clients | Longest request |
| --- | --- | --- | --- | --- | --- | --- | --- | --- |
`

func (y *tally) row(event, address string) string {
	return fmt.Sprintf("| %s | %s | %d | %s | %d | %d | %d | %d | %.1f s |\n", event, address, y.requests,
		strings.Trim(fmt.Sprint(y.failed), "[]"), y.committed, y.cutOff, y.connect, y.checking, y.longest.Seconds())
}

// count adds a run to the tally: the latest results of the clients that use a kind of address. It checks
// that each acknowledged request is stored once, and that no transaction is stored in part.
func (s *shop) count(y *tally, address string) {
	db, err := s.Open(s.Nodes[0].RW, "shop")
	fixture.NoError(s.t, err)
	defer db.Close()
	failures := 0
	for _, c := range s.clients {
		if c.address != address {
			continue
		}
		done, failed, longest := c.takeResults()
		stored := s.storedRequests(db, c.client)
		for id := range done {
			if stored[id] != 1 {
				s.t.Errorf("%s: the acknowledged request %d is stored %d times", c.name, id, stored[id])
			}
		}
		for _, f := range failed {
			y.classify(f, c.stack, stored[f.id] > 0)
			s.t.Logf("%s: request %d failed at stage %s, and is stored %d times: %s", c.name, f.id, f.stage, stored[f.id], f.text)
		}
		failures += len(failed)
		y.requests += len(done) + len(failed)
		y.longest = max(y.longest, longest)
	}
	y.failed = append(y.failed, failures)
	var entries, sold int
	fixture.NoError(s.t, db.QueryRowContext(s.t.Context(), "SELECT (SELECT COUNT(*) FROM entries), SUM(sold) FROM items").Scan(&entries, &sold))
	if entries != sold {
		s.t.Errorf("%d requests are stored, but %d items are sold", entries, sold)
	}
}

func (y *tally) classify(f failure, in stack, stored bool) {
	switch {
	case stored:
		y.committed++
	case f.stage == stageTransaction:
		y.cutOff++
	case f.stage == stageConnect:
		y.connect++
	}
	if in.checks {
		y.checking++
	}
}

// storedRequests returns how often each request of a client is stored.
func (s *shop) storedRequests(db *sql.DB, client string) map[int64]int {
	rows, err := db.QueryContext(s.t.Context(), "SELECT id FROM entries WHERE client = ?", client)
	fixture.NoError(s.t, err)
	defer rows.Close()
	stored := map[int64]int{}
	for rows.Next() {
		var id int64
		fixture.NoError(s.t, rows.Scan(&id))
		stored[id]++
	}
	fixture.NoError(s.t, rows.Err())
	return stored
}
