package continuity

import (
	"fmt"
	"io"
	"os"
	"regexp"
	"slices"
	"strings"
	"text/tabwriter"
	"time"

	"github.com/phxsql/phxsql/test/e2e/fixture"
)

// phase is the recovery phase of one new master.
type phase struct{ began, ended time.Time }

var phaseLine = regexp.MustCompile(`^time=(\S+) .* took=(\S+)`)

// phasesSince returns the phases that have begun after the given time and have ended, in order.
func (r *run) phasesSince(since time.Time) []phase {
	for _, n := range r.Nodes {
		log, err := os.Open(n.LogFile)
		fixture.NoError(r.t, err)
		text, err := io.ReadAll(io.NewSectionReader(log, r.logRead[n], 1<<40))
		log.Close()
		fixture.NoError(r.t, err)
		for line := range strings.Lines(string(text)) {
			if !strings.HasSuffix(line, "\n") {
				break
			}
			r.logRead[n] += int64(len(line))
			if strings.Contains(line, "recovery phase ended") {
				r.phases = append(r.phases, r.parsePhase(line))
			}
		}
	}
	slices.SortFunc(r.phases, func(a, b phase) int { return a.began.Compare(b.began) })
	return slices.DeleteFunc(slices.Clone(r.phases), func(p phase) bool { return p.began.Before(since) })
}

func (r *run) parsePhase(line string) phase {
	fields := phaseLine.FindStringSubmatch(line)
	ended, err := time.Parse(time.RFC3339, fields[1])
	fixture.NoError(r.t, err)
	took, err := time.ParseDuration(strings.Trim(fields[2], `"`))
	fixture.NoError(r.t, err)
	return phase{ended.Add(-took), ended}
}

// tally is a row of the report.
type tally struct {
	faults, inPhase        int // inPhase counts the second failures during a phase
	interrupted, continued map[class]int
	phases                 []time.Duration
	failures               []span // of ordinary transactions and locks, after a single failure
}

// count tallies the faults with the given name, or all of them. It considers the spans on surviving nodes that
// were open when the new master began, or have failed before that.
func (r *run) count(fault string) tally {
	t := tally{interrupted: map[class]int{}, continued: map[class]int{}}
	for i, s := range r.scenes {
		if fault != "" && s.fault != fault {
			continue
		}
		end := time.Now()
		if i+1 < len(r.scenes) {
			end = r.scenes[i+1].began
		}
		phases := slices.DeleteFunc(r.phasesSince(s.began), func(p phase) bool { return p.began.After(end) })
		t.faults++
		for _, p := range phases {
			t.phases = append(t.phases, p.ended.Sub(p.began).Round(time.Millisecond))
			if s.second.After(p.began) && s.second.Before(p.ended) {
				t.inPhase++
			}
		}
		for _, x := range r.spans.all() {
			failed := x.failure != "" && x.ended.After(s.began) && x.ended.Before(end)
			if x.node == s.lost || x.began.After(phases[0].began) || (!failed && x.ended.Before(phases[0].began)) {
				continue
			}
			t.interrupted[x.class]++
			if !failed {
				t.continued[x.class]++
			} else if s.second.IsZero() && (x.class == classOrdinary || x.class == classLocks) {
				t.failures = append(t.failures, x)
			}
		}
	}
	slices.Sort(t.phases)
	return t
}

func (r *run) report() string {
	var table, notes strings.Builder
	w := tabwriter.NewWriter(&table, 0, 0, 2, ' ', 0)
	fmt.Fprint(w, "fault\tcount\tnew masters")
	for _, c := range classes {
		fmt.Fprint(w, "\t", c)
	}
	fmt.Fprintln(w, "\tmedian phase\tlongest")
	for _, f := range faults {
		t := r.count(f.name)
		if t.faults == 0 {
			continue
		}
		fmt.Fprintf(w, "%s\t%d\t%d", f.name, t.faults, len(t.phases))
		for _, c := range classes {
			fmt.Fprintf(w, "\t%d/%d (%d%%)", t.continued[c], t.interrupted[c], 100*t.continued[c]/max(1, t.interrupted[c]))
		}
		fmt.Fprintf(w, "\t%v\t%v\n", t.phases[len(t.phases)/2], slices.Max(t.phases))
		fmt.Fprintf(&notes, "%s: phases %v\n", f.name, t.phases)
		for _, x := range t.failures {
			fmt.Fprintf(&notes, "%s: %s node %d %s %s\n", f.name, clock(x.ended), x.node, x.client, x.failure)
		}
	}
	w.Flush()
	return fmt.Sprintf("continued/interrupted, for the clients of surviving nodes:\n%s%s%d transactions and %d lock tenures; %d second failures during a phase",
		&table, &notes, len(slices.DeleteFunc(slices.Clone(r.spans.all()), func(s span) bool { return s.class == classLocks })),
		len(r.tenures.all()), r.count("").inPhase)
}
