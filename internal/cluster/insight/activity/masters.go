package activity

import (
	"context"
	"fmt"
	"iter"
	"slices"
	"time"
	"unique"

	"github.com/phxsql/phxsql/internal/admin/api"
	"github.com/phxsql/phxsql/internal/platform/retry"
	"github.com/phxsql/phxsql/paxos"
)

// copiedMasters is the number of masters whose statements are kept: the current one and its
// predecessor.
const copiedMasters = 2

// masterCopies keeps a master's statement statistics available after that master has failed. It
// holds local copies of the statistics of the current and the previous master, in that order. Each
// copy covers the last five minutes in which that member was the master. A copy is used only while
// the member itself does not respond, so that no statement is counted twice.
type masterCopies []masterCopy

type masterCopy struct {
	id    paxos.NodeID
	steps series[totals]
}

// add stores a master's statement statistics for one time step of the finest resolution.
func (c *masterCopies) add(id paxos.NodeID, start time.Time, list []stats) {
	m, step := masterCopy{id: id}, totals{}
	if i := slices.IndexFunc(*c, func(m masterCopy) bool { return m.id == id }); i >= 0 {
		m = (*c)[i]
		*c = slices.Delete(*c, i, i+1)
	}
	for _, s := range list {
		step[unique.Make(s.Statement)] = s.measures()
	}
	*m.steps.current(statementResolutions[0], start) = step.trimmed(keptPerStep)
	*c = append(masterCopies{m}, (*c)[:min(len(*c), copiedMasters-1)]...)
}

// read answers a query from the local copy of the statistics of member id. It is used when the call
// to that member has failed with the given error.
func (c masterCopies) read(q topQuery, id paxos.NodeID, failure error) topAnswer {
	a := topAnswer{Incomplete: []string{fmt.Sprintf("member %d: %v", id, failure)}}
	for _, m := range c {
		if steps := m.steps.within(statementResolutions[0], q.TimeRange); m.id == id && len(steps) > 0 {
			end := steps[len(steps)-1].Start.Add(digestsEvery)
			a.Statements = rankSteps(steps, q, id)
			a.Incomplete[0] += fmt.Sprintf(", so only a copy of its last %v as master is included, which ends %v ago",
				end.Sub(steps[0].Start), time.Since(end).Round(time.Second))
		}
	}
	return a
}

// copyMaster fetches the master's statement statistics after each time step, until ctx ends.
func (r *Recorder) copyMaster(ctx context.Context) {
	for end := range finishedSteps(ctx) {
		members, _ := servers(ctx, r.o) // without a status there is no master to ask
		i := slices.IndexFunc(members, func(m api.MemberStatus) bool { return m.Master && m.Alive && m.ID != r.o.Self })
		if i < 0 {
			continue
		}
		q := topQuery{TimeRange: api.TimeRange{From: end.Add(-digestsEvery), To: end}, Step: digestsEvery}
		var a topAnswer
		call, cancel := context.WithTimeout(ctx, digestsEvery/2)
		err := callTop.Call(call, r.o.Peers, members[i].ID, q, &a)
		cancel()
		if err == nil {
			r.mu.Lock()
			r.masters.add(members[i].ID, q.From, a.Statements)
			r.mu.Unlock()
		}
	}
}

// maxStepPhase limits how long after the beginning of a time step its sample is due.
const maxStepPhase = 500 * time.Millisecond

// everyStep yields just after the beginning of each time step, so that the samples of all members line up.
func everyStep(ctx context.Context, step time.Duration) iter.Seq[time.Time] {
	return retry.NewPhase().Below(maxStepPhase).Every(ctx, step)
}

// finishedSteps yields the end time of each 10-second interval of the statement statistics. Each
// value is yielded after a short delay, so that the statistics for that interval have already been
// read from the server.
func finishedSteps(ctx context.Context) iter.Seq[time.Time] {
	return func(yield func(time.Time) bool) {
		for now := range everyStep(ctx, digestsEvery) {
			if retry.Sleep(ctx, sampleEvery) != nil || !yield(now.Add(sampleEvery/2).Truncate(digestsEvery)) {
				return
			}
		}
	}
}
