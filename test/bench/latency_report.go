package main

import (
	"fmt"
	"io"
	"strings"

	"github.com/phxsql/phxsql/internal/harness/quantile"
)

// latencyReport prints the results of the latency benchmark.
type latencyReport struct {
	w io.Writer
	// undisturbed holds the p99 of the cells without a condition, by load, stream and target.
	undisturbed map[string]float64
}

// add prints the table of a cell.
func (r latencyReport) add(c latencyCell, targets []*latencyTarget) {
	fmt.Fprintf(r.w, "\n### %s; x: ratio to the last target\n\n", c.name)
	fmt.Fprintln(r.w, "| target | CPU ms/s, all nodes | workload | count | p50, ms | p99 | p99.9 | p99 to that without a condition |")
	fmt.Fprintf(r.w, "|%s\n", strings.Repeat(" --- |", 8))
	for _, t := range targets {
		last := targets[len(targets)-1]
		figure := func(of func(*latencyTarget) float64) string {
			if t == last {
				return formatFigure(of(t))
			}
			return fmt.Sprintf("%s x%.2f", formatFigure(of(t)), of(t)/of(last))
		}
		cpu := figure(func(t *latencyTarget) float64 { return 1000 * t.cpu.Seconds() / t.elapsed.Seconds() })
		if len(t.pools) == 0 {
			fmt.Fprintf(r.w, "| %s | %s |\n", t.label, cpu)
		}
		for i, p := range t.pools {
			fmt.Fprintf(r.w, "| %s | %s | %s | %d |", t.label, cpu, p.name, len(p.latencies))
			for _, q := range []float64{0.5, 0.99, 0.999} {
				fmt.Fprintf(r.w, " %s |", figure(func(t *latencyTarget) float64 { return quantile.Of(t.pools[i].latencies, q) }))
			}
			fmt.Fprintf(r.w, " %s |\n", r.disturbance(c, t, p))
		}
	}
}

// disturbance returns the ratio of a pool's p99 to that in the latest cell with the same load and no condition.
func (r latencyReport) disturbance(c latencyCell, t *latencyTarget, p *sessionPool) string {
	key := c.load + " " + p.name + " " + t.label
	p99 := quantile.Of(p.latencies, 0.99)
	if c.name == c.load {
		r.undisturbed[key] = p99
	} else if base, found := r.undisturbed[key]; found {
		return formatFigure(p99 / base)
	}
	return "-"
}
