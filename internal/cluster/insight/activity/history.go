package activity

import (
	"cmp"
	"slices"
	"time"

	"github.com/phxsql/phxsql/internal/admin/api"
)

// resolution describes a time series that has one value per time step. For example, {10 *
// time.Second, time.Hour} has one value for every 10 seconds of the last hour.
type resolution struct{ step, length time.Duration }

// finest returns the index of the finest resolution that still has values for the given start time.
// If no resolution reaches back that far, it returns the last index.
func finest(all []resolution, from, now time.Time) int {
	if i := slices.IndexFunc(all, func(r resolution) bool { return now.Sub(from) <= r.length+r.step }); i >= 0 {
		return i
	}
	return len(all) - 1
}

// slots returns how many time steps are kept. It adds two steps, because a query for the whole
// retention period can start and end in the middle of a step.
func (r resolution) slots() int { return int(r.length/r.step) + 2 }

// series holds one value per time step, oldest first. Its length is at most resolution.slots.
type series[T any] []slot[T]

type slot[T any] struct {
	Start time.Time `json:"start"`
	Value T         `json:"value"`
}

// current returns the value of the time step that contains the given time. If the clock was set
// back, it drops the values of later steps.
func (s *series[T]) current(r resolution, now time.Time) *T {
	start := now.Truncate(r.step)
	for len(*s) > 0 && (*s)[len(*s)-1].Start.After(start) {
		*s = (*s)[:len(*s)-1]
	}
	if len(*s) == 0 || (*s)[len(*s)-1].Start.Before(start) {
		*s = append(slices.Delete(*s, 0, max(0, len(*s)+1-r.slots())), slot[T]{Start: start})
	}
	return &(*s)[len(*s)-1].Value
}

// within returns the steps that overlap a range.
func (s series[T]) within(r resolution, span api.TimeRange) series[T] {
	index := func(t time.Time) int {
		i, _ := slices.BinarySearchFunc(s, t, func(x slot[T], t time.Time) int { return x.Start.Compare(t) })
		return i
	}
	return s[index(span.From.Truncate(r.step)):index(span.To)]
}

// normalized converts time steps from a file or from another member into a valid series. It drops the
// steps that are outside the retention period. If several steps have the same start time, it keeps
// the first.
func (s series[T]) normalized(r resolution, now time.Time) series[T] {
	s = slices.DeleteFunc(s, func(x slot[T]) bool {
		return now.Sub(x.Start) > r.length+2*r.step || x.Start.After(now.Add(sampleEvery)) || !x.Start.Equal(x.Start.Truncate(r.step))
	})
	slices.SortStableFunc(s, func(a, b slot[T]) int { return a.Start.Compare(b.Start) })
	s = slices.CompactFunc(s, func(a, b slot[T]) bool { return a.Start.Equal(b.Start) })
	return slices.Clone(s[max(0, len(s)-r.slots()):])
}

var loadResolutions = []resolution{{sampleEvery, 5 * time.Minute}, {10 * time.Second, time.Hour},
	{time.Minute, 6 * time.Hour}, {4 * time.Minute, api.HistoryLength}}

// meanLoad holds a member's load during one time step, and the number of samples taken in that
// step.
type meanLoad struct {
	api.MemberLoad
	Samples int `json:"samples"`
	// Usage holds the mean resource usage. It replaces MemberLoad.Resources, which is nil here.
	Usage meanResources `json:"usage,omitzero"`
}

// history holds the load of all members, with one series for each of loadResolutions.
type history [4]series[[]meanLoad]

func (h *history) add(now time.Time, members []api.MemberLoad) {
	for i, r := range loadResolutions {
		step := h[i].current(r, now)
		for _, m := range members {
			at := slices.IndexFunc(*step, func(x meanLoad) bool { return x.ID == m.ID })
			if at < 0 {
				at, *step = len(*step), append(slices.Grow(*step, len(members)-min(len(*step), len(members))), meanLoad{MemberLoad: m})
			}
			x := &(*step)[at]
			x.Resources = nil
			x.Usage.add(m.Resources)
			x.Samples++
			x.Queries += (m.Queries - x.Queries) / float64(x.Samples)
			x.Connections, x.CommitMS = max(x.Connections, m.Connections), max(x.CommitMS, m.CommitMS)
			x.Lag, x.DiskFree = max(x.Lag, m.Lag), min(x.DiskFree, m.DiskFree)
			x.Statements, x.Sessions = peakStatements(x.Statements, m.Statements), peakSessions(x.Sessions, m.Sessions)
		}
	}
}

func peakStatements(a, b *api.StatementLoad) *api.StatementLoad {
	if a == nil || b == nil {
		return cmp.Or(a, b)
	}
	return &api.StatementLoad{LatencyMS: max(a.LatencyMS, b.LatencyMS), Errors: max(a.Errors, b.Errors)}
}

func peakSessions(a, b *api.SessionLoad) *api.SessionLoad {
	if a == nil || b == nil {
		return cmp.Or(a, b)
	}
	oldest := cmp.Or(a.OldestTransaction, b.OldestTransaction)
	if b.OldestTransaction != nil && *b.OldestTransaction > *oldest {
		oldest = b.OldestTransaction
	}
	return &api.SessionLoad{
		Running: max(a.Running, b.Running), Waiting: max(a.Waiting, b.Waiting), OldestTransaction: oldest,
		HistoryLength: max(a.HistoryLength, b.HistoryLength), Deadlocks: max(a.Deadlocks, b.Deadlocks),
	}
}

// historyQuery selects the series with one step, because the whole history of many members exceeds the size of
// a message.
type historyQuery struct {
	Step time.Duration `json:"step"`
}

// part returns a copy of the requested series, which later samples do not change.
func (h *history) part(q historyQuery) *history {
	var part history
	for i, r := range loadResolutions {
		if q.Step == r.step {
			part[i] = slices.Clone(h[i])
			for j, step := range part[i] {
				part[i][j].Value = slices.Clone(step.Value)
			}
		}
	}
	return &part
}

// extend fills the gaps in this member's load history from another member's history. If both
// histories have values for the same time step, extend keeps the version that holds the load of
// more members.
func (h *history) extend(other *history, now time.Time) {
	for i, r := range loadResolutions {
		all := slices.Concat(h[i], other[i])
		slices.SortStableFunc(all, func(a, b slot[[]meanLoad]) int { return cmp.Compare(len(b.Value), len(a.Value)) })
		h[i] = all.normalized(r, now)
	}
}

func (h *history) read(span api.TimeRange, now time.Time) api.History {
	i := finest(loadResolutions, span.From, now)
	res := api.History{TimeRange: span, Step: api.Seconds(loadResolutions[i].step), Points: []api.HistoryPoint{}}
	for _, s := range h[i].within(loadResolutions[i], span) {
		p := api.HistoryPoint{Time: s.Start.UTC(), Members: make([]api.MemberLoad, len(s.Value))}
		for j, m := range s.Value {
			p.Members[j] = m.MemberLoad
			p.Members[j].Resources = m.Usage.get()
		}
		res.Points = append(res.Points, p)
	}
	return res
}
