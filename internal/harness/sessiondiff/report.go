package sessiondiff

import (
	"cmp"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"

	"github.com/phxsql/phxsql/internal/harness/exception"
)

const examplesPerKind = 50

// Report accumulates results. The zero value is empty.
type Report struct {
	Sessions, Differences int
	// Exceptions counts the accepted deviations. A comparison passes only if they are within their limits.
	Exceptions exception.Tally

	switchovers, kills, errors, kinds counts
	examples                          map[string][]*Result
}

type counts map[string]int

func (c counts) String() string {
	total := 0
	for _, n := range c {
		total += n
	}
	text := fmt.Sprint(total)
	for _, name := range slices.Sorted(maps.Keys(c)) {
		text += fmt.Sprintf("\n  %7d %5.1f%%  %s", c[name], 100*float64(c[name])/float64(total), name)
	}
	return text
}

// Add counts the results of a batch, and returns the results that differ from the stock server's.
func (p *Report) Add(results []*Result) (failures []*Result) {
	if p.examples == nil {
		*p = Report{switchovers: counts{}, kills: counts{}, errors: counts{}, kinds: counts{}, examples: map[string][]*Result{}}
	}
	for _, r := range results {
		p.Sessions++
		p.countOutcomes(r)
		p.countSession(r)
		if d := r.difference; d != nil {
			p.Differences++
			failures = append(failures, r)
			if p.kinds[d.kind]++; p.kinds[d.kind] <= examplesPerKind {
				p.examples[d.kind] = append(p.examples[d.kind], r)
			}
		}
	}
	return failures
}

// countOutcomes counts, for each fault, whether the proxy closed the session or migrated it to the
// new master. A closed session is attributed to the last fault that began before the session ended.
// A session counts as migrated only if one of its commands succeeded after the fault.
func (p *Report) countOutcomes(r *Result) {
	last := r.last()
	for i, f := range r.faults[:(last.answered+1)/2] {
		outcomes := p.kills
		if f.Planned {
			outcomes = p.switchovers
		}
		if last.claim().endsSession() && last.answered <= 2*i+2 {
			outcomes["closed: "+last.reason()]++
			p.countFault(r, i, true)
		} else if slices.ContainsFunc(r.exchanges, func(e exchange) bool { return e.sent > 2*i+1 && e.err == nil && len(e.packets) > 0 }) {
			outcomes[r.migration(i)]++
			p.countFault(r, i, false)
		}
	}
	for _, e := range r.exchanges {
		if c := e.claim(); c == rolledBack || c == executed {
			p.errors[fmt.Sprint(e.serverError().code)]++
		}
	}
}

// migration describes a session that has survived a fault, by what has become of a transaction that was open
// throughout.
func (r *Result) migration(fault int) string {
	open := false
	for _, e := range r.exchanges {
		switch {
		case (e.answered+1)/2 == fault+1 && e.claim() == rolledBack:
			return "migrated, with error 1213"
		case e.err != nil || len(e.packets) == 0:
		case e.answered <= 2*fault:
			open = e.inTransaction()
		case !e.inTransaction():
			open = false
		case open && e.sent > 2*fault+1 && len(e.packets) > 1:
			return "migrated, with its transaction"
		}
	}
	return "migrated"
}

func (r response) inTransaction() bool {
	return slices.ContainsFunc(r.packets, func(p packet) bool { return p.status&statusInTransaction != 0 })
}

// countSession counts the exceptions that do not belong to a particular fault.
func (p *Report) countSession(r *Result) {
	used := slices.Clone(r.exceptions)
	if last := r.last(); last.claim().endsSession() {
		used.AddIf(r.changedTrackers(), exception.ChangedTrackers)
	}
	p.Exceptions.Count(exception.Session, used...)
}

// countFault counts the errors that a session has received between the beginning of a fault and the next fault.
func (p *Report) countFault(r *Result, fault int, closed bool) {
	received := func(c claim) bool {
		return slices.ContainsFunc(r.exchanges, func(e exchange) bool {
			return (e.answered+1)/2 == fault+1 && (e.claim() == c || (c == refused && e.reportsLostWarnings()))
		})
	}
	var used exception.Set
	switch {
	case r.faults[fault].Planned:
		used.AddIf(received(refused) && !r.killed(0, 2*fault), exception.LostValueAtSwitchover) // an earlier kill may have lost the value
		used.AddIf(closed, exception.ClosedAtSwitchover)
		used.AddIf(received(rolledBack) || received(executed), exception.ErrorAtSwitchover)
		p.Exceptions.Count(exception.SessionAtSwitchover, used...)
	case closed && r.last().serverError().code == 0:
		p.Exceptions.Count(exception.SessionAtKill, exception.Disconnected)
	default:
		used.AddIf(closed, exception.ClosedAtKill)
		used.AddIf(received(refused), exception.LostValueAtKill)
		used.AddIf(received(rolledBack), exception.RolledBackAtKill)
		used.AddIf(received(executed), exception.ResponseLostAtKill)
		p.Exceptions.Count(exception.SessionAtKill)
		p.Exceptions.Count(exception.ConnectedAtKill, used...)
	}
}

func (p *Report) String() string {
	return fmt.Sprintf("sessions: %d\nat switchovers: %v\nat kills: %v\nother proxy errors: %v\ndifferences: %v", p.Sessions,
		p.switchovers, p.kills, p.errors, p.kinds)
}

// Failures returns up to limit failed sessions, sorted by the kind of difference. To cover many
// kinds, it selects one session of each kind in turn. Within a kind, it prefers the sessions that
// failed after the fewest commands.
func (p *Report) Failures(limit int) (failures []*Result) {
	for _, examples := range p.examples {
		slices.SortStableFunc(examples, func(a, b *Result) int { return a.difference.command - b.difference.command })
	}
	for i := range examplesPerKind {
		for _, kind := range slices.Sorted(maps.Keys(p.examples)) {
			if i < len(p.examples[kind]) && len(failures) < limit {
				failures = append(failures, p.examples[kind][i])
			}
		}
	}
	slices.SortStableFunc(failures, func(a, b *Result) int { return cmp.Compare(a.difference.kind, b.difference.kind) })
	return failures
}

func (r *Result) faultNames() string {
	var names []string
	for _, f := range r.faults {
		names = append(names, f.Name)
	}
	return cmp.Or(strings.Join(names, "+"), "none")
}

// Summary returns the kind of a failure, the flags that reproduce it, and the difference.
func (r *Result) Summary() string { return r.heading() + r.mismatch() }

func (r *Result) heading() string {
	return fmt.Sprintf("== %s: -sessions-only %d -sessions-faults %s", r.difference.kind, r.session.seed, r.faultNames())
}

func (r *Result) mismatch() string {
	return fmt.Sprintf("\nwant %s\ngot  %s", abbreviate(r.difference.want, 700), abbreviate(r.difference.got, 700))
}

// Describe returns the transcript of a failed session, up to the command at which it differed from
// the stock server.
func (r *Result) Describe() string {
	var b strings.Builder
	s, d := r.session, r.difference
	fmt.Fprintf(&b, "%s\nvia %s, $s=%d,", r.heading(), []string{"master", "follower 1", "follower 2"}[s.node], r.key)
	for _, c := range slices.Concat(capabilities, extendedCapabilities) {
		if s.caps&c.flag != 0 {
			b.WriteString(" " + c.name)
		}
	}
	for i, c := range s.commands[:min(d.command+1, r.sent)] {
		for f, at := range s.positions[:len(r.faults)] {
			if at.command == i {
				fmt.Fprintf(&b, "\n   -- %s%s", r.faults[f].Name, []string{"", ", concurrent with what follows"}[bit(at.during)])
			}
		}
		if c.text == stateProbe {
			c.text = "<state probe>"
		}
		fmt.Fprintf(&b, "\n%2d %v", i, c)
		if i < len(r.exchanges) {
			b.WriteString(" -> " + abbreviate(r.exchanges[i].summary(), 110))
		}
	}
	return b.String() + r.mismatch()
}

var padding = regexp.MustCompile(`x{40,}|-{40,}`)

func abbreviate(text string, limit int) string {
	text = padding.ReplaceAllStringFunc(text, func(run string) string { return fmt.Sprintf("<%d bytes>", len(run)) })
	if len(text) > limit {
		text = strings.ToValidUTF8(text[:limit/2]+"..."+text[len(text)-limit/2:], "")
	}
	return text
}
