package drill

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"
)

// Soak is a long drill that is divided into shorter drills, called chunks. Each chunk runs on a
// fresh cluster. Progress is saved in a file, so that a later call of Run resumes where the
// previous call stopped.
type Soak struct {
	Dir    string
	Faults int           // total number of faults, over all calls of Run
	Chunk  int           // number of faults per chunk; each chunk runs on a fresh cluster
	For    time.Duration // no new chunk starts after this much time; 0 means no limit
	// Plan returns the plan for one of the soak's short drills. The soak overwrites the fields
	// Seed, Faults, For and Out of that plan.
	Plan func(seed uint64, faults int) (Plan, error)
	Logf func(format string, args ...any)
}

// SoakState is the progress of a soak.
type SoakState struct {
	Seed   uint64      `json:"seed"` // seed of the first chunk; incremented for each chunk
	Done   int         `json:"done"` // number of faults injected so far
	Chunks []SoakChunk `json:"chunks"`
	// Results are the timings of each fault from which the cluster recovered.
	Results []Result `json:"results"`
	// Phases holds, for each phase of a promotion, its durations in all promotions.
	Phases map[string][]time.Duration `json:"phases"`
	// Running is the directory of the cluster that is currently running. It is saved so that the
	// directory can be found if the soak's process is killed.
	Running string `json:"running,omitempty"`
}

// SoakChunk is the result of one chunk.
type SoakChunk struct {
	Seed       uint64         `json:"seed"`
	Faults     int            `json:"faults"`
	Families   map[string]int `json:"families"` // number of faults per family
	Failovers  int            `json:"failovers"`
	OK         bool           `json:"ok"`
	Took       time.Duration  `json:"took"`
	Command    string         `json:"command"`
	Findings   []Finding      `json:"findings"`
	Violations []string       `json:"broken,omitempty"`
}

// The files of a soak: its state, and a summary that documents can quote.
const (
	soakFile    = "soak.json"
	summaryFile = "summary.md"
)

// Run continues the soak until all faults have been injected, the duration Soak.For has passed, a
// guarantee is violated, or the context ends. If one of the soak's short drills is interrupted, its
// completed part is still checked and counted. The returned state records the progress.
func (s Soak) Run(ctx context.Context, seed uint64) (SoakState, error) {
	if err := os.MkdirAll(s.Dir, 0o755); err != nil {
		return SoakState{}, fmt.Errorf("create soak directory: %w", err)
	}
	st, err := s.load(seed)
	if err != nil {
		return st, err
	}
	if st.Running != "" {
		s.Logf("an earlier run did not finish; its cluster's files are in %s", st.Running)
	}
	begun := time.Now()
	for st.Done < s.Faults && ctx.Err() == nil && (s.For == 0 || time.Since(begun) < s.For) {
		next := st.Seed + uint64(len(st.Chunks))
		n := min(s.Chunk, s.Faults-st.Done)
		s.Logf("chunk with seed %d: %d faults, after %d of %d", next, n, st.Done, s.Faults)
		v, err := s.chunk(ctx, &st, next, n)
		if errors.Is(err, context.Canceled) { // the chunk was canceled before its first fault
			return st, nil
		}
		if err != nil {
			return st, fmt.Errorf("chunk with seed %d: %w", next, err)
		}
		st.add(v)
		st.Running = ""
		if err := s.save(st); err != nil {
			return st, err
		}
		if !v.OK {
			return st, nil
		}
	}
	return st, nil
}

func (s Soak) load(seed uint64) (SoakState, error) {
	st := SoakState{Seed: seed}
	b, err := os.ReadFile(filepath.Join(s.Dir, soakFile))
	if errors.Is(err, os.ErrNotExist) {
		return st, nil
	}
	if err == nil {
		err = json.Unmarshal(b, &st)
	}
	if err != nil {
		return st, fmt.Errorf("read state of soak: %w", err)
	}
	return st, nil
}

func (s Soak) save(st SoakState) error {
	b, err := json.MarshalIndent(st, "", " ")
	if err == nil {
		path := filepath.Join(s.Dir, soakFile)
		if err = os.WriteFile(path+".new", append(b, '\n'), 0o644); err == nil {
			err = os.Rename(path+".new", path)
		}
	}
	if err == nil {
		err = os.WriteFile(filepath.Join(s.Dir, summaryFile), []byte(st.Markdown()), 0o644)
	}
	if err != nil {
		return fmt.Errorf("write state of soak: %w", err)
	}
	return nil
}

// chunk runs one of the soak's short drills. If the drill passes, chunk keeps the report, but
// deletes the cluster's directory and the file that records the clients' operations.
func (s Soak) chunk(ctx context.Context, st *SoakState, seed uint64, faults int) (*Verdict, error) {
	p, err := s.Plan(seed, faults)
	if err != nil {
		return nil, err
	}
	st.Running = p.Cluster.Dir
	if err := s.save(*st); err != nil {
		return nil, err
	}
	p.Seed = seed
	p.Faults = faults
	p.For = 0
	p.Out = filepath.Join(s.Dir, fmt.Sprint(seed))
	v, err := Run(ctx, p)
	if ctx.Err() != nil && len(v.Faults) == 0 {
		st.Running = ""
		return v, errors.Join(ctx.Err(), os.RemoveAll(p.Cluster.Dir), s.save(*st))
	}
	if err != nil || !v.OK {
		return v, err
	}
	if err := os.Remove(filepath.Join(p.Out, historyFile)); err != nil {
		return v, fmt.Errorf("clean up: %w", err)
	}
	if err := os.RemoveAll(p.Cluster.Dir); err != nil {
		return v, fmt.Errorf("clean up: %w", err)
	}
	return v, nil
}

func (st *SoakState) add(v *Verdict) {
	st.Done += len(v.Faults)
	c := SoakChunk{Seed: v.Seed, Faults: len(v.Faults), Families: map[string]int{}, Failovers: len(v.Failovers),
		OK: v.OK, Took: v.Took, Command: v.Command, Findings: v.Findings, Violations: v.Violations}
	for _, b := range v.Faults {
		c.Families[b.Family]++
	}
	st.Chunks = append(st.Chunks, c)
	if st.Phases == nil {
		st.Phases = map[string][]time.Duration{}
	}
	for name, ds := range phaseTimes(v.Failovers) {
		st.Phases[name] = append(st.Phases[name], ds...)
	}
	st.Results = append(st.Results, results(v.Faults)...)
}

// OK reports whether all chunks have passed.
func (st SoakState) OK() bool {
	for _, c := range st.Chunks {
		if !c.OK {
			return false
		}
	}
	return true
}

// String is a summary for a terminal.
func (st SoakState) String() string {
	var b strings.Builder
	b.WriteString(Summary(st.Results))
	b.WriteString(st.total())
	return b.String()
}

// total formats the totals of all chunks.
func (st SoakState) total() string {
	var b strings.Builder
	var took time.Duration
	bad := 0
	acked := 0
	failovers := 0
	for _, c := range st.Chunks {
		took += c.Took
		failovers += c.Failovers
		for _, f := range c.Findings {
			acked += f.Acked
		}
		if !c.OK {
			bad++
			fmt.Fprintf(&b, "VIOLATION: seed %d: %s\n", c.Seed, c.Command)
		}
	}
	fmt.Fprintf(&b, "%d faults on %d clusters in %v, %d promotions, %d operations acknowledged: ",
		st.Done, len(st.Chunks), took.Round(time.Second), failovers, acked)
	if bad == 0 {
		b.WriteString("all guarantees held\n")
	} else {
		fmt.Fprintf(&b, "%d clusters violated a guarantee\n", bad)
	}
	return b.String()
}

// Markdown is a summary that documents can quote.
func (st SoakState) Markdown() string {
	var b strings.Builder
	families, acked := map[string]int{}, map[string]int{}
	violations := map[string]int{}
	for _, c := range st.Chunks {
		for f, n := range c.Families {
			families[f] += n
		}
		for _, f := range c.Findings {
			acked[f.Load] += f.Acked
			violations[f.Load] += len(f.Violations)
		}
	}
	b.WriteString(st.total() + "\n| fault family | faults |\n| --- | ---: |\n")
	for _, f := range slices.Sorted(maps.Keys(families)) {
		fmt.Fprintf(&b, "| %s | %d |\n", f, families[f])
	}
	b.WriteString("\n| workload | operations acknowledged | violations |\n| --- | ---: | ---: |\n")
	for _, l := range slices.Sorted(maps.Keys(acked)) {
		fmt.Fprintf(&b, "| %s | %d | %d |\n", l, acked[l], violations[l])
	}
	b.WriteString("\n" + markdown("fault family, without overlaps", st.Results, familyName))
	b.WriteString("\n| phase of a promotion | count | median | p99 | longest |\n| --- | ---: | ---: | ---: | ---: |\n")
	for _, name := range slices.Sorted(maps.Keys(st.Phases)) {
		ds := slices.Sorted(slices.Values(st.Phases[name]))
		fmt.Fprintf(&b, "| %s | %d | %s | %s | %s |\n", name, len(ds), millis(percentile(ds, 50)), millis(percentile(ds, 99)), millis(ds[len(ds)-1]))
	}
	b.WriteString("\n" + markdown("fault", st.Results, func(r Result) string { return r.Fault }))
	return b.String()
}

func millis(d time.Duration) string { return fmt.Sprintf("%.1f ms", float64(d)/1e6) }
