package consistency

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/go-sql-driver/mysql"

	"github.com/phxsql/phxsql/internal/mysql/table"
	"github.com/phxsql/phxsql/paxos"
)

// This file holds the decisions of a repair. It does no I/O, and reads no clock. Judge and Confirm
// have already decided which members differ.

// planRepairs returns the chunks to repair, each one once. If a member differs in a chunk that
// cannot be repaired, its verdict is marked as failed. The parameter objects says whether all
// members can repair accounts and definitions.
func planRepairs(verdicts []Verdict, objects bool, now time.Time) (todo []Chunk) {
	for i := range verdicts {
		v := &verdicts[i]
		for _, chunk := range v.Where {
			switch {
			case chunk.Rule != "" && !chunk.repairable():
				v.fail(chunk, "indexes, tablespaces and reference systems cannot be repaired individually", now)
			case chunk.Rule != "" && !objects:
				v.fail(chunk, "accounts and definitions cannot be repaired individually until all members are upgraded", now)
			case chunk.Large && chunk.Rule == "":
				v.fail(chunk, table.ErrNoChunkKey.Error()+", so its rows cannot be repaired individually", now)
			case !slices.ContainsFunc(todo, chunk.is):
				todo = append(todo, chunk)
			}
		}
	}
	return todo
}

// repairQueue holds the chunks that remain to be repaired.
type repairQueue struct {
	todo    []Chunk
	idle    int  // number of consecutive attempts without progress
	noRetry bool // see checkRun.noRetry
}

// repairStep is what follows an attempt to repair a batch.
type repairStep int

const (
	proceed       repairStep = iota // the attempt has made progress
	pauseAndRetry                   // the batch is queued again
	postponeBatch                   // the batch is left to a later check
)

// batch returns the chunks for the next attempt.
func (q *repairQueue) batch() []Chunk { return q.todo[:min(len(q.todo), repairChunksPerRound)] }

// advance removes the current batch, and queues the chunks that need another attempt. An attempt
// has made progress if it has finished or split a chunk.
func (q *repairQueue) advance(again []Chunk) repairStep {
	batch := q.batch()
	q.todo = q.todo[len(batch):]
	isNew := func(c Chunk) bool { return !slices.ContainsFunc(batch, c.is) }
	next := pauseAndRetry
	q.idle++
	switch {
	case len(again) != len(batch) || slices.ContainsFunc(again, isNew):
		q.idle = 0
		next = proceed
	case q.idle == repairTries || q.noRetry:
		q.idle = 0
		return postponeBatch
	}
	q.todo = append(q.todo, again...)
	return next
}

// repairAttempt applies the members' results for a batch of chunks to their verdicts.
type repairAttempt struct {
	batch   []Chunk
	results []Result
	master  paxos.NodeID
	now     time.Time
	// by holds the verdicts of the members under repair, and found holds those of the whole check.
	// A member that turns out to differ is added to both.
	by, found map[paxos.NodeID]*Verdict
}

// chunkRetry describes the next attempt at a chunk.
type chunkRetry struct {
	why   string // empty if the chunk needs no further attempt
	split bool   // the chunk must be split first
}

// record applies the results for chunk i to the verdicts.
func (a repairAttempt) record(i int) (next chunkRetry) {
	chunk := a.batch[i]
	for _, r := range a.results {
		done := r.Repaired[i]
		v := a.verdictOf(r.Node, chunk, done)
		if v == nil || a.cannotRepair(r, i) {
			continue
		}
		v.Repaired += done.Rows
		v.answered = true
		v.Kept = cmp.Or(r.Kept, v.Kept)
		next.split = next.split || done.Large
		if done.Later != "" {
			next.why = fmt.Sprintf("%v on node %d: %s", chunk.Table, r.Node, done.Later)
		}
		if done.Failed != "" {
			v.fail(chunk, done.Failed, a.now)
		}
	}
	for _, node := range slices.Sorted(maps.Keys(a.by)) {
		if v := a.by[node]; v.Failed == "" && v.differsIn(chunk.Table) && resultOf(a.results, node) == nil {
			next.why = fmt.Sprintf("%v on node %d: it did not take part in the repair", chunk.Table, node)
		}
	}
	return next
}

// verdictOf returns a member's verdict, or nil if the member is not known to differ.
func (a repairAttempt) verdictOf(node paxos.NodeID, chunk Chunk, done Repaired) *Verdict {
	if v := a.by[node]; v != nil {
		return v
	}
	if done.Rows == 0 && done.Failed == "" && !done.Large {
		return nil
	}
	if a.found[node] == nil { // the member matched in both comparisons, but differs now
		a.found[node] = &Verdict{Node: node, Where: []Chunk{chunk}, Place: chunk.String(), Right: []paxos.NodeID{a.master}}
	}
	a.by[node] = a.found[node]
	return a.by[node]
}

// cannotRepair reports whether a member differs in chunk i, and has not tried to repair it.
func (a repairAttempt) cannotRepair(r Result, i int) bool {
	if r.Repaired[i] != (Repaired{}) {
		return false
	}
	return slices.ContainsFunc(Judge(len(a.batch), a.results, a.master), func(d Difference) bool {
		return d.Chunk == i && slices.Contains(d.Wrong, r.Node)
	})
}

// failUnsplittable marks the repair as failed for each member that needs chunk i to be split.
func (a repairAttempt) failUnsplittable(i int) {
	for _, r := range a.results {
		if r.Repaired[i].Large {
			a.by[r.Node].fail(a.batch[i], errLarge.Error(), a.now)
		}
	}
}

// resultOf returns a member's result, or nil if the member took no part.
func resultOf(results []Result, node paxos.NodeID) *Result {
	if i := slices.IndexFunc(results, func(r Result) bool { return r.Node == node }); i >= 0 {
		return &results[i]
	}
	return nil
}

// unrepaired returns the table of each chunk that the member must repair later. These are the
// chunks for which it has asked for a retry (Repaired.Later). If it took no part in the last
// attempt, they are the chunks of the tables in which it is known to differ.
func (v *Verdict) unrepaired(batch []Chunk, results []Result) (tables []Table) {
	r := resultOf(results, v.Node)
	for i, chunk := range batch {
		if (r == nil && v.differsIn(chunk.Table)) || (r != nil && r.Repaired[i].Later != "") {
			tables = append(tables, chunk.Table)
		}
	}
	return tables
}

// fail records the first reason why the member cannot be repaired.
func (v *Verdict) fail(p Chunk, why string, now time.Time) {
	if v.Failed == "" {
		v.Failed, v.failedAt = p.Table.String()+": "+why, now
	}
}

func (v *Verdict) differsIn(t Table) bool {
	return slices.ContainsFunc(v.Where, func(p Chunk) bool { return p.Table == t })
}

func (p Chunk) is(o Chunk) bool {
	return p.Table == o.Table && p.Rule == o.Rule &&
		table.FormatBound(p.After) == table.FormatBound(o.After) && table.FormatBound(p.Through) == table.FormatBound(o.Through)
}

// disposition is what a check concludes about a member whose rows differed.
type disposition int

const (
	wasTransient disposition = iota // the repair found no differing rows
	awaitsRepair
	wasRepaired
	mustRebuild
)

func (v *Verdict) disposition() disposition {
	switch {
	case v.Failed != "":
		return mustRebuild
	case v.Repaired > 0:
		return wasRepaired
	case v.answered && len(v.deferred) == 0:
		return wasTransient
	}
	return awaitsRepair
}

// withoutCopying returns the outcome of a member's repair of a chunk, if the checksums alone
// determine it. Otherwise final is false, and the member must copy the master's rows. The argument
// redefined is set if the repair has changed the table's expressions to the master's.
func withoutCopying(own, master Sum, redefined bool) (done Repaired, final bool) {
	switch {
	case own.Unknown+master.Unknown == tooManyRows:
		// Either this member or the master has too many rows in the chunk, but not both. The chunk
		// therefore differs, and must be split: a retry would hit the same limit.
		return Repaired{Later: tooManyRows, Large: true}, true
	case own.Unknown != "" || master.Unknown != "":
		return Repaired{Later: cmp.Or(own.Unknown, master.Unknown)}, true
	case redefined && own.same(master):
		return Repaired{Rows: own.Rows}, true
	case own.same(master):
		return Repaired{}, true
	case own.Missing || master.Missing:
		return Repaired{Failed: "the table does not exist on both members"}, true
	case own.Shape != master.Shape:
		return Repaired{Failed: "its columns differ from the master's"}, true
	}
	return Repaired{}, false
}

// repairOutcome converts the error from repairing a chunk into a result: the repair is either
// postponed or has failed. An error that means that the database connection is lost is returned
// instead.
func repairOutcome(own Sum, err error) (Sum, Repaired, error) {
	var refused *mysql.MySQLError
	switch {
	case errors.Is(err, errLarge):
		return own, Repaired{Later: errLarge.Error(), Large: true}, nil
	case errors.As(err, &refused) && slices.Contains(transientErrors, refused.Number), errors.Is(err, errMaster), errors.Is(err, errInService):
		return Sum{Unknown: err.Error()}, Repaired{Later: err.Error()}, nil
	case errors.As(err, &refused), errors.Is(err, errStillDiffers), errors.Is(err, errNotKept), errors.Is(err, table.ErrInexact),
		errors.Is(err, errNotRecreated):
		return own, Repaired{Failed: err.Error()}, nil
	}
	return own, Repaired{}, err
}
