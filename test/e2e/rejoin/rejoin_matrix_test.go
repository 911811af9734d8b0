package rejoin

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"testing"
)

// flush is one variant of the setting engine.strict_flush, which controls how mysqld flushes its
// own log. It holds a name for the variant and the line for the configuration file.
type flush struct{ name, config string }

var flushes = []flush{
	{"relaxed", "strict_flush = false\n"}, // appended to the [engine] section
	{"strict", "strict_flush = true\n"},
}

// allCells returns the cells of the test matrix for one flush setting. The slow cells come last.
func allCells() []cell {
	var list []cell
	for _, fl := range allWork {
		for _, role := range []string{asMaster, asFollower} {
			if role == asFollower && fl.name == manyGroups.name {
				continue // skip this work on a follower, because only a master has transactions that wait for a quorum
			}
			for _, d := range failureModes {
				list = append(list, cell{role, fl, d})
			}
		}
	}
	return list
}

// matrix holds the outcome of each cell of the test matrix, and stores the outcomes in a file.
type matrix struct {
	path string
	done map[string]outcome
}

func openMatrix(t *testing.T, path string) *matrix {
	t.Helper()
	m := &matrix{path: path, done: map[string]outcome{}}
	b, err := os.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) {
		return m
	}
	if err == nil {
		err = json.Unmarshal(b, &m.done)
	}
	if err != nil {
		t.Fatalf("read %s: %v", path, err)
	}
	return m
}

func (m *matrix) get(f flush, x cell) (outcome, bool) {
	o, ok := m.done[f.name+": "+x.String()]
	return o, ok
}

func (m *matrix) put(t *testing.T, f flush, x cell, o outcome) {
	t.Helper()
	m.done[f.name+": "+x.String()] = o
	b, err := json.MarshalIndent(m.done, "", " ")
	if err == nil {
		err = errors.Join(os.WriteFile(m.path+".new", b, 0o644), os.Rename(m.path+".new", m.path))
	}
	if err != nil {
		t.Fatal(err)
	}
}

// left returns the number of cells that have not run yet.
func (m *matrix) left(f flush) int {
	n := 0
	for _, x := range allCells() {
		if _, ok := m.get(f, x); !ok {
			n++
		}
	}
	return n
}

// report returns the recovery times as a Markdown table, with a legend and a summary.
func (m *matrix) report() string {
	var b strings.Builder
	b.WriteString(reportLegend)
	b.WriteString("| in flight |")
	for _, d := range failureModes {
		b.WriteString(" " + d.name + " |")
	}
	b.WriteString("\n|" + strings.Repeat(" --- |", len(failureModes)+1) + "\n")
	for _, fl := range allWork {
		fmt.Fprintf(&b, "| %s |", fl.name)
		for _, d := range failureModes {
			fmt.Fprintf(&b, " %s / %s |", m.slowest(asMaster, fl, d), m.slowest(asFollower, fl, d))
		}
		b.WriteString("\n")
	}
	fmt.Fprintf(&b, "\n%s\n", m.summary())
	return b.String()
}

// slowest formats the recovery time for one combination of role, in-flight work and failure. The
// combination is tested with every value of engine.strict_flush, and slowest reports the longest of
// those times.
func (m *matrix) slowest(role string, fl inFlightWork, d failureMode) string {
	back := 0.0
	copied := ""
	done := false
	for _, f := range flushes {
		o, ok := m.get(f, cell{role, fl, d})
		back, done = max(back, o.Back), done || ok
		if o.Copied {
			copied = " clone"
		}
	}
	if !done {
		return "-"
	}
	return fmt.Sprintf("%.1f%s", back, copied)
}

func (m *matrix) summary() string {
	var back []float64
	copies := 0
	low := ""
	high := ""
	for _, o := range m.done {
		back = append(back, o.Back)
		if o.Copied {
			copies++
		}
		if low == "" || number(o.Load) < number(low) {
			low = o.Load
		}
		if high == "" || number(o.Load) > number(high) {
			high = o.Load
		}
	}
	slices.Sort(back)
	return fmt.Sprintf("Of %d runs, half recovered within %.1f s and the slowest in %.1f s; %d needed a clone.\n"+
		"Three nodes ran on this machine (%d cores, load %s to %s), on a FUSE file system.",
		len(back), back[len(back)/2], back[len(back)-1], copies, runtime.NumCPU(), low, high)
}

func number(text string) float64 {
	f, _ := strconv.ParseFloat(text, 64) // 0 if the system does not report its load
	return f
}

// machineLoad returns the one-minute load average.
func machineLoad() string {
	b, _ := os.ReadFile("/proc/loadavg") // empty if the file does not exist
	first, _, _ := strings.Cut(string(b), " ")
	return first
}

const reportLegend = `
The table shows the seconds from the restart of the node (or SIGCONT, or the end of the partition)
until all nodes are healthy and have applied the whole log. Each cell gives master / follower, with
the slower setting of engine.strict_flush. A dash means that the case does not apply.

`
