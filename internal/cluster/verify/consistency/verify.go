package consistency

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/cluster/peers"
	"github.com/phxsql/phxsql/internal/platform/retry"
	"github.com/phxsql/phxsql/paxos"
)

// A node's data is new if it was cloned or replayed from the log, or if the node has just joined.
// New data is unverified until all its rows have been compared with the master's.
//
// The node with the new data drives the verification. It asks the master for one round at a time,
// and each request names the table and key at which to continue. As a result, the node knows its
// progress, a new master resumes where the previous master stopped, and the rounds of several nodes
// interleave.
//
// Differing rows are copied from the master. A full check of all members then follows immediately,
// because the member that served as the clone donor may have the same wrong rows.
//
// A cluster that replicates from an external server has no master. The leader then verifies new
// data, and the full check follows once the leader serves as the master.

// verifyRetries limits the retries in two situations. While the master verifies a member's new
// data, it retries a failed comparison up to this many times per request. Unless checkRun.noRetry is
// set, a chunk is also compared again up to this many times if a member could not compute the
// chunk's checksum.
const verifyRetries = 3

// verifyLimit returns the timeout for one request to verify part of a member's new data. The
// request covers a comparison, a second comparison of any chunks that differ, and their repair. The
// timeout is longer if the next chunk is large. It is also longer for the first request (from is
// nil), which compares all object definitions.
func verifyLimit(from *Cursor) time.Duration { return 2 * roundLimit(from == nil || from.Large) }

// VerifyRequest asks the master to compare the next rows of the requesting member with its own
// rows.
type VerifyRequest struct {
	From *Cursor `json:"from,omitempty"` // where to continue; nil starts at the beginning
	// Recheck, if set, names a table in which the member has differed from the master. The request
	// is then to compare only that table again, and not to verify new data; see the type recheck.
	Recheck *Table `json:"recheck,omitempty"`
}

// VerifyAnswer is the response to a VerifyRequest.
type VerifyAnswer struct {
	Next          *Cursor `json:"next,omitempty"` // nil when all rows have been compared
	Rows          uint64  `json:"rows"`           // rows compared in this round
	EstimatedRows int64   `json:"about"`          // estimated total rows; set only for the first request
	// Tables is the number of completed tables, out of TablesTotal.
	Tables      int `json:"tables,omitempty"`
	TablesTotal int `json:"tables_total,omitempty"`
	// Differs is the first location at which the rows differ from the master's and cannot be
	// repaired.
	Differs string   `json:"differs,omitempty"`
	Skipped []string `json:"skipped,omitempty"` // tables that cannot be compared, with reasons
	// Missing and Repaired are used only in the response to a request whose Recheck field names a
	// table. Missing means that the table does not exist. Repaired means that rows of the table
	// differed and were repaired.
	Missing  bool `json:"missing,omitempty"`
	Repaired bool `json:"repaired,omitempty"`
}

// Verify asks the master to compare the next rows of this node's new data with the master's rows.
func (a *Checker) Verify(ctx context.Context, master paxos.NodeID, from *Cursor) (VerifyAnswer, error) {
	return verify(ctx, a.o.Peers, master, VerifyRequest{From: from})
}

func verify(ctx context.Context, members *peers.Peers, master paxos.NodeID, req VerifyRequest) (VerifyAnswer, error) {
	ctx, cancel := context.WithTimeout(ctx, verifyLimit(req.From))
	defer cancel()
	go func() { // cancel the call if the master is lost, instead of waiting for it to return
		for retry.Sleep(ctx, urgentRetry) == nil {
			if now := members.Master(); members.Disconnected(master) || (now != 0 && now != master) {
				cancel()
			}
		}
	}()
	var ans VerifyAnswer
	err := callVerify.Call(ctx, members, master, req, &ans)
	return ans, err
}

// onVerify verifies the next rows of a member's new data against the local rows.
func (a *Checker) onVerify(ctx context.Context, from paxos.NodeID, req VerifyRequest) (VerifyAnswer, error) {
	var ans VerifyAnswer
	switch {
	case !a.o.State().IsReference:
		return ans, peers.NotMaster()
	case from == a.o.Self:
		return ans, api.BadRequest("prove_self", "a member's data cannot be compared with itself", "")
	}
	ctx, cancel := context.WithTimeout(ctx, verifyLimit(req.From))
	defer cancel()
	if req.Recheck != nil {
		return a.newRun(0).recheckStep(ctx, from, req)
	}
	p := a.newRun(0)
	_, p.rate = a.pacer.rates(a.o.Settings())
	p.verifying = from
	err := p.listToVerify(ctx, req.From)
	if err == nil && req.From == nil {
		ans.EstimatedRows, err = estimate(ctx, a.o.Server)
	}
	if err != nil {
		return ans, err
	}
	began := time.Now()
	if err := p.step(ctx); err != nil {
		return ans, err
	}
	if v := p.found[from]; v != nil && v.Failed == "" && len(v.deferred) > 0 {
		return ans, fmt.Errorf("repair rows: %s", p.last.gap)
	}
	if err := retry.Sleep(ctx, p.pause(began)); err != nil {
		return ans, err
	}
	ans.Rows = p.res.Rows
	ans.Skipped = p.res.Skipped
	ans.Tables = p.next
	ans.TablesTotal = len(p.tables)
	if v := p.found[from]; v != nil {
		a.soon.Store(true)
		if v.Failed != "" {
			ans.Differs = v.Where[0].Table.String() + ", " + v.Place
			return ans, nil
		}
	}
	if p.next < len(p.tables) {
		p.from.Table = p.tables[p.next]
		ans.Next = &p.from
	}
	return ans, nil
}

// listReuse is a factor: the master caches the list of tables for listReuse times as long as the
// list took to read. Without the cache, each step in verifying a member's data would list all
// tables, and the total time would be quadratic in the number of tables.
const listReuse = 20

// tableList is a recent list of all tables. It is never changed.
type tableList struct {
	tables  []Table
	expires time.Time
}

// listToVerify loads the list of tables for the next step in verifying a member's new data, reusing
// a recent list if possible. The step starts at the given cursor, or at the beginning if the cursor
// is nil.
func (p *checkRun) listToVerify(ctx context.Context, from *Cursor) error {
	began := time.Now()
	if recent := p.a.listed.Load(); from != nil && recent != nil && began.Before(recent.expires) {
		p.tables = recent.tables
	} else if err := p.list(ctx); err != nil {
		return err
	} else {
		p.a.listed.Store(&tableList{p.tables, time.Now().Add(listReuse * time.Since(began))})
	}
	p.ruleChunks = slices.DeleteFunc(p.ruleChunks, Chunk.Advisory)
	if from != nil {
		p.seek(*from)
	}
	return nil
}

// seek makes the check continue at the given table and key. If that table no longer exists, the
// check continues with the next table.
func (p *checkRun) seek(from Cursor) {
	next, found := slices.BinarySearchFunc(p.tables, from.Table, Table.Compare)
	// Accounts and definitions are compared before all tables, so they are already done.
	p.ruleChunks = nil
	p.next = next
	p.from = Cursor{}
	if found {
		p.from = from
	}
}
